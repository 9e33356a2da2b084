//! The queries by which an analysis finds that Prometheus scrapes the old pods, but not the new ones.
//! Such a revision reports no failed request, however many there are.
//!
//! They compare within each scrape job, because a sidecar's job may succeed where the application's
//! fails. If the old pods cannot be scraped either, the revision is not the cause.

use super::series::{MetricTarget, Series};

/// The name of the metric with the query [`ScrapeCheck::failing`].
pub(crate) const SCRAPED: &str = "new-pods-scraped";

pub(super) struct ScrapeCheck {
    /// For each target of a new pod, 1 if any scrape succeeded.
    new: String,
    /// The jobs in which every scrape of some old pod succeeded.
    old_jobs: String,
}

impl ScrapeCheck {
    /// `range` follows a selector, as in `[1m]`.
    pub fn new(all: &MetricTarget, new: &MetricTarget, range: &str) -> Self {
        let up = Series::of("up");
        let new = format!("max_over_time({}{range})", up.selector(new));
        let all = format!("min_over_time({}{range})", up.selector(all));
        Self {
            old_jobs: format!("(max by (job) ({all} unless {new}) == 1)"),
            new,
        }
    }

    /// Has a result if every scrape of the new pods failed.
    pub fn failing(&self) -> String {
        let Self { new, old_jobs } = self;
        format!("{old_jobs} and on (job) (max by (job) ({new}) == 0)")
    }

    /// Has a result if no new pod is a target.
    pub fn undiscovered(&self) -> String {
        let Self { new, old_jobs } = self;
        format!("{old_jobs} unless on (job) {new}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::slo::promtool;

    #[test]
    fn the_new_pods_are_blamed_only_while_the_old_ones_are_scraped() {
        quorate_requirements::require!(PROMTOOL);
        let all = MetricTarget::of_deployment("WebApp", "n", "a");
        let check = ScrapeCheck::new(&all, &all.with_revisions("=~", &["new"]), "[30s]");
        let (up, down) = ("1x12", "0x12");
        // The samples of the old and the new pod, and whether each query has a result.
        let cases = [
            ("both are up", up, up, [false, false]),
            ("the new pod is down", up, down, [true, false]),
            ("the new pod is no target", up, "_x12", [false, true]),
            ("the new pod has started", up, "0x10 1x1", [false, false]),
            ("both are down", down, down, [false, false]),
            ("an outage has begun", "1x8 0x3", down, [false, false]),
        ];
        let tests = cases.map(|(name, old, new, expected)| {
            let series = [
                ("app", "old", old),
                ("app", "new", new),
                ("sidecar", "old", up),
                ("sidecar", "new", up),
            ];
            let series = series.map(|(job, revision, values)| {
                let labels = format!(r#"namespace="n",pod="a-{revision}",revision="{revision}""#);
                json!({ "series": format!(r#"up{{job="{job}",{labels}}}"#), "values": values })
            });
            let queries = [check.failing(), check.undiscovered()].into_iter();
            let checks = queries.zip(expected).map(|(query, has_result)| {
                let sample = has_result.then(|| json!({ "labels": r#"{job="app"}"#, "value": 1 }));
                json!({ "expr": query, "eval_time": "60s", "exp_samples": Vec::from_iter(sample) })
            });
            json!({
                "name": name, "interval": "5s", "input_series": series,
                "promql_expr_test": Vec::from_iter(checks),
            })
        });
        promtool::assert_passes("scrape-check", &tests);
    }
}
