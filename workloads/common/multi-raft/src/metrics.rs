//! Prometheus metrics of the Raft groups, in seconds and bytes. Label cardinality is bounded by the number of members.

use prometheus::{
    Error, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
};
use quorate_server_base::metrics::{Registrar, Registry, register};

use crate::catch_up_metrics::CatchUpMetrics;

/// The collectors. A workload may also export the public ones under other names.
#[derive(Debug)]
pub struct Metrics {
    pub(crate) requests: IntCounterVec,
    pub(crate) request_seconds: Histogram,
    pub(crate) commit_seconds: Histogram,
    pub(crate) apply_seconds: Histogram,
    pub apply_batch_seconds: Histogram,
    pub(crate) flush_seconds: Histogram,
    pub fsync_seconds: Histogram,
    pub(crate) fsync_rounds: Histogram,
    pub(crate) rounds: IntCounter,
    pub(crate) log_rounds: IntCounter,
    pub(crate) log_bytes: IntGauge,
    pub(crate) free_bytes: IntGauge,
    pub(crate) groups: IntGauge,
    pub(crate) groups_led: IntGauge,
    pub(crate) lag: IntGaugeVec,
    pub leader_changes: IntCounter,
    pub(crate) degraded: IntGaugeVec,
    pub(crate) term: IntGauge,
    pub(crate) commit_lag: IntGauge,
    pub(crate) apply_lag: IntGauge,
    pub(crate) auto_transfers: IntCounterVec,
    pub(crate) queue: IntGaugeVec,
    pub(crate) incoming: IntGauge,
    pub(crate) connections: IntCounter,
    pub(crate) received: IntCounter,
    pub(crate) catch_up: CatchUpMetrics,
    pub(crate) snapshots_received: IntCounter,
    sent: IntCounterVec,
    pub dropped: IntCounterVec,
    pub sent_bytes: IntCounterVec,
    pub received_bytes: IntCounterVec,
    pub round_trip_seconds: HistogramVec,
}

/// The counters of one peer.
#[derive(Clone, Debug)]
pub(crate) struct PeerMetrics {
    pub(crate) sent: IntCounter,
    pub(crate) sent_bytes: IntCounter,
    /// Of all peers, so that only a probed one has a series.
    pub(crate) round_trip_seconds: HistogramVec,
    pub(crate) dropped: IntCounter,
    pub(crate) connections: IntCounter,
}

impl Metrics {
    /// Registers all of them.
    pub fn new(registry: &Registry) -> Result<Self, Error> {
        let add = Registrar::new(registry, "quorate_group");
        // From 50 us to 13 s.
        let seconds = |name, help| add.histogram(name, help, 50e-6, 19);
        let round_trip = HistogramOpts::new(
            "quorate_group_peer_round_trip_seconds",
            "Round-trip time of probes, by peer",
        )
        .buckets(prometheus::exponential_buckets(100e-6, 2.0, 16)?);
        Ok(Self {
            requests: add.counters(
                "requests_total",
                "Completed requests, by kind and outcome",
                &["kind", "outcome"],
            )?,
            request_seconds: seconds("request_seconds", "Write latency from admission to reply")?,
            commit_seconds: seconds(
                "commit_seconds",
                "Time from local append to commit",
            )?,
            apply_seconds: seconds(
                "apply_seconds",
                "Time from commit to applied",
            )?,
            apply_batch_seconds: seconds("apply_batch_seconds", "Time to apply one batch of entries")?,
            flush_seconds: seconds("flush_seconds", "Time to flush the applied state")?,
            fsync_seconds: seconds("fsync_seconds", "WAL fsync latency")?,
            fsync_rounds: add.histogram(
                "fsync_rounds",
                "Event loop rounds per WAL fsync (group commit size)",
                1.0,
                9,
            )?,
            rounds: add.counter("rounds_total", "Event loop rounds")?,
            log_rounds: add.counter(
                "log_rounds_total",
                "Event loop rounds that wrote to the WAL",
            )?,
            log_bytes: add.gauge("log_bytes", "WAL size in bytes")?,
            free_bytes: add.gauge("free_bytes", "Free bytes in the data directory")?,
            groups: add.gauge("groups", "Raft groups on this member")?,
            groups_led: add.gauge("groups_led", "Groups that this member leads")?,
            lag: add.gauges(
                "peer_lag_entries",
                "Largest replication lag in entries across the groups that this member leads, by peer",
                &["peer"],
            )?,
            leader_changes: add.counter("leader_changes_total", "Leader changes seen by this member")?,
            degraded: add.gauges(
                "degraded",
                "1 while a disk problem makes this member unfit to lead, by reason",
                &["reason"],
            )?,
            term: add.gauge("term", "Highest Raft term among this member's groups")?,
            commit_lag: add.gauge(
                "commit_lag_entries",
                "Entries appended but not yet committed, in the worst group",
            )?,
            apply_lag: add.gauge(
                "apply_lag_entries",
                "Entries committed but not yet applied, in the worst group",
            )?,
            auto_transfers: add.counters(
                "handovers_total",
                "Leadership transfers started because this member was degraded, by cause",
                &["ailment"],
            )?,
            queue: add.gauges("queue_depth", "Pending items, by queue", &["queue"])?,
            incoming: add.gauge("incoming_peers", "Peers connected to this member")?,
            connections: add.counter("peer_connections_total", "Connections made to peers")?,
            received: add.counter("peer_messages_received_total", "Messages received from peers")?,
            catch_up: CatchUpMetrics::new(&add)?,
            snapshots_received: add.counter("snapshots_received_total", "Snapshots installed")?,
            sent: add.counters(
                "peer_messages_sent_total",
                "Messages sent, by peer",
                &["peer"],
            )?,
            sent_bytes: add.counters(
                "peer_sent_bytes_total",
                "Size of the messages sent, by peer",
                &["peer"],
            )?,
            received_bytes: add.counters(
                "peer_received_bytes_total",
                "Size of the messages received, by peer",
                &["peer"],
            )?,
            round_trip_seconds: register(registry, HistogramVec::new(round_trip, &["peer"]))?,
            dropped: add.counters(
                "peer_messages_dropped_total",
                "Messages dropped unsent, by peer",
                &["peer"],
            )?,
        })
    }

    /// The counters of the peer of this name.
    pub(crate) fn peer(&self, name: &str) -> PeerMetrics {
        PeerMetrics {
            sent: self.sent.with_label_values(&[name]),
            sent_bytes: self.sent_bytes.with_label_values(&[name]),
            round_trip_seconds: self.round_trip_seconds.clone(),
            dropped: self.dropped.with_label_values(&[name]),
            connections: self.connections.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_is_registered_once_under_our_name() {
        let registry = Registry::new();
        let metrics = Metrics::new(&registry).unwrap();
        metrics.peer("a").sent.inc();
        assert!(
            registry
                .gather()
                .iter()
                .all(|family| family.name().starts_with("quorate_group_"))
        );
        assert!(Metrics::new(&registry).is_err(), "twice");
    }
}
