//! Metrics and log lines about the snapshots and entries that a leader sends to lagging followers.

use prometheus::{Error, IntCounter, IntCounterVec, IntGauge};
use quorate_multi_raft_core::{AbortReason, Groups};
use quorate_server_base::metrics::Registrar;

#[derive(Debug)]
pub(crate) struct CatchUpMetrics {
    snapshots_started: IntCounter,
    snapshots_sent: IntCounter,
    snapshot_bytes_sent: IntCounter,
    offloaded_entries_read: IntCounter,
    offloaded_bytes: IntGauge,
    aborted: IntCounterVec,
}

impl CatchUpMetrics {
    pub(crate) fn new(add: &Registrar<'_>) -> Result<Self, Error> {
        Ok(Self {
            snapshots_started: add
                .counter("snapshots_started_total", "Snapshot transfers begun")?,
            snapshots_sent: add.counter("snapshots_sent_total", "Snapshots sent completely")?,
            snapshot_bytes_sent: add.counter(
                "snapshot_sent_bytes_total",
                "Snapshot bytes sent, repeats included",
            )?,
            offloaded_entries_read: add.counter(
                "offloaded_entries_read_total",
                "Compacted entries read back from the disk for lagging followers",
            )?,
            offloaded_bytes: add.gauge(
                "offloaded_bytes",
                "Size of the compacted entries kept on disk for lagging followers",
            )?,
            aborted: add.counters(
                "catch_ups_aborted_total",
                "Catch-ups of a follower that this leader gave up, by reason",
                &["reason"],
            )?,
        })
    }

    /// Copies the groups' counters, and logs the latest abort if it is new.
    pub(crate) fn update(&self, groups: &Groups) {
        let stats = groups.catch_up_stats();
        raise(&self.snapshots_started, stats.snapshots_started);
        raise(&self.snapshots_sent, stats.snapshots_sent);
        raise(&self.snapshot_bytes_sent, stats.snapshot_bytes_sent);
        raise(&self.offloaded_entries_read, stats.offloaded_entries_read);
        let offloaded = i64::try_from(groups.offloaded_bytes()).unwrap_or(i64::MAX);
        self.offloaded_bytes.set(offloaded);
        let mut has_aborted = false;
        for (reason, count) in &stats.aborted {
            let (label, _) = describe(*reason);
            has_aborted |= raise(&self.aborted.with_label_values(&[label]), *count);
        }
        if has_aborted && let Some((group, follower, reason)) = &stats.last_aborted {
            let (_, why) = describe(*reason);
            tracing::warn!(
                group,
                follower,
                why,
                "the log is no longer kept for a follower, which will need a new snapshot"
            );
        }
    }
}

/// Returns true if the counter was below `total`.
fn raise(counter: &IntCounter, total: u64) -> bool {
    let missing = total.saturating_sub(counter.get());
    counter.inc_by(missing);
    missing > 0
}

/// The metric label and the explanation.
fn describe(reason: AbortReason) -> (&'static str, &'static str) {
    match reason {
        AbortReason::Stalled => (
            "stalled",
            "it is silent or makes no progress; check its pod and its disk",
        ),
        AbortReason::Disk => (
            "disk",
            "this member's disk is short of space or failed; enlarge or check the volume",
        ),
        AbortReason::TooFarBehind => (
            "too_far_behind",
            "the entries that it has missed are larger than a snapshot",
        ),
    }
}
