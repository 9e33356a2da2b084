//! The PromQL queries of an AnalysisRun. They evaluate the alerts' objectives on the canaries, over the analysis window.

use serde_json::{Value, json};

use super::burn::decimal;
use super::objective::Objective;
use super::series::Whose;
use crate::common::owner::Owner;

/// The target number of measurements per analysis, so that a clear failure ends it early.
const LOOKS: u64 = 10;

/// Delays the measurements. A run may be created before its window starts, which is rounded to whole seconds, and the last
/// measurement must come after the window ends.
const LATER: u64 = 3;

/// The metric of a run that says whether there were enough requests.
const ANSWERED: &str = "answered";

/// The members to compare, and the limits of the comparison.
pub(crate) struct Look {
    all: Whose,
    new: Whose,
    /// The control group. Without one, all members are evaluated.
    others: Option<Whose>,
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
    pub least_answered: u64,
}

impl Look {
    /// Compares the members of these StatefulSets that run one of `revisions` with the others.
    pub fn at<'s>(
        owner: &Owner,
        sets: impl Iterator<Item = &'s str>,
        revisions: &[&str],
        bounds: Bounds,
    ) -> Self {
        let all = Whose::of(owner, sets);
        Self {
            others: Some(all.at("!~", revisions)),
            new: all.at("=~", revisions),
            all,
            bounds,
        }
    }

    /// Evaluates all members, because every response depends on a canary that leads.
    pub fn while_they_lead(self) -> Self {
        Self {
            others: None,
            ..self
        }
    }

    /// The metrics of an AnalysisRun: one for each objective, and one for the number of requests.
    pub fn metrics(&self, objectives: &[Objective], prometheus: &str) -> Vec<Value> {
        let answered = self.answered(objectives);
        let interval = (self.bounds.seconds / LOOKS).clamp(5, 60);
        let of_objectives = objectives.iter().map(|objective| {
            json!({
                "name": objective.name(),
                "initialDelay": format!("{}s", interval + LATER),
                "interval": format!("{interval}s"),
                "count": self.bounds.seconds.div_ceil(interval),
                // Only clear failures are reported early. A canary no worse than the stable members is inconclusive.
                "successCondition": "len(result) == 0",
                "failureCondition": "len(result) > 0 && result[0] > 1",
                "provider": { "prometheus": { "address": prometheus, "query": self.excess(objective, &answered) } },
            })
        });
        let least = self.bounds.least_answered;
        let enough = json!({
            "name": ANSWERED,
            "initialDelay": format!("{}s", self.bounds.seconds + LATER),
            "successCondition": format!("result[0] >= {least}"),
            "failureCondition": "false",
            "provider": { "prometheus": { "address": prometheus, "query": answered } },
        });
        of_objectives.chain([enough]).collect()
    }

    /// The miss ratio divided by the tolerated one: the objective's, or twice that of the stable members. Empty if it passes.
    fn excess(&self, objective: &Objective, answered: &str) -> String {
        let may_fail = decimal(objective.may_fail.into(), 5);
        let of = |whose: &Whose| {
            let range = self.range();
            let requests = objective.requests.selector(whose);
            let missed = objective.failed("increase", &range, whose);
            (
                format!("({missed})"),
                format!("sum(increase({requests}{range}))"),
            )
        };
        let (missed, all) = of(self.others.as_ref().map_or(&self.all, |_| &self.new));
        let tolerable = self.others.as_ref().map(of).map_or_else(
            || may_fail.clone(),
            |(missed, all)| {
                format!("clamp_min(2 * {missed} / ({all} > 0) or vector(0), {may_fail})")
            },
        );
        let Bounds {
            until,
            min_failures,
            least_answered,
            ..
        } = self.bounds;
        format!(
            "({missed} / {all} > {may_fail})\n/ {tolerable}\n> (time() < bool {until})\nand {missed} >= {min_failures}\nand {answered} >= {least_answered}"
        )
    }

    /// The number of requests that the canaries served.
    fn answered(&self, objectives: &[Objective]) -> String {
        let all = objectives.iter().filter(|objective| objective.is_of_all());
        let sums = all.map(|objective| {
            let requests = objective.requests.selector(&self.new);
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
    use std::process::Command;

    use quorate_api::Slo;

    use super::*;
    use crate::slo::Class;
    use crate::slo::rules::Labels;
    use crate::slo::series::{REVISION, written};

    /// A one-minute window.
    const BOUNDS: Bounds = Bounds {
        seconds: 60,
        until: 60,
        min_failures: 10,
        least_answered: 200,
    };

    fn whose() -> Whose {
        Whose::of_deployment("Cache", "default", "demo")
    }

    /// A member's series with `all` requests per five seconds, of which `failed` fail.
    fn answers(pod: &str, revision: &str, all: u32, failed: u32) -> [Value; 2] {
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
            let series = written("quorate_http_requests_total", &Labels::from(labels));
            json!({ "series": series, "values": format!("0+{each}x24") })
        })
    }

    #[test]
    fn prometheus_finds_who_fails_more_than_may_and_more_than_the_others() {
        let all = whose();
        let look = Look {
            all: all.clone(),
            new: all.at("=~", &["b"]),
            others: Some(all.at("!~", &["b"])),
            bounds: BOUNDS,
        };
        let objectives = Objective::of(&Class::http("read", &["GET"]), &Slo::default(), &all);
        let metrics = look.metrics(&objectives, "http://prometheus:9090/");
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
                answers("demo-1", "b", new.0, new.1),
                answers("demo-0", "a", others.0, others.1),
            ];
            let asked = [("30s", early), ("60s", late)].map(|(at, expected)| {
                let expr = format!("round(10 * ({}))", query(0));
                json!({ "expr": expr, "eval_time": at, "exp_samples": expected })
            });
            // There are no latency series.
            let slow = json!({ "expr": query(1), "eval_time": "60s", "exp_samples": [] });
            let answered = format!("round({}, 10)", query(2));
            let answered =
                json!({ "expr": answered, "eval_time": "60s", "exp_samples": sample(new.0 * 12) });
            json!({
                "name": name, "interval": "5s", "input_series": series.concat(),
                "promql_expr_test": asked.into_iter().chain([slow, answered]).collect::<Vec<_>>(),
            })
        });
        let file = std::env::temp_dir().join(format!("quorate-look-{}.json", std::process::id()));
        let trials = json!({ "evaluation_interval": "5s", "tests": tests });
        std::fs::write(&file, trials.to_string()).unwrap();
        let promtool = Command::new("promtool")
            .args(["test", "rules"])
            .arg(&file)
            .output();
        std::fs::remove_file(&file).unwrap();
        let told =
            promtool.expect("`make test` fetches promtool; it is in Debian's package prometheus");
        assert!(
            told.status.success(),
            "{}",
            String::from_utf8_lossy(&told.stderr)
        );
    }
}
