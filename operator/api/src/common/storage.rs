//! `spec.storage` of the custom resources: size, class and retention of each pod's persistent volume.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::quantity;
use crate::rules::{Rule, attach};

/// Separate from the minimum, so that a wrong unit is not reported as a small size.
pub const SIZE_IS_A_QUANTITY: Rule = (
    "!has(self.size) || isQuantity(self.size)",
    "storage.size must be a quantity with a valid unit (Mi, Gi, Ti, M, G or T): write 10Gi, not 10gb or 10GB",
);

/// The log, a snapshot and the free-space reserve must fit together.
pub const MIN_SIZE: Rule = (
    "!has(self.size) || !isQuantity(self.size) || quantity(self.size).compareTo(quantity('512Mi')) >= 0",
    "storage.size must be a quantity of at least 512Mi, such as 10Gi: the log, a snapshot and the free-space reserve must fit",
);

/// Volumes cannot shrink, but a size that they never reached can be taken back. The rule reads the
/// status, so each kind with `storage` attaches it to its resource.
pub const SIZE_ONLY_GROWS: Rule = (
    "!isQuantity(self.spec.storage.size) || !isQuantity(oldSelf.spec.storage.size) \
     || quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 \
     || has(oldSelf.status) && has(oldSelf.status.storageSize) && isQuantity(oldSelf.status.storageSize) \
     && quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.storageSize)) >= 0",
    "storage.size can only grow, or go back to status.storageSize, which the volumes have reached: to have smaller volumes, \
     create a new cluster and copy the data",
);

/// [`SIZE_ONLY_GROWS`] for an [`AutoSizedStorage`].
pub const STATED_SIZE_ONLY_GROWS: Rule = (
    "!has(self.spec.storage.size) || !isQuantity(self.spec.storage.size) \
     || (has(oldSelf.status) && has(oldSelf.status.storageSize) && isQuantity(oldSelf.status.storageSize) \
     ? quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.storageSize)) >= 0 \
     : !has(oldSelf.spec.storage.size)) \
     || has(oldSelf.spec.storage.size) && (!isQuantity(oldSelf.spec.storage.size) \
     || quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0)",
    SIZE_ONLY_GROWS.1,
);

/// An existing claim cannot change its class. The rule is on the parent, because a rule on an optional field is skipped when the
/// field is removed.
pub const CLASS_IMMUTABLE: Rule = (
    "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)",
    "storage.storageClassName cannot change on an existing cluster: create a new cluster with the other class and copy the data",
);

/// The name of a StorageClass is a DNS subdomain.
pub const CLASS_IS_A_NAME: Rule = (
    "!has(self.storageClassName) || self.storageClassName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
    "storage.storageClassName must be the name of a StorageClass; leave it out for the cluster's default class",
);

/// The volume of each member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct Storage {
    /// Size of each member's volume. It can be lowered only to `status.storageSize`.
    #[schemars(schema_with = "crate::quantity::size_schema")]
    pub size: Quantity,
    /// The StorageClass; the cluster's default class when absent. Local disks are fastest, and lost with their node.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,
    /// Whether a volume is kept when its member is removed.
    pub retention: Retention,
}

/// The volume of each member, in a kind whose other settings bound what it stores.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct AutoSizedStorage {
    /// Size of each member's volume. By default it is twice what a member needs, in whole Gi, and the volumes are expanded only
    /// when the need outgrows them. It can be lowered only to `status.storageSize`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::quantity::size_schema")]
    pub size: Option<Quantity>,
    /// The StorageClass; the cluster's default class when absent. Local disks are fastest, and lost with their node.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub storage_class_name: Option<String>,
    /// Whether a volume is kept when its member is removed.
    pub retention: Retention,
}

/// Whether a volume is kept when its member is removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Retention {
    /// When the resource is deleted.
    pub when_deleted: RetentionPolicy,
    /// When the cluster is scaled in. A retained volume does not restore the removed member: its old data is quarantined, and the
    /// pod joins under a new identity.
    pub when_scaled: RetentionPolicy,
}

/// Keep a volume or delete it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RetentionPolicy {
    /// Keep the claim and its data.
    #[default]
    Retain,
    /// Delete the claim. The StorageClass's reclaim policy decides whether the data is deleted.
    Delete,
}

impl AutoSizedStorage {
    /// The storage of members that need `needed_bytes`. `current` is `status.storageSize`.
    ///
    /// Volumes never shrink, and many storage classes cannot expand them. So they start with headroom, and keep any size that
    /// suffices.
    #[must_use]
    pub fn sized(&self, needed_bytes: u128, current: Option<&str>) -> Storage {
        const GIB: u128 = 1 << 30;
        let current = current.map(|size| Quantity(size.into()));
        let sufficient = current.filter(|size| quantity::whole(size) >= Some(needed_bytes));
        let with_headroom = || Quantity(format!("{}Gi", needed_bytes.div_ceil(GIB / 2)));
        Storage {
            size: (self.size.clone().or(sufficient)).unwrap_or_else(with_headroom),
            storage_class_name: self.storage_class_name.clone(),
            retention: self.retention.clone(),
        }
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: Quantity("10Gi".into()),
            storage_class_name: None,
            retention: Retention::default(),
        }
    }
}

fn rules(schema: &mut schemars::Schema) {
    attach(
        schema,
        &[
            SIZE_IS_A_QUANTITY,
            MIN_SIZE,
            CLASS_IS_A_NAME,
            CLASS_IMMUTABLE,
        ],
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_omitted_size_has_headroom_and_changes_only_once_it_is_too_small() {
        for (needed_mib, current, expected) in [
            (1024, None, "2Gi"),
            (1024, Some("0"), "2Gi"),
            (1792, Some("2Gi"), "2Gi"),
            (3328, Some("2Gi"), "7Gi"),
            (1024, Some("7Gi"), "7Gi"),
        ] {
            let storage = AutoSizedStorage::default().sized(needed_mib << 20, current);
            assert_eq!(storage.size.0, expected, "{needed_mib} {current:?}");
            assert_eq!(storage.retention.when_deleted, RetentionPolicy::Retain);
        }
    }
}
