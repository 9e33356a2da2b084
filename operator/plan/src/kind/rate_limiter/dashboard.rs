//! The RateLimiter-specific panels of its Grafana dashboard.

use crate::group;
use crate::slo::{KindPanels, Panel, Section};

pub(super) const SHED_ALERT: &str = "QuorateLoadShed";

pub(super) fn panels() -> KindPanels {
    let decisions = |outcome: &str| {
        format!(
            "rate(quorate_rate_limiter_decisions_total{{$pods,outcome=~\"{outcome}\"}}[$__rate_interval])"
        )
    };
    let total =
        |counter: &str| format!("sum(rate({counter}{{$pods}}[$__rate_interval])) or vector(0)");
    let by_rule = |outcome: &str| format!("sum by (rule) ({})", decisions(outcome));
    let limits = vec![
        Panel::chart("Allowed and limited", "reqps", "Decisions of all rules. A rule in shadow mode lets a request over the limit pass.")
            .query(format!("sum({})", decisions("allowed|near")), "allowed")
            .query(format!("sum({})", decisions("over")), "limited")
            .query(format!("sum({})", decisions("shadow")), "over limit in shadow mode"),
        Panel::chart("Limited, by rule", "percentunit", "Share of each rule's decisions that were over the limit.")
            .query(format!("{} / ({} > 0)", by_rule("over"), by_rule(".+")), "{{rule}}"),
        Panel::chart("Near the limit, by rule", "percentunit", "Share of each rule's decisions that were allowed with less than 20% of the limit left.")
            .query(format!("{} / ({} > 0)", by_rule("near"), by_rule(".+")), "{{rule}}"),
        Panel::chart("Active counters", "short", "Counters on each member. At limits.maxCounters, requests that need a new one are rejected.")
            .query("max by (pod) (quorate_rate_limiter_counters{$pods})", "{{pod}}"),
        Panel::chart(
            "Degraded decisions",
            "reqps",
            "Decisions made with a full counter table, an unreachable counter owner, or a lost count.",
        )
            .query(total("quorate_rate_limiter_capacity_rejections_total"), "capacity rejections")
            .query(total("quorate_rate_limiter_local_fallback_total"), "local fallback")
            .query(total("quorate_rate_limiter_in_doubt_total"), "count lost"),
    ];
    KindPanels {
        requests: "Rule decisions. A request that matches several rules counts once per rule.",
        errors: "Share of decisions rejected because limits.maxCounters was reached. Over limit is not an error.",
        latency: "Time to serve an HTTP or gRPC check. Checks over the Redis protocol are not timed.",
        health: vec![
            Section::new("Rate limits", limits),
            backpressure(),
            group::metadata_quorum(),
        ],
    }
}

fn backpressure() -> Section {
    let gauge = |function: &str, by: &str, name: &str| {
        format!("{function} by (protected_service{by}) (quorate_rate_limiter_{name}{{$pods}})")
    };
    let rate = |by: &str, name: &str, filter: &str| {
        format!(
            "sum by (protected_service, {by}) (rate(quorate_rate_limiter_{name}{{$pods{filter}}}[$__rate_interval]))"
        )
    };
    let admissions = |outcome: &str| {
        rate(
            "priority",
            "admissions_total",
            &format!(",outcome=~\"{outcome}\""),
        )
    };
    let waits = rate("priority, le", "queue_duration_seconds_bucket", "");
    let (priority, reason) = (
        "{{protected_service}} {{priority}}",
        "{{protected_service}} {{reason}}",
    );
    let panels = [
        Panel::chart("Concurrency limit", "short", "The adaptive limit of each service, and the requests that hold a permit.")
            .query(gauge("max", "", "concurrency_limit"), "{{protected_service}} limit")
            .query(gauge("sum", "", "in_flight_requests"), "{{protected_service}} in flight"),
        Panel::chart("Why the limit last changed", "short", "1 for the cause of the latest change. Demand raises the limit; a probe measures the unloaded latency.")
            .query(gauge("max", ", reason", "limit_reason") + " > 0", reason),
        Panel::chart("In flight, by priority", "short", "Requests that hold a permit.")
            .query(gauge("sum", ", priority", "in_flight_requests"), priority),
        Panel::chart("Queue time, by priority", "s", "The 99th percentile of the time that admitted requests waited.")
            .query(format!("histogram_quantile(0.99, {waits})"), priority),
        Panel::chart("Shed, by priority", "percentunit", "Share of the requests that were shed, or would have been in shadow mode.")
            .query(format!("{} / ({} > 0)", admissions("shed|shadow"), admissions(".+")), priority)
            .alerts(&[SHED_ALERT]),
        Panel::chart("Shed, by reason", "reqps", "Shed requests, by the reason in their response.")
            .query(rate("reason", "shed_total", ""), reason),
    ];
    Section::new(
        "Backpressure",
        panels
            .map(|panel| panel.when_empty("No protected traffic"))
            .into(),
    )
}
