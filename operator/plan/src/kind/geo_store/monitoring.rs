//! The SLIs, alerts and dashboard panels of a GeoStore.

use crate::slo::{
    AlertCondition, AlertSpec, Histogram, Indicator, KindPanels, Panel, RequestClass, Section,
    Series, Severity,
};

const DIVERGENCE_ALERT: &str = "QuorateRegionsDiverge";
const PRUNING_ALERT: &str = "QuoratePruningStalled";

/// The stability lag above which pruning counts as stalled. An upgrade or a node restart takes less.
const MAX_STABILITY_LAG_SECONDS: i64 = 15 * 60;

fn series(name: &str) -> Series {
    Series::of(format!("quorate_geo_store_{name}"))
}

pub(super) fn classes() -> Vec<RequestClass> {
    let class = |name| RequestClass {
        name,
        all: series("requests_total").with("class", &[name]),
        failed: series("request_failures_total").with("class", &[name]),
        seconds: Histogram {
            series: series("request_duration_seconds").with("class", &[name]),
            first_bucket: 250_000,
        },
    };
    vec![class("read"), class("write")]
}

pub(super) fn divergence() -> Indicator {
    Indicator {
        name: "divergence",
        alert: DIVERGENCE_ALERT,
        violation: "regions are too often further apart than spec.divergenceObjectiveMs",
        checks: series("divergence_checks_total"),
        violations: series("divergence_violations_total"),
    }
}

pub(super) fn alerts() -> Vec<AlertSpec> {
    vec![AlertSpec {
        name: PRUNING_ALERT,
        severity: Severity::Ticket,
        series: series("stability_lag_seconds"),
        by: &["pod"],
        when: AlertCondition::Above(MAX_STABILITY_LAG_SECONDS),
        minutes: 5,
        summary: "{{ $labels.pod }} cannot prune tombstones, because some member has confirmed no update for 15 minutes".into(),
    }]
}

pub(super) fn panels() -> KindPanels {
    let gauge = |by: &str, name: &str| format!("max by ({by}) (quorate_geo_store_{name}{{$pods}})");
    let rate = |by: &str, name: &str| {
        format!("sum by ({by}) (rate(quorate_geo_store_{name}{{$pods}}[$__rate_interval]))")
    };
    let regions = vec![
        Panel::chart(
            "Divergence",
            "s",
            "Age of the oldest update in one region that another has not confirmed.",
        )
        .query(
            gauge("from_region, to_region", "divergence_seconds"),
            "{{from_region}} to {{to_region}}",
        )
        .alerts(&[DIVERGENCE_ALERT]),
        Panel::chart(
            "Unreachable members",
            "short",
            "Members of any region that each member cannot reach.",
        )
        .query(gauge("pod", "unreachable_members"), "{{pod}}"),
        Panel::chart("Replication traffic", "Bps", "Bytes sent to each region.").query(
            rate("to_region", "replication_sent_bytes_total"),
            "{{to_region}}",
        ),
        Panel::chart(
            "Conflicts",
            "ops",
            "Concurrent updates that a merge resolved. GET /v1/conflicts lists the latest.",
        )
        .query(rate("kind", "conflicts_total"), "{{kind}}")
        .when_empty("No conflicts"),
    ];
    let repair = vec![
        Panel::chart("Hints", "bytes", "Updates that peers have not acknowledged. At spec.maxHintSize they are left to anti-entropy.")
            .query(gauge("pod", "hint_bytes"), "{{pod}}"),
        Panel::chart("Repairs", "ops", "Dropped hints, and the anti-entropy exchanges and read repairs that make up for lost updates.")
            .query(rate("namespace", "hints_dropped_total"), "hints dropped")
            .query(rate("namespace", "anti_entropy_exchanges_total"), "anti-entropy exchanges")
            .query(rate("namespace", "read_repairs_total"), "read repairs"),
        Panel::chart("Moving partitions", "short", "Partitions that a member is catching up on, or handing off after a ring change.")
            .query(gauge("pod", "recovering_partitions"), "{{pod}} recovering")
            .query(gauge("pod", "handoff_partitions"), "{{pod}} handoff"),
    ];
    let storage = vec![
        Panel::chart("Stability lag", "s", "How long the oldest update has waited for all members. Tombstones are pruned only after that.")
            .query(gauge("pod", "stability_lag_seconds"), "{{pod}}")
            .limit(format!("vector({MAX_STABILITY_LAG_SECONDS})"), "alert threshold")
            .alerts(&[PRUNING_ALERT]),
        Panel::chart("Keys and tombstones", "short", "Keys and unpruned tombstones on each member.")
            .query(gauge("pod", "keys"), "{{pod}} keys")
            .query(gauge("pod", "tombstones"), "{{pod}} tombstones"),
        Panel::chart("Data size", "bytes", "Keys and values on each member, and their size with CRDT metadata.")
            .query(gauge("pod", "payload_bytes"), "{{pod}} payload")
            .query(gauge("pod", "stored_bytes"), "{{pod}} stored"),
        Panel::chart("Free disk space", "bytes", "Free space on each member's volume. Below the reserve, the member rejects writes.")
            .query(gauge("pod", "free_bytes"), "{{pod}}")
            .alerts(&["QuorateDiskFull", "QuorateDiskFills"]),
    ];
    KindPanels {
        requests: "Operations over HTTP, gRPC and the Redis protocol.",
        errors: "Share of operations that timed out or found too few replicas. A client's own error does not count.",
        latency: "Time to serve an operation, including fsync and the wait for replicas in the same region.",
        health: vec![
            Section::new("Regions", regions),
            Section::new("Repair", repair),
            Section::new("Storage", storage),
        ],
    }
}
