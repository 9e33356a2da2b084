//! The SLIs, alerts and dashboard panels of a StreamProcessor.

use crate::group;
use crate::slo::{
    AlertCondition, AlertSpec, Histogram, Indicator, KindPanels, Panel, RequestClass, Section,
    Series, Severity,
};

const STALE_ALERT: &str = "QuorateOutputStale";
const HALTED_ALERT: &str = "QuorateStreamHalted";

fn series(name: &str) -> Series {
    Series::of(format!("quorate_stream_processor_{name}"))
}

/// A requested checkpoint takes as long as its data needs, so only lookups have an objective.
pub(super) fn classes() -> Vec<RequestClass> {
    let lookups = |name| series(name).with("class", &["lookup"]);
    vec![RequestClass {
        name: "lookup",
        all: lookups("requests_total"),
        failed: lookups("request_failures_total"),
        seconds: Histogram {
            series: lookups("request_duration_seconds"),
            first_bucket: 250_000,
        },
    }]
}

pub(super) fn freshness() -> Indicator {
    Indicator {
        name: "freshness",
        alert: STALE_ALERT,
        violation: "output too often trails its input by more than spec.freshnessObjectiveMs",
        checks: series("freshness_checks_total"),
        violations: series("freshness_violations_total"),
    }
}

pub(super) fn alerts() -> Vec<AlertSpec> {
    vec![
        group::no_leader("No checkpoint completes, so no exactly-once output is published"),
        AlertSpec {
            name: HALTED_ALERT,
            severity: Severity::Page,
            series: series("job_halted"),
            by: &[],
            when: AlertCondition::Above(0),
            minutes: 1,
            summary: "the job is paused or stopped. The Degraded condition names the cause".into(),
        },
    ]
}

pub(super) fn panels() -> KindPanels {
    let max = |name: &str| format!("max(quorate_stream_processor_{name}{{$pods}})");
    let by_pod = |name: &str| format!("max by (pod) (quorate_stream_processor_{name}{{$pods}})");
    let rate = |name: &str| {
        format!("sum(rate(quorate_stream_processor_{name}{{$pods}}[$__rate_interval]))")
    };
    let job = vec![
        Panel::stat("Halted", "short", "1 while the job is paused or stopped.")
            .query(max("job_halted"), "")
            .bad_from(1.0, 1.0)
            .alerts(&[HALTED_ALERT]),
        Panel::chart(
            "Freshness",
            "s",
            "How far each member's output trails its input.",
        )
        .query(by_pod("freshness_seconds"), "{{pod}}")
        .alerts(&[STALE_ALERT]),
        Panel::chart(
            "Lag",
            "short",
            "Records in the source partitions that have not been read.",
        )
        .query(by_pod("lag_records"), "{{pod}}"),
        Panel::chart(
            "Throughput",
            "ops",
            "Records read from sources and written to sinks.",
        )
        .query(rate("records_in_total"), "in")
        .query(rate("records_out_total"), "out"),
        Panel::chart(
            "Rejected records",
            "ops",
            "Late and undecodable records. spec.deadLetter keeps them.",
        )
        .query(rate("late_records_total"), "late")
        .query(rate("undecodable_records_total"), "undecodable"),
    ];
    let state = vec![
        Panel::chart(
            "Checkpoint age",
            "s",
            "Time since the last complete checkpoint.",
        )
        .query(max("checkpoint_age_seconds"), "age"),
        Panel::chart("Key groups", "short", "Key groups that each member runs.")
            .query(by_pod("key_groups"), "{{pod}}"),
    ];
    let panels = KindPanels {
        requests: "State lookups on all members.",
        errors: "Share of lookups that got a 5xx response.",
        latency: "Time from a lookup to its response, including the hop to the key's owner.",
        health: vec![
            Section::new("Job", job),
            Section::new("State", state),
            group::metadata_quorum(),
        ],
    };
    panels.with_backups()
}
