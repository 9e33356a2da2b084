//! The SLOs, alerts, dashboard and ServiceMonitor of a WebApp.

use std::collections::BTreeMap;

use serde_json::json;

use super::network::METRICS;
use super::validate::{ValidWebApp, is_served, object};
use crate::slo::{
    AlertCondition, AlertSpec, Histogram, KindPanels, Panel, RequestClass, Section, Series,
    Severity, Slo, UserQueries,
};
use crate::{Object, Observed};

/// OpenTelemetry's `http.server.request.duration`, as Prometheus names it.
const DURATION: &str = "http_server_request_duration_seconds";

pub(super) fn slo(app: &ValidWebApp) -> Slo {
    let own = app.spec.slo.clone().unwrap_or_default();
    let all = Series::of(format!("{DURATION}_count"));
    let class = RequestClass {
        name: "http",
        // The generated rule tests use the first value as their example.
        failed: all
            .clone()
            .with("http_response_status_code", &["500", "5.."]),
        all,
        // The threshold is itself a bucket bound.
        seconds: Histogram {
            series: Series::of(DURATION),
            first_bucket: own.within_ms.unsigned_abs() * 1_000_000,
        },
    };
    let queries = own.queries.map(|queries| UserQueries {
        requests: Series::query(&queries.requests),
        errors: Series::query(&queries.errors),
        slow: queries.slow.as_deref().map(Series::query),
    });
    let spec = quorate_api::Slo {
        availability: own.availability,
        latency: own.latency,
        within_ms: own.within_ms,
        classes: BTreeMap::new(),
        window_days: own.window_days,
        min_failures: own.min_failures,
    };
    let class = (app.monitoring().is_some() || queries.is_some()).then_some(class);
    // The alerts on its status fire also if it is not scraped.
    let labels = app.spec.monitoring.clone().unwrap_or_default().alert_labels;
    Slo::of_application(&app.owner, spec, class, queries, alerts(app), panels)
        .with_alert_labels(&labels)
}

fn alerts(app: &ValidWebApp) -> Vec<AlertSpec> {
    let wanted = app.min_replicas();
    if app.monitoring().is_none() || wanted == 0 {
        return Vec::new();
    }
    vec![
        AlertSpec {
            name: "QuorateUnseen",
            severity: Severity::Page,
            series: Series::of("up"),
            by: &[],
            when: AlertCondition::NoneAbove(0),
            minutes: 5,
            summary: "Prometheus scrapes none of its pods, so its other alerts cannot fire".into(),
        },
        AlertSpec {
            name: "QuorateMembersMissing",
            severity: Severity::Ticket,
            series: Series::of("up"),
            by: &[],
            when: AlertCondition::Below(wanted.into()),
            minutes: 15,
            summary: format!("fewer than {wanted} pods are up"),
        },
    ]
}

fn panels() -> KindPanels {
    let rate =
        |label| format!("sum by ({label}) (rate({DURATION}_count{{$pods}}[$__rate_interval]))");
    let panels = vec![
        Panel::chart("Pods up", "short", "Pods that Prometheus scrapes.")
            .query("sum(up{$pods})", "pods")
            .alerts(&["QuorateUnseen", "QuorateMembersMissing"]),
        Panel::chart("Requests by pod", "reqps", "How the load is spread.")
            .query(rate("pod"), "{{pod}}"),
        Panel::chart(
            "Requests by route",
            "reqps",
            "By OpenTelemetry's http.route.",
        )
        .query(rate("http_route"), "{{http_route}}"),
    ];
    KindPanels {
        requests: "Requests in OpenTelemetry's http.server.request.duration.",
        errors: "Responses with a 5xx status.",
        latency: "Request duration, as the application measures it.",
        health: vec![Section::new("Pods", panels)],
    }
}

pub(super) fn service_monitor(app: &ValidWebApp, observed: &Observed) -> Option<Object> {
    let monitoring = app
        .monitoring()
        .filter(|_| is_served(observed, "ServiceMonitor"))?;
    let mut metadata = app.meta();
    metadata
        .labels
        .get_or_insert_default()
        .extend(observed.monitor_labels.clone());
    let spec = json!({
        "selector": { "matchLabels": app.owner.selector(METRICS) },
        "endpoints": [{ "port": METRICS, "path": monitoring.path, "interval": monitoring.scrape_interval }],
    });
    Some(object("ServiceMonitor", metadata, spec))
}
