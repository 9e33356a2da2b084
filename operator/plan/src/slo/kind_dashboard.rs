//! Builds the Grafana dashboard for one CRD: SLOs, then rate, errors and latency, then workload-specific health, then the pods.

use super::burn_rate::BURN_RATES;
use super::class::RequestClass;
use super::dashboard::{Dashboard, Panel, Section};
use super::objective::{BUDGET, REQUESTS, TARGET, ratio};
use super::series::{MetricTarget, format_series};
use super::status_panels::status_section;

const HOUR: u32 = 60 * 60;
pub(super) const SLO_ALERTS: [&str; 2] = ["QuorateRequestsFail", "QuorateRequestsSlow"];

/// A kind's own part of its dashboard.
#[derive(Clone, Debug, Default)]
pub struct KindPanels {
    /// What the kind counts as a request.
    pub requests: &'static str,
    /// What it counts as an error.
    pub errors: &'static str,
    /// What its latency histogram measures.
    pub latency: &'static str,
    /// Its health panels. In their queries, `$pods` stands for the label matchers that select the resource's members.
    /// A metric with two names is queried by the older one, which members of every version export.
    pub health: Vec<Section>,
}

impl KindPanels {
    /// Adds the section of a kind that has backups.
    pub(crate) fn with_backups(mut self) -> Self {
        let age = Panel::chart(
            "Age of the last backup",
            "s",
            "Time since the last verified backup began.",
        )
        .query("min(quorate_backup_age_seconds{$pods})", "age")
        .when_empty("No backup")
        .alerts(&["QuorateBackupOverdue"]);
        self.health.push(Section::new("Backups", vec![age]));
        self
    }
}

/// The dashboard for all resources of a kind. The reader picks one with the variables `namespace` and `name`.
pub(super) fn dashboard(
    description: &str,
    target: &MetricTarget,
    classes: &[RequestClass],
    own: KindPanels,
) -> Dashboard {
    let kind = target.kind();
    let chosen = target.with_dashboard_variables();
    let resource = format!("resource=\"{}\"", chosen.display_name());
    let sections = [slo(&chosen), requests(&chosen, classes, &own)]
        .into_iter()
        .chain(own.health)
        .chain([status_section(&resource)])
        .map(|section| section.substitute("$pods", &chosen.matchers()));
    let kind_series = format_series(REQUESTS, &[("kind".to_owned(), kind.to_owned())].into());
    let in_namespace = format!("{REQUESTS}{{kind=\"{kind}\",namespace=\"$namespace\"}}");
    Dashboard::new(&kind.to_lowercase(), kind, description, sections.collect())
        .with_variable("namespace", &kind_series)
        .with_variable("name", &in_namespace)
}

fn slo(whose: &MetricTarget) -> Section {
    let each = "{{class}} {{objective}}";
    let recorded = |metric: &str| format_series(metric, &whose.labels());
    let with = |metric: &str, label: &str, value: &str| {
        let mut labels = whose.labels();
        labels.insert(label.into(), value.into());
        format_series(metric, &labels)
    };
    let sli = |objective| format!("1 - max({})", with(&ratio(HOUR), "objective", objective));
    let target = |objective| format!("max({})", with(TARGET, "objective", objective));
    let burn_rate = format!("{} / (1 - {})", recorded(&ratio(HOUR)), recorded(TARGET));
    let paging_rate = f64::from(BURN_RATES[0].tenths) / 10.0;
    let firing = with("ALERTS", "alertstate", "firing");
    let panels = vec![
        Panel::stat("Error budget remaining", "percentunit", "Of the worst objective, over spec.slo.windowDays.")
            .query(format!("min({})", recorded(BUDGET)), "")
            .bad_below(0.25, 0.0),
        Panel::stat("Availability (1h)", "percentunit", "Share of requests without a server error, in the worst request class.")
            .query(sli("availability"), ""),
        Panel::stat("Availability target", "percentunit", "spec.slo.availability, of the strictest request class.")
            .query(target("availability"), ""),
        Panel::stat("Within latency limit (1h)", "percentunit", "Share of requests served within spec.slo.withinMs, in the worst request class.")
            .query(sli("latency"), ""),
        Panel::stat("Latency target", "percentunit", "spec.slo.latency, of the strictest request class.")
            .query(target("latency"), ""),
        Panel::stat("Firing alerts", "short", "Alerts that are firing for this resource.")
            .query(format!("count({firing}) or vector(0)"), "")
            .bad_from(1.0, 1.0),
        Panel::chart("Error budget remaining", "percentunit", "Per objective. Negative when the budget is overspent.")
            .full_scale()
            .query(recorded(BUDGET), each)
            .alerts(&SLO_ALERTS),
        Panel::chart("Burn rate (1h)", "short", "At 1, the error budget lasts exactly the SLO window. The fastest alert pages at the threshold.")
            .query(burn_rate, each)
            .limit(format!("vector({paging_rate})"), "paging threshold")
            .alerts(&SLO_ALERTS),
    ];
    Section::new("SLO and error budget", panels)
}

fn requests(target: &MetricTarget, classes: &[RequestClass], own: &KindPanels) -> Section {
    let mut rate = Panel::chart("Request rate", "reqps", own.requests);
    let mut errors = Panel::chart("Error ratio", "percentunit", own.errors);
    let mut latency = Panel::chart("Latency", "s", own.latency);
    for class in classes {
        let per_second = |selector: String| format!("rate({selector}[$__rate_interval])");
        let all = format!("sum({})", per_second(class.all.selector(target)));
        let failed = format!("sum({})", per_second(class.failed.selector(target)));
        let buckets = per_second(class.seconds.series.part("bucket").selector(target));
        // An error counter has no series before its first error.
        errors = errors.query(format!("({failed} or vector(0)) / ({all} > 0)"), class.name);
        rate = rate.query(all, class.name);
        for (name, quantile) in [("p50", 0.5), ("p99", 0.99)] {
            let query = format!("histogram_quantile({quantile}, sum by (le) ({buckets}))");
            latency = latency.query(query, format!("{} {name}", class.name));
        }
    }
    let panels = vec![
        rate,
        errors.alerts(&["QuorateRequestsFail"]),
        latency.alerts(&["QuorateRequestsSlow"]),
    ];
    Section::new("Requests", panels)
}

pub(super) fn members() -> Section {
    let panels = vec![
        Panel::chart(
            "Members up",
            "short",
            "Members that Prometheus scrapes, by version.",
        )
        .query(
            "count by (version) (quorate_build_info{$pods})",
            "{{version}}",
        )
        .alerts(&[
            "QuorateUnseen",
            "QuorateMembersMissing",
            "QuorateUpgradeWaits",
        ]),
        Panel::chart(
            "Refusals",
            "reqps",
            "Refused requests and connections. The class `server` means that a member was unable to serve them.",
        )
        .query(
            "sum by (class, cause) (rate(quorate_refusals_total{$pods}[$__rate_interval])) > 0",
            "{{class}}: {{cause}}",
        )
        .when_empty("No refusals")
        .alerts(&["QuorateRequestsRefused", "QuorateClientsRefused"]),
        Panel::chart(
            "Resident memory",
            "bytes",
            "Resident set size of each member.",
        )
        .query(
            "max by (pod) (process_resident_memory_bytes{$pods})",
            "{{pod}}",
        ),
        Panel::chart(
            "Time to certificate expiry",
            "s",
            "Remaining validity of each member's TLS certificate.",
        )
        .query(
            "min by (pod) (quorate_certificate_remaining_seconds{$pods})",
            "{{pod}}",
        )
        .when_empty("TLS is off")
        .alerts(&["QuorateCertificateEnds"]),
    ];
    Section::new("Members", panels)
}
