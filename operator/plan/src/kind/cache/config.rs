//! Renders the Cache settings into the configuration file that the operator mounts into each pod.

use std::fmt::Write as _;

use quorate_wire::cache::{LIMITS, TRUNCATE_LOG_FILE};
use serde_json::json;

use super::ValidCache;
use crate::common::auth::ACL_VOLUME;
use crate::pool::{LiveFile, Program, Secret};

/// The key that turns persistence on.
pub(super) const SNAPSHOT_INTERVAL: &str = "snapshotIntervalSeconds";

/// The kind-specific lines.
pub(super) fn lines(valid: &ValidCache) -> String {
    let mut file = format!(
        "memoryBytes: {}\neviction: {:?}\n",
        valid.memory, valid.eviction
    );
    if valid.mode.has_controller() {
        // The shard count is sent at run time, so changing it restarts no member.
        let acknowledge = valid.acknowledge;
        let _ = writeln!(file, "mode: {:?}\nacknowledge: {acknowledge:?}", valid.mode);
    }
    if valid.ttl_jitter_percent > 0 {
        let _ = writeln!(file, "ttlJitterPercent: {}", valid.ttl_jitter_percent);
    }
    if let Some(events) = &valid.notify_keyspace_events {
        let _ = writeln!(file, "notifyKeyspaceEvents: {}", json!(events));
    }
    if let Some(persistence) = &valid.persistence {
        let _ = writeln!(
            file,
            "{SNAPSHOT_INTERVAL}: {}",
            persistence.interval_seconds
        );
    }
    if let Some(policy) = valid.append_fsync {
        let _ = writeln!(file, "appendFsync: {policy:?}");
    }
    if let Some(name) = &valid.sentinel_master_name {
        let _ = writeln!(file, "sentinelMasterName: {}", json!(name));
    }
    if valid.is_sentinel_anonymous {
        let _ = writeln!(file, "anonymousSentinel: true");
    }
    if let Some(bytes) = valid.tier_bytes {
        let _ = writeln!(file, "tierBytes: {bytes}");
    }
    if let Some(bytes) = valid.limits.max_collection_bytes {
        let _ = writeln!(file, "maxCollectionBytes: {bytes}");
    }
    if !valid.origins.is_empty() {
        // The file is a flat map, so the list is a string of JSON.
        let _ = writeln!(file, "origins: {}", json!(json!(valid.origins).to_string()));
    }
    let numbers = serde_json::to_value(&*valid.limits).unwrap_or_default();
    for limit in LIMITS {
        let _ = writeln!(file, "{}: {}", limit.key(), numbers[limit.key()]);
    }
    file
}

/// The hot key threshold. It is reloaded at run time, because a restarted member loses its keys.
pub(super) fn hot_keys(valid: &ValidCache) -> LiveFile {
    LiveFile {
        name: "hot-key-requests",
        variable: "QUORATE_HOT_KEY_REQUESTS_FILE",
        content: valid.hot_key_requests.to_string(),
    }
}

/// The user's consent to cut damaged logs. It is no setting, because that would restart every member.
pub(super) fn consent_file(valid: &ValidCache) -> Option<(String, String)> {
    Some((
        TRUNCATE_LOG_FILE.to_owned(),
        valid.logs_to_truncate.clone()?,
    ))
}

/// Mounts the Secret with the ACL users, if there is one.
pub(super) fn with_acl(mut program: Program, valid: &ValidCache) -> Program {
    const FOLDER: &str = "/etc/quorate-acl";
    if let Some(acl) = &valid.acl {
        program
            .environment
            .push(("QUORATE_ACL_FILE", format!("{FOLDER}/users.acl")));
        program.secrets.push(Secret {
            volume: ACL_VOLUME,
            name: acl.secret_name.clone(),
            path: FOLDER,
        });
    }
    program
}
