//! Renders the RaftCluster settings into the configuration file, flags and variables of each pod.

use std::fmt::Write as _;

use quorate_wire::raft_cluster::{COMPACT_AFTER_BYTES, LIMITS};
use serde_json::json;

use super::ValidRaftCluster;
use super::constants::ETCD_PORT;
use crate::common::auth::{CLIENT_CA_VOLUME, password_flag};
use crate::pool::Secret;

const CLIENT_CA_DIR: &str = "/etc/quorate-client-ca";

/// The optional settings. An image that lacks one refuses to start, instead of ignoring it.
pub(super) fn flags(valid: &ValidRaftCluster) -> Vec<String> {
    let mut flags = Vec::from_iter(valid.auth.is_some().then(password_flag));
    if let Some(history) = &valid.history {
        flags.push(format!("--history-retention-ms={}", history.retention_ms));
        flags.push(format!("--history-max-bytes={}", history.max_bytes));
    }
    if let Some(interval) = valid.timing.hash_check_interval_ms {
        flags.push(format!("--hash-check-interval-ms={interval}"));
    }
    if let Some(etcd) = &valid.etcd {
        let interval = etcd.progress_notify_interval_ms;
        flags.push(format!("--etcd-port={}", ETCD_PORT.number));
        flags.push(format!("--etcd-progress-notify-interval-ms={interval}"));
        flags.push(format!(
            "--etcd-auth-token-ttl-ms={}",
            etcd.auth_token_ttl_ms
        ));
    }
    flags.extend(client_ca(valid).map(|it| format!("--etcd-client-ca-file={}/ca.crt", it.path)));
    flags
}

pub(super) fn client_ca(valid: &ValidRaftCluster) -> Option<Secret> {
    Some(Secret {
        volume: CLIENT_CA_VOLUME,
        name: valid.etcd.as_ref()?.client_ca_secret_name.clone()?,
        path: CLIENT_CA_DIR,
    })
}

/// The kind-specific lines: the limits, and the allowed hosts and origins.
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
    if !valid.is_legacy {
        for (key, _, patterns) in callers(valid) {
            let _ = writeln!(file, "{key}: \"{patterns}\"");
        }
    }
    file
}

/// The settings that a cluster of the first release gets as variables. Its members may still run that release, which
/// refuses unknown keys in the file but ignores unknown variables.
pub(super) fn variables(valid: &ValidRaftCluster) -> Vec<(&'static str, String)> {
    let callers = callers(valid).into_iter();
    callers
        .filter(|(.., patterns)| valid.is_legacy && !patterns.is_empty())
        .map(|(_, variable, patterns)| (variable, patterns))
        .collect()
}

/// The allowed hosts and origins, each as key, variable and value.
fn callers(valid: &ValidRaftCluster) -> [(&'static str, &'static str, String); 2] {
    let (hosts, origins) = (&valid.allowed_hosts, &valid.allowed_origins);
    [
        ("allowedHosts", "QUORATE_ALLOWED_HOSTS", hosts.join(",")),
        (
            "allowedOrigins",
            "QUORATE_ALLOWED_ORIGINS",
            origins.join(","),
        ),
    ]
}
