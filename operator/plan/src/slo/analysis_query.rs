//! The PromQL queries of an Argo Rollouts AnalysisRun. They evaluate a resource's SLOs on the canary pods, over the analysis
//! window.

use serde_json::{Value, json};

use super::burn_rate::decimal;
use super::objective::Objective;
use super::scrape_check::{SCRAPED, ScrapeCheck};
use super::series::MetricTarget;
use crate::common::owner::Owner;

/// The target number of measurements per analysis, so that a clear failure ends it early.
const MEASUREMENTS: u64 = 10;

/// Delays the measurements. A run may be created before its window starts, which is rounded to whole seconds, and the last
/// measurement must come after the window ends.
const DELAY_SECONDS: u64 = 3;

/// The metric of a run that says whether there were enough requests.
const ANSWERED: &str = "answered";

/// The members to compare, and the limits of the comparison.
pub(crate) struct AnalysisQuery {
    all: MetricTarget,
    canary: MetricTarget,
    /// The control group. Without one, all members are evaluated.
    stable: Option<MetricTarget>,
    bounds: Bounds,
}

/// The window and the minimum sample sizes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub seconds: u64,
    /// The end of the window in Unix seconds, so that every measurement covers the same range.
    pub until: i64,
    /// Fewer failures are ignored.
    pub min_failures: u64,
    /// With fewer requests, the result is inconclusive.
    pub min_requests: u64,
}

impl AnalysisQuery {
    /// Compares the members of these StatefulSets that run one of `revisions` with the others.
    pub fn at<'s>(
        owner: &Owner,
        sets: impl Iterator<Item = &'s str>,
        revisions: &[&str],
        bounds: Bounds,
    ) -> Self {
        let all = MetricTarget::of(owner, sets);
        Self {
            stable: Some(all.with_revisions("!~", revisions)),
            canary: all.with_revisions("=~", revisions),
            all,
            bounds,
        }
    }

    /// Evaluates all members, because every response depends on a canary that leads.
    pub fn without_control_group(self) -> Self {
        Self {
            stable: None,
            ..self
        }
    }

    /// The metrics of an AnalysisRun: one for each objective, one for the scrapes, and one for the number of requests.
    pub fn metrics(&self, objectives: &[Objective], prometheus: &str) -> Vec<Value> {
        let request_count = self.answered(objectives);
        let interval = (self.bounds.seconds / MEASUREMENTS).clamp(5, 60);
        let per_objective = objectives.iter().map(|objective| {
            json!({
                "name": objective.name(),
                "initialDelay": format!("{}s", interval + DELAY_SECONDS),
                "interval": format!("{interval}s"),
                "count": self.bounds.seconds.div_ceil(interval),
                // Only clear failures are reported early. A canary no worse than the stable members is inconclusive.
                "successCondition": "len(result) == 0",
                "failureCondition": "len(result) > 0 && result[0] > 1",
                "provider": { "prometheus": { "address": prometheus, "query": self.excess(objective, &request_count) } },
            })
        });
        let min_requests = self.bounds.min_requests;
        let enough = json!({
            "name": ANSWERED,
            "initialDelay": format!("{}s", self.bounds.seconds + DELAY_SECONDS),
            "successCondition": format!("result[0] >= {min_requests}"),
            "failureCondition": "false",
            "provider": { "prometheus": { "address": prometheus, "query": request_count } },
        });
        // A canary without any series is only inconclusive: the scrape job may lack the label `revision`.
        let unscraped = ScrapeCheck::new(&self.all, &self.canary, &self.range()).failing();
        let scraped = json!({
            "name": SCRAPED,
            "initialDelay": format!("{}s", self.bounds.seconds + DELAY_SECONDS),
            "successCondition": "len(result) == 0",
            "provider": { "prometheus": { "address": prometheus, "query": unscraped } },
        });
        per_objective.chain([scraped, enough]).collect()
    }

    /// The miss ratio divided by the tolerated one: the objective's, or twice that of the stable members. Empty if it passes.
    fn excess(&self, objective: &Objective, request_count: &str) -> String {
        let may_fail = decimal(objective.allowed_failures.into(), 5);
        let of = |target: &MetricTarget| {
            let range = self.range();
            let requests = objective.requests.selector(target);
            let missed = objective.failed("increase", &range, target);
            (
                format!("({missed})"),
                format!("sum(increase({requests}{range}))"),
            )
        };
        let (missed, all) = of(self.stable.as_ref().map_or(&self.all, |_| &self.canary));
        let tolerable = self.stable.as_ref().map(of).map_or_else(
            || may_fail.clone(),
            |(missed, all)| {
                format!("clamp_min(2 * {missed} / ({all} > 0) or vector(0), {may_fail})")
            },
        );
        let Bounds {
            until,
            min_failures,
            min_requests,
            ..
        } = self.bounds;
        format!(
            "({missed} / {all} > {may_fail})\n/ {tolerable}\n> (time() < bool {until})\nand {missed} >= {min_failures}\nand {request_count} >= {min_requests}"
        )
    }

    /// The number of requests that the canaries served.
    fn answered(&self, objectives: &[Objective]) -> String {
        let all = objectives
            .iter()
            .filter(|objective| objective.covers_all_requests());
        let sums = all.map(|objective| {
            let requests = objective.requests.selector(&self.canary);
            format!("(sum(increase({requests}{})) or vector(0))", self.range())
        });
        format!("({})", sums.collect::<Vec<_>>().join(" + "))
    }

    fn range(&self) -> String {
        format!("[{}s] @ {}", self.bounds.seconds, self.bounds.until)
    }
}

impl Objective {
    /// The name of this objective's metric in an AnalysisRun.
    pub(crate) fn name(&self) -> String {
        let label = |label| self.labels.get(label).map_or("", String::as_str);
        format!("{}-{}", label("class"), label("objective"))
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::Slo;

    use super::*;
    use crate::slo::rules::Labels;
    use crate::slo::series::{REVISION, format_series};
    use crate::slo::{RequestClass, promtool};

    /// A one-minute window.
    const BOUNDS: Bounds = Bounds {
        seconds: 60,
        until: 60,
        min_failures: 10,
        min_requests: 200,
    };

    fn metric_target() -> MetricTarget {
        MetricTarget::of_deployment("Cache", "default", "demo")
    }

    /// A member's series with `all` requests per five seconds, of which `failed` fail.
    fn request_series(pod: &str, revision: &str, all: u32, failed: u32) -> [Value; 2] {
        [("2xx", all - failed), ("5xx", failed)].map(|(status, each)| {
            let labels = [
                ("namespace", "default"),
                ("pod", pod),
                (REVISION, revision),
                ("listener", "client"),
                ("method", "GET"),
                ("status", status),
            ];
            let labels = labels.map(|(label, value)| (label.to_owned(), value.to_owned()));
            let series = format_series("quorate_http_requests_total", &Labels::from(labels));
            json!({ "series": series, "values": format!("0+{each}x24") })
        })
    }

    #[test]
    fn the_query_fires_above_both_the_objective_and_the_stable_members() {
        quorate_requirements::require!(PROMTOOL);
        let all = metric_target();
        let analysis = AnalysisQuery {
            all: all.clone(),
            canary: all.with_revisions("=~", &["b"]),
            stable: Some(all.with_revisions("!~", &["b"])),
            bounds: BOUNDS,
        };
        let objectives =
            Objective::of(&RequestClass::http("read", &["GET"]), &Slo::default(), &all);
        let metrics = analysis.metrics(&objectives, "http://prometheus:9090/");
        let query = |at: usize| {
            let query = &metrics[at]["provider"]["prometheus"]["query"];
            query.as_str().unwrap().to_owned()
        };
        let sample = |value: u32| json!([{ "labels": "{}", "value": value }]);
        let nothing = || json!([]);
        // The objective allows 0.1%. Values are rounded to tenths, because promtool compares floats exactly.
        let cases = [
            (
                "a fifth fails",
                (100, 20),
                (100, 0),
                sample(2000),
                sample(2000),
            ),
            (
                "all members fail",
                (100, 20),
                (100, 20),
                nothing(),
                sample(5),
            ),
            ("too few requests", (10, 5), (100, 0), nothing(), nothing()),
            (
                "only stable members fail",
                (100, 0),
                (100, 20),
                nothing(),
                nothing(),
            ),
        ];
        let tests = cases.map(|(name, new, others, early, late)| {
            let series = [
                request_series("demo-1", "b", new.0, new.1),
                request_series("demo-0", "a", others.0, others.1),
            ];
            let checks = [("30s", early), ("60s", late)].map(|(at, expected)| {
                let expr = format!("round(10 * ({}))", query(0));
                json!({ "expr": expr, "eval_time": at, "exp_samples": expected })
            });
            // There are no latency series.
            let slow = json!({ "expr": query(1), "eval_time": "60s", "exp_samples": [] });
            let request_count = format!("round({}, 10)", query(3));
            let request_count =
                json!({ "expr": request_count, "eval_time": "60s", "exp_samples": sample(new.0 * 12) });
            json!({
                "name": name, "interval": "5s", "input_series": series.concat(),
                "promql_expr_test": checks.into_iter().chain([slow, request_count]).collect::<Vec<_>>(),
            })
        });
        promtool::assert_passes("analysis", &tests);
    }
}
