//! The alerts and the error budget of a report's period, from Prometheus.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use jiff::Timestamp;
use quorate_client::{QueryRange, TimeSeries};
use quorate_operations::status::objectives::{Alert, firing, label};
use quorate_operations::status::prometheus::{PrometheusSource, matchers};
use quorate_operations::status::reader::Reader;
use quorate_operations::status::snapshot::Snapshot;
use serde::Serialize;
use serde_json::Value;

/// Prometheus refuses more than 11,000 points per series.
const MAX_POINTS: u64 = 2_000;
const DEFAULT_WINDOW_DAYS: i64 = 30;

/// A field is `None` if it could not be read.
#[derive(Debug, Default, Serialize)]
pub(super) struct History {
    pub alerts: Option<Vec<Interval>>,
    /// When an objective's burn rate was above 1.
    pub burns: Option<Vec<Interval>>,
    /// By class and objective.
    pub budgets: Option<BTreeMap<String, BudgetUse>>,
}

/// A time during which a series existed. A bound outside the period is `None`.
#[derive(Debug, Serialize)]
pub(super) struct Interval {
    pub name: String,
    pub start: Option<Timestamp>,
    pub end: Option<Timestamp>,
    pub peak: f64,
}

/// The ratios of one objective. They are `None` without requests.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BudgetUse {
    pub target: f64,
    /// The share of the period's requests that met the objective.
    pub achieved: Option<f64>,
    /// The period's failures, as a share of those that the SLO window allows.
    pub spent: Option<f64>,
    pub remaining_at_start: Option<f64>,
    pub remaining: Option<f64>,
}

impl History {
    pub async fn read(reader: &Reader<'_>, snapshot: &Snapshot, start: Timestamp) -> Self {
        let Some(source) = &snapshot.prometheus else {
            return Self::default();
        };
        let resource = &snapshot.resource;
        let end = snapshot.time.as_second() + 1;
        let seconds = end - start.as_second();
        let step = seconds.cast_unsigned().div_ceil(MAX_POINTS).cast_signed();
        let range = QueryRange {
            start: end - seconds / step * step,
            end,
            step,
        };
        // The first term finds what began and ended between two steps.
        let peak = |series: &str, by: &str| {
            format!("max by ({by}) (max_over_time({series}[{step}s]) or {series})")
        };
        let recorded = |name: &str| {
            peak(
                &format!("quorate:{name}{{{}}}", matchers(resource)),
                "class, objective",
            )
        };
        let alerts = peak(&firing(resource), "alertname, severity");
        let burns = format!(
            "{} / (1 - {}) > 1",
            recorded("failures:ratio5m"),
            recorded("slo_target:ratio")
        );
        let read = async |what: &str, query: &str, name: fn(&TimeSeries) -> String| {
            let series = reader
                .read(what, source.query(reader, query, Some(range)))
                .await?;
            Some(Vec::from_iter(
                series
                    .iter()
                    .flat_map(|it| intervals(&name(it), &it.points, range)),
            ))
        };
        let (alerts, burns, budgets) = tokio::join!(
            read("past alerts", &alerts, |series| Alert::of(series)
                .to_string()),
            read("burn rates", &burns, objective),
            reader.read("budget spent", budgets(reader, source, resource, seconds)),
        );
        Self {
            alerts,
            burns,
            budgets,
        }
    }
}

fn objective(series: &TimeSeries) -> String {
    format!("{} {}", label(series, "class"), label(series, "objective"))
}

fn intervals(name: &str, points: &[(i64, f64)], range: QueryRange) -> Vec<Interval> {
    let inside = |second| {
        Timestamp::from_second(second)
            .ok()
            .filter(|_| range.start < second && second <= range.end)
    };
    let runs = points.chunk_by(|a, b| b.0 - a.0 <= range.step);
    let runs = runs.map(|run| Interval {
        name: name.to_owned(),
        start: inside(run[0].0),
        end: inside(run[run.len() - 1].0 + range.step),
        peak: run.iter().map(|(_, value)| *value).fold(0.0, f64::max),
    });
    runs.collect()
}

/// The budget spent is not the drop in the remaining budget, which also changes as requests enter
/// and leave the SLO window.
async fn budgets(
    reader: &Reader<'_>,
    source: &PrometheusSource,
    resource: &Value,
    seconds: i64,
) -> anyhow::Result<BTreeMap<String, BudgetUse>> {
    let days = resource["spec"]["slo"]["windowDays"]
        .as_i64()
        .unwrap_or(DEFAULT_WINDOW_DAYS);
    let [target, failures, requests, left] = [
        "slo_target:ratio",
        "failures:rate5m",
        "requests:rate5m",
        "budget_left:ratio",
    ]
    .map(|name| format!("quorate:{name}{{{}}}", matchers(resource)));
    let failed = format!("sum_over_time({failures}[{seconds}s])");
    let queries = [
        target.clone(),
        format!("1 - {failed} / sum_over_time({requests}[{seconds}s])"),
        format!("{failed} / sum_over_time({requests}[{days}d]) / (1 - {target})"),
        format!("{left} offset {seconds}s"),
        left,
    ];
    let results = try_join_all(
        queries
            .iter()
            .map(|query| source.query(reader, query, None)),
    )
    .await?;
    let budgets = results[0].iter().map(objective).filter_map(|name| {
        let [target, achieved, spent, remaining_at_start, remaining] =
            std::array::from_fn(|index| {
                let series = results[index]
                    .iter()
                    .find(|series| objective(series) == name)?;
                Some(series.points.last()?.1)
            });
        Some((
            name,
            BudgetUse {
                target: target?,
                achieved,
                spent,
                remaining_at_start,
                remaining,
            },
        ))
    });
    Ok(budgets.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_split_a_series_and_the_edges_of_the_period_are_open() {
        let points = [(0, 1.0), (30, 2.0), (40, 7.0), (100, 1.0)];
        let found = intervals(
            "a",
            &points,
            QueryRange {
                start: 0,
                end: 100,
                step: 10,
            },
        );
        let second = |time: Option<Timestamp>| time.map(Timestamp::as_second);
        assert_eq!(
            Vec::from_iter(
                found
                    .iter()
                    .map(|it| (second(it.start), second(it.end), it.peak))
            ),
            [
                (None, Some(10), 1.0),
                (Some(30), Some(50), 7.0),
                (Some(100), None, 1.0)
            ]
        );
    }
}
