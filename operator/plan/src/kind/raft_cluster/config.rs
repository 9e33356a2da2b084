//! Renders the RaftCluster settings into the configuration file and the variables of each pod.

use std::fmt::Write as _;

use quorate_wire::raft_cluster::{COMPACT_AFTER_BYTES, LIMITS};
use serde_json::json;

use super::ValidRaftCluster;
use super::constants::ETCD_PORT;
use crate::common::auth::CLIENT_CA_VOLUME;
use crate::pool::Secret;

const CLIENT_CA_DIR: &str = "/etc/quorate-client-ca";

/// The settings that name a port or a mount of the pod.
pub(super) fn variables(valid: &ValidRaftCluster) -> Vec<(&'static str, String)> {
    let port = valid.etcd.as_ref().map(|_| ETCD_PORT.number.to_string());
    let ca_file = client_ca(valid).map(|it| format!("{}/ca.crt", it.path));
    let port = port.map(|port| ("QUORATE_ETCD_PORT", port));
    let ca_file = ca_file.map(|file| ("QUORATE_ETCD_CLIENT_CA_FILE", file));
    port.into_iter().chain(ca_file).collect()
}

pub(super) fn client_ca(valid: &ValidRaftCluster) -> Option<Secret> {
    Some(Secret {
        volume: CLIENT_CA_VOLUME,
        name: valid.etcd.as_ref()?.client_ca_secret_name.clone()?,
        path: CLIENT_CA_DIR,
    })
}

/// The kind-specific lines.
pub(super) fn lines(valid: &ValidRaftCluster) -> String {
    let numbers = json!({
        "timing": *valid.timing,
        "snapshots": *valid.snapshots,
        "limits": *valid.limits,
    });
    let mut file = LIMITS.iter().fold(String::new(), |mut file, limit| {
        let (key, number) = (limit.key(), &numbers[limit.block()][limit.key()]);
        let _ = writeln!(file, "{key}: {number}");
        file
    });
    if let Some(bytes) = valid.snapshots.compact_after_bytes {
        let _ = writeln!(file, "{}: {bytes}", COMPACT_AFTER_BYTES.key());
    }
    if let Some(history) = &valid.history {
        let _ = writeln!(file, "historyRetentionMs: {}", history.retention_ms);
        let _ = writeln!(file, "historyMaxBytes: {}", history.max_bytes);
    }
    if let Some(interval) = valid.timing.hash_check_interval_ms {
        let _ = writeln!(file, "hashCheckIntervalMs: {interval}");
    }
    if let Some(etcd) = &valid.etcd {
        let interval = etcd.progress_notify_interval_ms;
        let _ = writeln!(file, "etcdProgressNotifyIntervalMs: {interval}");
        let _ = writeln!(file, "etcdAuthTokenTtlMs: {}", etcd.auth_token_ttl_ms);
    }
    file
}
