//! What Argo Rollouts asks Prometheus of a new revision: the objectives of which alerts are made, of what its members have
//! answered since its analysis began.

use serde_json::{Value, json};

use super::burn::decimal;
use super::objective::Objective;
use super::series::Whose;
use crate::common::owner::Owner;

/// So often it is looked whether it is evident already that a revision does not do.
const LOOKS: u64 = 10;

/// So many seconds later is looked: a run may be made before its time begins, which is written in whole seconds, and its last look must
/// come after the end.
const LATER: u64 = 3;

/// The metric of a run that says whether there were enough requests.
const ANSWERED: &str = "answered";

/// Whom to look at, and how.
pub(crate) struct Look {
    all: Whose,
    new: Whose,
    /// Whom they are held against; where there is nobody, all are judged.
    others: Option<Whose>,
    bounds: Bounds,
}

/// For how long, and what counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub seconds: u64,
    /// When it is over, in seconds since 1970: Prometheus counts from the same beginning whenever it is asked.
    pub until: i64,
    /// Fewer failures are none.
    pub min_failures: u64,
    /// Fewer answers tell nothing.
    pub least_answered: u64,
}

impl Look {
    /// At members of these StatefulSets with these revisions, held against the others.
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

    /// What the others answer depends on them too.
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
                // Until the end nothing is told but what is evident. Who is no worse than the others may be none of the faults.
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

    /// How many times as many miss it as may, or as twice the share that the others miss; nothing where that is no fault.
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

    /// How many requests they answered.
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
    /// What the metric of a run is called that judges it.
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

    /// Of a minute.
    const BOUNDS: Bounds = Bounds {
        seconds: 60,
        until: 60,
        min_failures: 10,
        least_answered: 200,
    };

    fn whose() -> Whose {
        Whose::of_deployment("Cache", "default", "demo")
    }

    /// Requests in five seconds by a member, of which so many fail.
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
        // A thousandth may fail; in tenths, since promtool compares to the last bit.
        let cases = [
            (
                "a fifth fails",
                (100, 20),
                (100, 0),
                sample(2000),
                sample(2000),
            ),
            (
                "it does for all",
                (100, 20),
                (100, 20),
                nothing(),
                sample(5),
            ),
            ("few ask", (10, 5), (100, 0), nothing(), nothing()),
            ("few fail", (100, 0), (100, 20), nothing(), nothing()),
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
            // Nobody showed how long it took.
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
