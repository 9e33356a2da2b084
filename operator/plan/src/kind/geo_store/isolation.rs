//! What keeps a GeoStore's Redis transactions isolated: the migration to hash tags, the warning
//! about regions that spread keys over members, and the consent to refusing what is not isolated.

use quorate_api::geo_store::GeoStoreHashTags;
use quorate_api::{GeoStore, GeoStoreSpec, GeoStoreStatus};
use quorate_wire::geo_store::GeoStoreMemberStatus;
use serde_json::Value;

use super::regions::regions;
use crate::Impact;
use crate::pool::View;

/// Whether the topology lets members move keys.
pub(super) fn allows_migration(status: Option<&GeoStoreStatus>) -> bool {
    let state = status.and_then(|status| status.hash_tags);
    state.is_some_and(|state| state != GeoStoreHashTags::Pending)
}

/// The state that the members' reports imply.
pub(super) fn observed_state(
    old: Option<&GeoStoreStatus>,
    members: &[GeoStoreMemberStatus],
) -> Option<GeoStoreHashTags> {
    if members.is_empty() {
        old?.hash_tags
    } else if members.iter().all(|it| it.unmigrated_partitions == Some(0)) {
        Some(GeoStoreHashTags::Active)
    } else if allows_migration(old) {
        Some(GeoStoreHashTags::Migrating)
    } else {
        Some(GeoStoreHashTags::Pending)
    }
}

/// Allows the migration once no rollback is possible any more, because earlier releases cannot read
/// its result.
pub(super) fn start_migration(
    spec: &GeoStoreSpec,
    views: &[View<'_>],
    status: &mut GeoStoreStatus,
) {
    // The regions that it is about to join may run an earlier release.
    if spec.member_service.is_some() && spec.remote_regions.is_empty() {
        return;
    }
    let is_upgraded = |view: &View<'_>| {
        view.is_settled()
            && (0..view.wanted()).all(|ordinal| {
                let own = view.member(ordinal).kind_status::<GeoStoreMemberStatus>();
                own.is_some_and(|own| own.unmigrated_partitions.is_some())
            })
    };
    // A key that moves between the snapshots of two members could be in neither.
    let backups = status.backup.iter();
    let mut operations = backups.flat_map(|it| it.scheduled.iter().chain(&it.requested));
    if status.hash_tags == Some(GeoStoreHashTags::Pending)
        && operations.all(|it| it.completion_time.is_some())
        && views.iter().all(is_upgraded)
    {
        status.hash_tags = Some(GeoStoreHashTags::Migrating);
    }
}

/// A warning about the regions that would run some transactions and scripts without isolation.
pub(super) fn warnings(resource: &GeoStore) -> Vec<String> {
    if resource.spec.has_strict_isolation() {
        return Vec::new();
    }
    let regions = regions(resource).into_iter();
    let large = regions.filter(|region| region.members > region.spec.replication_factor);
    let large: Vec<_> = large.map(|region| region.spec.name).collect();
    if large.is_empty() {
        return Vec::new();
    }
    vec![format!(
        "there are more members than replicationFactor in {}, so Redis transactions and scripts whose keys share no hash tag run \
         without isolation; set spec.strictIsolation: true to refuse them",
        large.join(", ")
    )]
}

/// Before 0.7.0 a store refused nothing unless its spec said so.
pub(super) fn convert_recorded_spec(spec: &mut Value) {
    if spec["strictIsolation"].is_null() {
        spec["strictIsolation"] = false.into();
    }
    spec["allowMultipleWinners"] = true.into();
}

/// The edits after which the members refuse commands that they ran before.
pub(super) fn new_refusals(old: &GeoStoreSpec, new: &GeoStoreSpec) -> Vec<Impact> {
    let mut refusals = Vec::new();
    if !old.has_strict_isolation() && new.has_strict_isolation() {
        let effect = "Redis requests that cannot run isolated on one member are refused";
        refusals
            .push(Impact::of_defaulted("spec.strictIsolation", effect).with_values(false, true));
    }
    if old.allows_multiple_winners() && !new.allows_multiple_winners() {
        let effect = "a store with several members refuses SET NX, WATCH, pops and other requests that promise one winner";
        refusals.push(
            Impact::of_defaulted("spec.allowMultipleWinners", effect).with_values(true, false),
        );
    }
    refusals
}
