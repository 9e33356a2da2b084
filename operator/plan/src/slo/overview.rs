//! Grafana dashboards across all Quorate resources: the worst resources and the worst SLOs.

use super::burn_rate::{BURN_RATES, prom_duration};
use super::dashboard::{Dashboard, Panel, Section};
use super::kind_dashboard::SLO_ALERTS;
use super::objective::{BUDGET, BUDGETS_LEFT, FAILURES, REQUESTS, TARGET, ratio};
use super::status_panels::{ALL_RESOURCES, status_section};

/// Series per chart. More are unreadable.
const MAX_SERIES: u32 = 20;

/// The fleet dashboards, each with its name.
pub fn overviews(description: &str) -> [(&'static str, Dashboard); 2] {
    let of = |name, title, sections| (name, Dashboard::new(name, title, description, sections));
    [
        of("resources", "all resources", resources()),
        of("objectives", "SLOs", objectives()),
    ]
}

fn resources() -> Vec<Section> {
    let each = "{{kind}} {{namespace}}/{{name}}";
    // The availability objective counts all requests; the latency objective counts only timed ones.
    let top = |series: &str| {
        format!(
            "topk({MAX_SERIES}, sum by (kind, namespace, name) ({series}{{objective=\"availability\"}}))"
        )
    };
    let firing = |severity: &str| {
        format!(
            "count(ALERTS{{alertname=~\"Quorate.+\",alertstate=\"firing\",severity=\"{severity}\"}}) or vector(0)"
        )
    };
    let slo = vec![
        Panel::stat(
            "Resources",
            "short",
            "Resources with SLO rules and scraped members.",
        )
        .query(format!("count({BUDGETS_LEFT})"), ""),
        Panel::stat(
            "Resources over budget",
            "short",
            "Resources that have overspent an error budget.",
        )
        .query(format!("count({BUDGETS_LEFT} < 0) or vector(0)"), "")
        .bad_from(1.0, 1.0),
        Panel::stat("Firing pages", "short", "Firing alerts of severity page.")
            .query(firing("page"), "")
            .bad_from(1.0, 1.0),
        Panel::stat(
            "Firing tickets",
            "short",
            "Firing alerts of severity ticket.",
        )
        .query(firing("ticket"), "")
        .bad_from(1.0, 10.0),
        Panel::chart(
            "Error budget remaining",
            "percentunit",
            "The resources with the least budget, each by its worst objective.",
        )
        .full_scale()
        .query(format!("bottomk({MAX_SERIES}, {BUDGETS_LEFT})"), each)
        .alerts(&SLO_ALERTS),
        Panel::chart(
            "Firing alerts",
            "short",
            "Quorate's firing alerts, by severity.",
        )
        .query(firing("page"), "page")
        .query(firing("ticket"), "ticket"),
    ];
    let traffic = vec![
        Panel::chart("Request rate", "reqps", "The busiest resources.").query(top(REQUESTS), each),
        Panel::chart(
            "Error rate",
            "reqps",
            "The resources with the most server errors.",
        )
        .query(top(FAILURES), each)
        .alerts(&["QuorateRequestsFail"]),
        Panel::chart(
            "Members up",
            "short",
            "Members that Prometheus scrapes, by kind and version.",
        )
        .query(
            "count by (kind, version) (quorate_build_info)",
            "{{kind}} {{version}}",
        )
        .alerts(&["QuorateMembersMissing", "QuorateUpgradeWaits"]),
    ];
    vec![
        Section::new("SLO and error budget", slo),
        status_section(ALL_RESOURCES),
        Section::new("Requests and members", traffic),
    ]
}

fn objectives() -> Vec<Section> {
    let each = "{{kind}} {{namespace}}/{{name}} {{class}} {{objective}}";
    let remaining = Panel::chart(
        "Error budget remaining",
        "percentunit",
        "The objectives with the least budget.",
    )
    .full_scale()
    .query(format!("bottomk({MAX_SERIES}, {BUDGET})"), each)
    .alerts(&SLO_ALERTS);
    let burn_rates = BURN_RATES.map(|burn| {
        let title = format!("Burn rate ({})", prom_duration(burn.long));
        let worst = format!("topk({MAX_SERIES}, {} / (1 - {TARGET}))", ratio(burn.long));
        let threshold = format!("vector({})", f64::from(burn.tenths) / 10.0);
        Panel::chart(
            title,
            "short",
            "The fastest-burning objectives. At 1, the error budget lasts exactly the SLO window.",
        )
        .query(worst, each)
        .limit(threshold, "alert threshold")
        .alerts(&SLO_ALERTS)
    });
    vec![
        Section::new("Error budget", vec![remaining]),
        Section::new("Burn rate", burn_rates.into()),
    ]
}
