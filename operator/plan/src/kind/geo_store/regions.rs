//! The regions that a GeoStore runs: those in its spec, and removed ones that have not finished draining.

use quorate_api::{GeoStore, GeoStoreRegion, GeoStoreRegionStatus};
use serde_json::{Value, json};

use super::constants::NAMES;
use crate::StoredObjects;
use crate::common::short_name::ShortName;
use crate::pool::PoolName;

/// One region of the resource.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Region {
    pub pool: PoolName,
    pub spec: GeoStoreRegion,
    /// The desired number of members.
    pub members: i32,
    /// The number of members on the ring. It shrinks at once, and grows when the status records that the new members run, so
    /// that no partition is assigned to a pod that does not exist.
    pub ring_members: i32,
    /// The pods beyond the desired number, which are handing off their data.
    pub leaving: i32,
    /// Whether the spec no longer lists it.
    pub is_removed: bool,
}

/// The regions in pool order. Those that follow `spec.replicas` come first, because the scale subresource describes the first.
pub(super) fn regions(resource: &GeoStore) -> Vec<Region> {
    let spec = &resource.spec;
    let recorded = resource.status.as_ref();
    let recorded: &[GeoStoreRegionStatus] = recorded.map_or(&[], |status| &status.regions);
    let is_listed = |name: &str| spec.regions.iter().any(|region| region.name == name);
    let removed = recorded.iter().filter(|region| !is_listed(&region.name));
    let removed = removed.map(|region| GeoStoreRegion {
        members: Some(0),
        ..GeoStoreRegion::named(&region.name)
    });
    let all = spec.regions.iter().cloned().chain(removed);
    let regions = all.filter_map(|region| {
        // Validation reports a name that is too long.
        let name = ShortName::new(&region.name)?;
        let members = region.members.unwrap_or(spec.replicas);
        let status = recorded.iter().find(|status| status.name == region.name);
        let ring_members = status.and_then(|status| status.ring_members);
        Some(Region {
            pool: PoolName { name, tag: name },
            members,
            ring_members: ring_members.unwrap_or(members).min(members),
            leaving: status.map_or(0, |status| (status.replicas - members).max(0)),
            is_removed: !is_listed(&region.name),
            spec: region,
        })
    });
    let mut regions: Vec<_> = regions.collect();
    regions.sort_by_key(|region| region.spec.members.is_some());
    regions
}

/// Adds to the status each region whose StatefulSet requests pods, so that a removed region drains even if the status was lost.
pub(super) fn restore_status(resource: &mut Value, objects: StoredObjects<'_>) {
    let resource_name = resource["metadata"]["name"].as_str().unwrap_or_default();
    let prefix = format!("{resource_name}-{}-", NAMES.tag);
    for (name, set) in objects.stateful_sets {
        let replicas = set.spec.as_ref().and_then(|spec| spec.replicas);
        let Some(name) = name.strip_prefix(&prefix).filter(|_| replicas != Some(0)) else {
            continue;
        };
        let recorded = resource["status"]["regions"].as_array();
        let mut recorded = recorded.cloned().unwrap_or_default();
        if recorded.iter().all(|region| region["name"] != name) {
            recorded.push(json!({ "name": name }));
            resource["status"]["regions"] = recorded.into();
        }
    }
}

/// Whether the members of a new store should start without those that they cannot reach. A member cannot tell a new store
/// from a lost volume, so it would wait for them.
pub(super) fn needs_bootstrap(resource: &GeoStore) -> bool {
    resource.status.as_ref().is_some_and(|status| {
        let members = || status.members.iter();
        let is_new = !status.initialized
            && status.common.stable.is_none()
            && members().all(|it| it.keys.unwrap_or(0) == 0);
        is_new && members().any(|member| !member.unreachable.is_empty())
    })
}
