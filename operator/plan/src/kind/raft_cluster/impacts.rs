//! The edits of a RaftCluster that delete data or disconnect clients. `spec.snapshots` compacts
//! only the Raft log.

use quorate_api::RaftClusterSpec;

use crate::Impact;

pub(super) fn of(old: &RaftClusterSpec, new: &RaftClusterSpec) -> Vec<Impact> {
    // It needs no consent: the keys stay, and the etcd users still guard `/kv`.
    let etcd = (old.etcd.is_some() && new.etcd.is_none())
        .then(|| Impact::new("spec.etcd", "is removed, so etcd clients cannot connect"));
    let [old, new] = [old, new].map(|it| it.history.clone().unwrap_or_default());
    let limits = [
        (
            "spec.history.retentionMs",
            old.retention_ms,
            new.retention_ms,
        ),
        ("spec.history.maxBytes", old.max_bytes, new.max_bytes),
    ];
    // 0 is unlimited.
    let lowered = limits
        .into_iter()
        .filter(|&(_, old, new)| new != 0 && (old == 0 || new < old));
    lowered
        .map(|(field, old, new)| {
            Impact::of_defaulted(field, "older revisions are compacted").with_values(old, new)
        })
        .chain(etcd)
        .collect()
}
