//! What a Cache keeps from the spec that its members run, which release 0.6.0 may have recorded.

use quorate_api::cache::{PERSISTENCE_STAYS, VOLUME_STAYS};
use quorate_api::{Acknowledge, Cache, CacheMode, CacheSpec, Eviction};
use serde_json::{Value, json};

use crate::common::check::ValidationErrors;
use crate::maintenance::last_applied;

/// See [`crate::StatefulKind::convert_recorded_spec`].
pub(super) fn convert_recorded_spec(spec: &mut Value) {
    // Only a record that was rebuilt from a manifest lacks these.
    if spec["eviction"].is_null() {
        spec["eviction"] = json!(Eviction::S3Fifo);
    }
    if spec["replicas"].is_null() {
        spec["replicas"] = json!(1);
    }
    if spec["replication"]["acknowledge"].is_null() {
        spec["replication"]["acknowledge"] = json!(Acknowledge::Primary);
    }
    if spec["persistence"].is_null() {
        spec["persistence"] = json!({ "enabled": false });
    } else if spec["mode"] == "Standalone" && spec["persistence"]["appendFsync"].is_null() {
        spec["persistence"]["appendOnly"] = json!(false);
    }
}

/// Refuses to turn off the persistence that the members have, also for a rollback. They would delete their files.
pub(super) fn check_persistence_stays(resource: &Cache, errors: &mut ValidationErrors) {
    let spec = &resource.spec;
    let (_, message) = match spec.mode {
        _ if spec.persistence().is_some() => return,
        CacheMode::Standalone if spec.tier_size().is_some() => return,
        CacheMode::Standalone => VOLUME_STAYS,
        CacheMode::Replicated | CacheMode::Cluster => PERSISTENCE_STAYS,
    };
    let applied = last_applied::<Cache>(&json!(resource));
    if applied.is_some_and(|it| it.spec.persistence().is_some()) {
        errors.add("spec.persistence", message);
    }
}

/// Whether the cache had its independent shards before `sharding` existed. It then counts as having stated it, but keeps its
/// client Service until it does.
pub(super) fn predates_sharding(resource: &Cache) -> bool {
    let Some(status) = &resource.status else {
        return false;
    };
    let records = [
        &status.common.internal.applied_spec,
        &status.common.internal.stable_spec,
    ];
    let records = records.into_iter().flatten();
    let mut specs = records.filter_map(|text| serde_json::from_str::<CacheSpec>(text).ok());
    specs.any(|it| {
        it.mode == CacheMode::Standalone
            && it.sharding.is_none()
            && it.shards >= resource.spec.shards
    })
}
