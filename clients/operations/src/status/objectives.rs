//! A resource's remaining error budgets and firing alerts.

use quorate_client::TimeSeries;
use serde::Serialize;
use serde_json::Value;

use super::prometheus::{PrometheusSource, matchers};
use super::reader::Reader;

/// A list is `None` if it could not be read.
#[derive(Debug, Default)]
pub struct Objectives {
    /// The lowest first.
    pub budgets: Option<Vec<Budget>>,
    /// Those that fire.
    pub alerts: Option<Vec<Alert>>,
}

/// The error budget of one objective.
#[derive(Debug, Serialize)]
pub struct Budget {
    /// The class of requests.
    pub class: String,
    /// Such as `availability`.
    pub objective: String,
    /// 1 when unused, negative when overspent.
    pub remaining: f64,
}

/// A firing alert.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Alert {
    /// `page` or `ticket`.
    pub severity: String,
    /// Also the name of its runbook.
    pub name: String,
}

impl Objectives {
    /// Failures are recorded in `reader`.
    pub async fn read(reader: &Reader<'_>, source: &PrometheusSource, resource: &Value) -> Self {
        let matchers = matchers(resource);
        let budgets =
            format!("min by (class, objective) (quorate:budget_left:ratio{{{matchers}}})");
        let alerts = format!("max by (alertname, severity) ({})", firing(resource));
        let (budgets, alerts) = tokio::join!(
            reader.read("error budget", source.query(reader, &budgets, None)),
            reader.read("alerts", source.query(reader, &alerts, None)),
        );
        let budgets = budgets.map(|series| {
            let mut budgets = Vec::from_iter(series.iter().filter_map(|series| {
                Some(Budget {
                    class: label(series, "class").into(),
                    objective: label(series, "objective").into(),
                    remaining: series.points.last()?.1,
                })
            }));
            budgets.sort_by(|a, b| a.remaining.total_cmp(&b.remaining));
            budgets
        });
        let alerts = alerts.map(|series| {
            let mut alerts = Vec::from_iter(series.iter().map(Alert::of));
            alerts.sort();
            alerts
        });
        Self { budgets, alerts }
    }
}

impl Alert {
    /// From a series of `ALERTS`.
    pub fn of(series: &TimeSeries) -> Self {
        Self {
            severity: label(series, "severity").into(),
            name: label(series, "alertname").into(),
        }
    }
}

impl std::fmt::Display for Alert {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.name, self.severity)
    }
}

/// The selector of a resource's firing alerts.
pub fn firing(resource: &Value) -> String {
    format!("ALERTS{{alertstate=\"firing\",{}}}", matchers(resource))
}

/// Empty if the series lacks it.
pub fn label<'a>(series: &'a TimeSeries, name: &str) -> &'a str {
    series.labels.get(name).map_or("", String::as_str)
}

/// A ratio as a percentage.
pub fn percent(ratio: f64) -> String {
    // Enough to tell 99.999% from 100%, and 0.001% from nothing.
    let decimals = if (0.0..0.01).contains(&ratio) || (0.95..1.0).contains(&ratio) {
        3
    } else {
        1
    };
    let digits = format!("{:.decimals$}", ratio * 100.0);
    format!("{}%", digits.trim_end_matches('0').trim_end_matches('.'))
}
