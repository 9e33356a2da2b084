//! Prometheus metrics of ranges, routing and eventual replication.

use quorate_kv_store_core::node::NodeStatus;
use quorate_server_base::metrics::{Registrar, Registry, Row, Table};
use quorate_wire::kv_store::KvStorePlacement;

type Definition = Row<NodeStatus>;

const GAUGES: &[Definition] = &[
    ("replicas", "Range replicas on this member", |it| {
        it.ranges.ranges
    }),
    ("leader_replicas", "Ranges that this member leads", |it| {
        it.ranges.leader_ranges
    }),
    (
        "controller",
        "1 on the placement controller, which alone counts all ranges",
        |it| it.ranges.placement.is_some().into(),
    ),
    ("ranges", "Ranges of the store", |it| placement(it).ranges),
    (
        "under_replicated_ranges",
        "Ranges with fewer reachable voters than the replication factor",
        |it| placement(it).under_replicated_ranges,
    ),
    (
        "unavailable_ranges",
        "Ranges without a reachable quorum",
        |it| placement(it).unavailable_ranges,
    ),
    (
        "moving_ranges",
        "Ranges with a replica move in progress",
        |it| placement(it).moving_ranges,
    ),
    (
        "queued_requests",
        "Requests that this member's replicas are serving",
        |it| it.queued_requests,
    ),
    (
        "pending_writes",
        "Eventual writes that are not in the committed state yet",
        |it| it.eventual.pending_writes,
    ),
    (
        "index_bytes",
        "Memory of the index of pending writes",
        |it| it.eventual.index_bytes,
    ),
    (
        "hints",
        "Eventual writes that a replica has not acknowledged",
        |it| it.eventual.hints,
    ),
    ("hint_bytes", "Memory of the hints", |it| {
        it.eventual.hint_bytes
    }),
];

const COUNTERS: &[Definition] = &[
    (
        "retries_total",
        "Range requests that were sent again",
        |it| it.retries,
    ),
    (
        "transaction_restarts_total",
        "Transactions that started again, after recovery had aborted them or a latch was lost",
        |it| it.stats.transaction_restarts,
    ),
    (
        "background_errors_total",
        "Errors that no client has received; the log has their causes",
        |it| it.stats.background_errors,
    ),
    (
        "dropped_hints_total",
        "Hints dropped for their age or size",
        |it| it.eventual.dropped_hints,
    ),
    (
        "conflicts_total",
        "Writes that lost to a concurrent eventual write",
        |it| it.eventual.conflicts,
    ),
    (
        "late_writes_total",
        "Eventual writes that arrived after a higher stamp was committed",
        |it| it.eventual.late_writes,
    ),
    (
        "read_repairs_total",
        "Writes that a read sent to a stale replica",
        |it| it.eventual.read_repairs,
    ),
    (
        "anti_entropy_repairs_total",
        "Writes that anti-entropy sent to a replica",
        |it| it.eventual.anti_entropy_repairs,
    ),
];

/// Zero on all members but the controller.
fn placement(status: &NodeStatus) -> KvStorePlacement {
    status.ranges.placement.unwrap_or_default()
}

pub type NodeMetrics = Table<NodeStatus>;

pub fn register(registry: &Registry) -> prometheus::Result<NodeMetrics> {
    let add = Registrar::new(registry, "quorate_kv_store");
    Table::new(&add, COUNTERS, GAUGES)
}
