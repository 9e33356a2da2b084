//! The operator's validation of a KvStore spec: the CRD's CEL rules, and the checks that they
//! cannot express.

use std::collections::BTreeMap;

use quorate_api::spec::KindSpec;
use quorate_api::{KvStore, KvStoreDynamoDb, KvStoreLimits, KvStoreRanges, KvStoreWrites};
use quorate_wire::DataSettings;

use super::constants::NAMES;
use crate::common::auth::password_secret;
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::data_settings::names;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A KvStore whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidKvStore {
    pub(super) common: CommonSpec,
    pub(super) replicas: i32,
    pub(super) replication_factor: i32,
    /// Sorted, so that reordering the list restarts no member.
    pub(super) tables: BTreeMap<String, KvStoreWrites>,
    pub(super) dynamodb: KvStoreDynamoDb,
    pub(super) ranges: Checked<KvStoreRanges>,
    pub(super) limits: Checked<KvStoreLimits>,
    /// The Secret with the password. `None` if clients are anonymous.
    pub(super) auth: Option<String>,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<KvStore> = Rules::new(&[]);

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &KvStore, env: &Env) -> Result<ValidKvStore, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    let storage = Some(&spec.storage);
    let mut common = CommonSpec::checked(NAMES, resource, spec.common(), storage, env, &mut errors);
    common.backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        data_settings(spec),
        &resource.metadata,
        resource.status.as_ref().and_then(|it| it.backup.as_ref()),
        &mut errors,
    );
    let tables = spec.tables.iter();
    errors.into_result(ValidKvStore {
        auth: password_secret(&spec.auth, &common.owner.base_name()),
        common,
        replicas: spec.replicas,
        replication_factor: spec.replication_factor,
        tables: tables.map(|it| (it.name.clone(), it.writes)).collect(),
        dynamodb: spec.dynamodb.unwrap_or_default(),
        ranges: Checked::new(spec.ranges.clone()),
        limits: Checked::new(spec.limits.clone()),
    })
}

/// A table's name and mode are part of its keys.
fn data_settings(spec: &quorate_api::KvStoreSpec) -> DataSettings {
    let tables = || spec.tables.iter();
    let listed = tables().map(|it| format!("{} ({:?})", it.name, it.writes));
    let implied = tables()
        .all(|it| it.name != "default")
        .then(|| "default (Mixed)".to_owned());
    DataSettings::from([names("tables", listed.chain(implied))])
}
