//! The vital figures of a RaftCluster: its store's size and its alarms.

use std::collections::BTreeSet;

use super::{GROUP_FREE_BYTES, KindVitals, Sources};
use crate::status::format::{bytes, counted};

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "RaftCluster",
    free_bytes: Some(GROUP_FREE_BYTES),
    read: |sources| vec![("Store", store(sources)), ("Alarms", alarms(sources))],
};

fn store(sources: &Sources<'_>) -> Option<String> {
    let (size, name) = sources.max("quorate_raft_cluster_store_bytes")?;
    let (revision, _) = sources.max("quorate_raft_cluster_revision")?;
    let (leases, _) = sources.max("quorate_raft_cluster_leases")?;
    Some(format!(
        "at most {} ({name}), revision {revision}, {}",
        bytes(size),
        counted(leases, "lease")
    ))
}

/// Only while one is active.
fn alarms(sources: &Sources<'_>) -> Option<String> {
    let samples = sources.samples("quorate_raft_cluster_alarm");
    let active = samples.iter().filter(|it| it.value > 0.0);
    let names: BTreeSet<_> = active.map(|it| it.label("alarm").to_uppercase()).collect();
    (!names.is_empty()).then(|| Vec::from_iter(names).join(", "))
}
