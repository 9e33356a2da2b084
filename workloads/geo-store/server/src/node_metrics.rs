//! Prometheus metrics of storage and replication. The divergence SLO compares `divergence_violations_total` with
//! `divergence_checks_total`.

use std::time::{Duration, Instant};

use prometheus::{Gauge, GaugeVec, IntCounter, IntCounterVec, IntGauge};
use quorate_geo_store_core::node::Status;
use quorate_geo_store_core::replica::ConflictKind;
use quorate_server_base::metrics::{Registrar, Registry, Row, Table};
use strum::VariantArray;

/// How often the divergence to each other region is checked against the objective.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time between two warnings about unused messages.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

const GAUGES: &[Row<Status>] = &[
    ("keys", "Keys on this member", |it| it.replica.keys),
    ("tombstones", "Tombstones that await pruning", |it| {
        it.replica.tombstones
    }),
    (
        "payload_bytes",
        "Bytes of keys, elements and values",
        |it| it.replica.payload_bytes,
    ),
    ("stored_bytes", "Bytes of rows with their metadata", |it| {
        it.replica.stored_bytes
    }),
    (
        "hint_bytes",
        "Memory of updates that peers have not acknowledged",
        |it| it.hint_bytes as u64,
    ),
    (
        "unreachable_members",
        "Members of all regions that are down or silent",
        |it| it.unreachable.len() as u64,
    ),
    (
        "recovering_partitions",
        "Owned partitions that have not caught up",
        |it| it.recovering_partitions.into(),
    ),
    (
        "handoff_partitions",
        "Partitions that await their handoff to other members",
        |it| it.handoff_partitions.into(),
    ),
    (
        "unindexed_partitions",
        "Partitions whose collections are still being indexed after an upgrade",
        |it| it.unindexed_partitions.into(),
    ),
    (
        "unmigrated_partitions",
        "Partitions of the store whose keys are not yet placed by their hash tags",
        |it| it.unmigrated_partitions.into(),
    ),
];

const COUNTERS: &[Row<Status>] = &[
    (
        "unlisted_conflicts_total",
        "Conflicts that were resolved but not listed, because there were too many at once",
        |it| it.unlisted_conflicts,
    ),
    (
        "hints_dropped_total",
        "Hints dropped at their size or age limit",
        |it| it.counters.hints_dropped,
    ),
    (
        "read_repairs_total",
        "Quorum reads that found differing replicas",
        |it| it.counters.read_repairs,
    ),
    (
        "anti_entropy_exchanges_total",
        "Completed anti-entropy exchanges",
        |it| it.counters.anti_entropy_exchanges,
    ),
    (
        "anti_entropy_bytes_total",
        "Bytes of rows received by anti-entropy",
        |it| it.counters.anti_entropy_bytes,
    ),
    (
        "anti_entropy_full_transfers_total",
        "Anti-entropy exchanges that began to pull whole Merkle leaves instead of the missed rows",
        |it| it.counters.anti_entropy_full_transfers,
    ),
    (
        "anti_entropy_read_bytes_total",
        "Bytes of rows read for other members' anti-entropy",
        |it| it.counters.anti_entropy_read_bytes,
    ),
    (
        "forwarded_requests_total",
        "Requests passed to a replica on another member",
        |it| it.counters.forwarded_requests,
    ),
    (
        "malformed_messages_total",
        "Messages from peers that could not be decoded",
        |it| it.counters.malformed_messages,
    ),
    (
        "ignored_messages_total",
        "Messages of an unknown type, from outside the topology, or from a release that cannot read the store",
        |it| it.counters.ignored_messages,
    ),
    (
        "gossip_errors_total",
        "Malformed messages and failed steps of the failure detector",
        |it| it.counters.gossip_errors,
    ),
];

/// The metrics that follow from the state machine's status and conflicts.
pub struct NodeMetrics {
    /// The free space of the data directory.
    pub free_bytes: IntGauge,
    table: Table<Status>,
    /// The total of unused messages at the last update.
    unused_messages: u64,
    next_warning: Instant,
    conflicts: IntCounterVec,
    stability_lag: Gauge,
    divergence: GaugeVec,
    checks: IntCounter,
    violations: IntCounter,
    objective_ms: u64,
    next_check: Instant,
}

impl NodeMetrics {
    /// Creates and registers the metrics.
    pub fn new(registry: &Registry, objective_ms: u64) -> prometheus::Result<Self> {
        let add = Registrar::new(registry, "quorate_geo_store");
        let help = "Concurrent updates that a merge resolved";
        let conflicts = add.counters("conflicts_total", help, &["kind"])?;
        for kind in ConflictKind::VARIANTS {
            conflicts.with_label_values::<&str>(&[kind.into()]);
        }
        Ok(Self {
            free_bytes: add.gauge("free_bytes", "Free bytes in the data directory")?,
            table: Table::new(&add, COUNTERS, GAUGES)?,
            unused_messages: 0,
            next_warning: Instant::now(),
            conflicts,
            stability_lag: add.gauge(
                "stability_lag_seconds",
                "How long pruning has waited for all members",
            )?,
            divergence: add.gauges(
                "divergence_seconds",
                "Age of this member's oldest update that another region has not confirmed",
                &["from_region", "to_region"],
            )?,
            checks: add.counter(
                "divergence_checks_total",
                "Divergence checks: one per second and other region",
            )?,
            violations: add.counter(
                "divergence_violations_total",
                "Divergence checks that exceeded the objective",
            )?,
            objective_ms,
            next_check: Instant::now() + CHECK_INTERVAL,
        })
    }

    /// Counts a conflict.
    pub fn count_conflict(&self, kind: ConflictKind) {
        self.conflicts
            .with_label_values::<&str>(&[kind.into()])
            .inc();
    }

    /// Removes the series of all regions. The next update restores those that still exist.
    pub fn forget_regions(&self) {
        self.divergence.reset();
    }

    /// Sets the metrics from the state machine's status.
    pub fn update(&mut self, status: &Status, now: Instant) {
        self.table.update(status);
        let totals = &status.counters;
        let unused = totals.malformed_messages + totals.ignored_messages + totals.gossip_errors;
        if now >= self.next_warning && unused > self.unused_messages {
            self.next_warning = now + WARNING_INTERVAL;
            tracing::warn!(
                malformed = totals.malformed_messages,
                ignored = totals.ignored_messages,
                gossip_errors = totals.gossip_errors,
                "messages from other members were not used; if that continues, check that all have the same regions and release"
            );
        }
        self.unused_messages = unused;
        self.stability_lag.set(status.stability_lag.as_secs_f64());
        // The seconds of a stall are checked afterwards, so that it does not vanish from the SLI.
        let mut checks = 0;
        while self.next_check <= now {
            self.next_check += CHECK_INTERVAL;
            checks += 1;
        }
        for pair in &status.own_divergence {
            let gauge = self.divergence.with_label_values(&[&pair.from, &pair.to]);
            gauge.set(Duration::from_millis(pair.age_ms).as_secs_f64());
            self.checks.inc_by(checks);
            if pair.age_ms > self.objective_ms {
                self.violations.inc_by(checks);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_wire::geo_store::RegionDivergence;

    use super::*;

    #[test]
    fn each_other_region_is_checked_once_per_second() {
        let mut metrics = NodeMetrics::new(&Registry::new(), 5000).unwrap();
        let pair = |(to, age_ms): (&str, u64)| RegionDivergence {
            from: "eu".into(),
            to: to.into(),
            age_ms,
        };
        let status = Status {
            own_divergence: [("us", 5000), ("ap", 5001)].map(pair).into(),
            ..Status::default()
        };
        let first = metrics.next_check;
        for elapsed_ms in [0, 50, 950, 2000] {
            metrics.update(&status, first + Duration::from_millis(elapsed_ms));
        }
        assert_eq!((metrics.checks.get(), metrics.violations.get()), (6, 3));
    }
}
