//! Generates promtool unit tests for the operator's Prometheus rules. Expected alerts are computed from the simulated requests,
//! independently of the rules.

use quorate_api as api;
use serde::Serialize;

use super::alert_spec::{AlertCondition, AlertSpec, PREDICTION_SECONDS};
use super::burn_rate::{BURN_RATES, BurnRate, SHORTEST_WINDOW, burn_rates, decimal, prom_duration};
use super::objective::{BUDGET, Failures, Objective, ratio};
use super::rules::{Alert, Labels, Severity};
use super::series::{MetricTarget, Series, format_series};
use super::status_alert::{STATUS_ALERTS, Scope};
use super::status_series::AVAILABILITY;

/// The evaluation interval in minutes. Every check is at a multiple of it.
const STEP: u32 = 5;

/// A file of tests, as `promtool test rules` reads it.
#[derive(Clone, Debug, Serialize)]
pub struct RuleTestFile {
    rule_files: Vec<String>,
    evaluation_interval: String,
    tests: Vec<RuleTest>,
}

#[derive(Clone, Debug, Serialize)]
struct RuleTest {
    name: String,
    interval: String,
    input_series: Vec<Input>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    alert_rule_test: Vec<AlertTest>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    promql_expr_test: Vec<ExprTest>,
}

#[derive(Clone, Debug, Serialize)]
struct Input {
    series: String,
    values: String,
}

#[derive(Clone, Debug, Serialize)]
struct AlertTest {
    eval_time: String,
    alertname: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exp_alerts: Vec<Expected>,
}

#[derive(Clone, Debug, Serialize)]
struct Expected {
    exp_labels: Labels,
    exp_annotations: Labels,
}

#[derive(Clone, Debug, Serialize)]
struct ExprTest {
    expr: String,
    eval_time: String,
    exp_samples: [Sample; 1],
}

#[derive(Clone, Debug, Serialize)]
struct Sample {
    labels: String,
    value: i64,
}

/// The simulated traffic of one phase.
#[derive(Clone, Copy, Debug)]
enum Traffic {
    /// No requests.
    None,
    /// One request a minute, and it fails.
    Failing,
    /// Heavy traffic at this burn rate, in thousandths.
    Burning(u32),
}

/// Requests and failures of a minute.
type Minute = (u64, u64);

/// Tests that every alert fires when it should, and only then.
pub(super) fn rule_tests(
    rules: &str,
    target: &MetricTarget,
    scope: Scope,
    slo: &api::Slo,
    objectives: &[Objective],
    specs: &[AlertSpec],
) -> RuleTestFile {
    // A target without clients has no objectives.
    let (objective_tests, speeds) = match objectives {
        [] => (Vec::new(), Vec::new()),
        _ => (phases(slo.min_failures), vec![0, 250]),
    };
    let objective_tests = objective_tests.into_iter().map(|(name, phases)| RuleTest {
        name,
        interval: prom_duration(60),
        input_series: inputs(&phases, objectives, target),
        alert_rule_test: checks(&phases, objectives, slo, target),
        promql_expr_test: Vec::new(),
    });
    let budget_tests = speeds.into_iter();
    let budget_tests = budget_tests.map(|speed| of_budget(speed, objectives, target));
    let alert_tests = specs.iter().map(|spec| of_alert(spec, target));
    RuleTestFile {
        rule_files: vec![rules.to_owned()],
        evaluation_interval: prom_duration(STEP * 60),
        tests: objective_tests
            .chain(budget_tests)
            .chain(alert_tests)
            .chain([of_status(scope, target, objectives)])
            .collect(),
    }
}

/// The scenarios: each burn rate just missed, exceeded and recovered; two outages; low traffic.
fn phases(min_failures: i64) -> Vec<(String, Vec<(u32, Traffic)>)> {
    let healthy = Traffic::Burning(0);
    let speeds = BURN_RATES.map(|burn| {
        let (below, above) = (burn.tenths * 99, burn.tenths * 105);
        let name = format!(
            "burn rate {}, then {}",
            decimal(below.into(), 3),
            decimal(above.into(), 3)
        );
        let phases = vec![
            (15, Traffic::Burning(below)),
            (15, Traffic::Burning(above)),
            (75, healthy),
        ];
        (name, phases)
    });
    let outage = Traffic::Burning(20_000);
    let outages = vec![
        (15 * 60, healthy),
        (55, outage),
        (5, healthy),
        (80, outage),
        (5, healthy),
        (30, healthy),
    ];
    let min_failures = u32::try_from(min_failures).unwrap_or(u32::MAX);
    let few = vec![
        ((STEP - min_failures % STEP) % STEP, Traffic::None),
        (min_failures.saturating_sub(1), Traffic::Failing),
        (1, Traffic::None),
        (1, Traffic::Failing),
        (STEP - 1, Traffic::None),
    ];
    let others = [
        ("two outages after hours without errors".to_owned(), outages),
        ("low traffic, and every request fails".to_owned(), few),
    ];
    speeds.into_iter().chain(others).collect()
}

impl Traffic {
    fn minute(self, allowed_failures: u32) -> Minute {
        match self {
            Self::None => (0, 0),
            Self::Failing => (1, 1),
            Self::Burning(speed) => {
                let all = 1_000_000;
                let failed = u64::from(allowed_failures) * u64::from(speed) / 100;
                (all, failed.min(all))
            }
        }
    }
}

fn inputs(
    phases: &[(u32, Traffic)],
    objectives: &[Objective],
    target: &MetricTarget,
) -> Vec<Input> {
    let of_objective = |objective: &Objective| {
        let counted = |series: &Series, count: &dyn Fn(Minute) -> u64| {
            let mut track = SeriesValues::from(0);
            for (minutes, traffic) in phases {
                let step = count(traffic.minute(objective.allowed_failures));
                track = track.changes(i64::try_from(step).unwrap_or(i64::MAX), *minutes);
            }
            track.of(series.example(target, &[]).0)
        };
        let requests = &objective.requests;
        match &objective.failures {
            Failures::Counted(failed) => {
                let is_part = failed.is_part_of(requests);
                let others = |(all, failed)| if is_part { all - failed } else { all };
                let mut minutes = phases
                    .iter()
                    .map(|(_, traffic)| traffic.minute(objective.allowed_failures));
                // A counter has no series before its first increment.
                let has_failures = minutes.any(|(_, failed)| failed > 0);
                let failed = has_failures.then(|| counted(failed, &|(_, failed)| failed));
                [Some(counted(requests, &others)), failed]
            }
            Failures::AllBut(others) => [
                Some(counted(requests, &|(all, _)| all)),
                Some(counted(others, &|(all, failed)| all - failed)),
            ],
        }
    };
    let inputs = objectives.iter().flat_map(of_objective);
    // An application's objectives share one request counter, whose first input excludes the errors.
    let mut seen = std::collections::BTreeSet::new();
    let is_new = |input: &Input| seen.insert(input.series.clone());
    inputs.flatten().filter(is_new).collect()
}

/// Tests the remaining budget at a constant burn rate, in thousandths.
fn of_budget(speed: u32, objectives: &[Objective], target: &MetricTarget) -> RuleTest {
    let phases = [(4 * STEP, Traffic::Burning(speed))];
    // Rounded to integers, because promtool compares floats exactly.
    let checks = objectives.iter().flat_map(|objective| {
        let failing = i64::from(objective.allowed_failures) * i64::from(speed);
        [
            (objective.recorded(BUDGET), 1000, 1000 - i64::from(speed)),
            (
                objective.recorded(&ratio(SHORTEST_WINDOW)),
                100_000_000,
                failing,
            ),
        ]
        .map(|(series, times, value)| ExprTest {
            expr: format!("round({times} * {series})"),
            eval_time: prom_duration(4 * STEP * 60),
            exp_samples: [Sample {
                labels: format_series("", &objective.labels),
                value,
            }],
        })
    });
    RuleTest {
        name: format!(
            "remaining error budget at burn rate {}",
            decimal(speed.into(), 3)
        ),
        interval: prom_duration(60),
        alert_rule_test: Vec::new(),
        input_series: inputs(&phases, objectives, target),
        promql_expr_test: checks.collect(),
    }
}

/// The expected alerts at the end of each phase that falls on an evaluation.
fn checks(
    phases: &[(u32, Traffic)],
    objectives: &[Objective],
    slo: &api::Slo,
    target: &MetricTarget,
) -> Vec<AlertTest> {
    let mut names: Vec<_> = objectives.iter().map(|objective| objective.alert).collect();
    names.sort_unstable();
    names.dedup();
    let mut checks = Vec::new();
    for (at, _) in phases.iter().enumerate() {
        let past = phases.get(..=at).unwrap_or_default();
        let end: u32 = past.iter().map(|(minutes, _)| minutes).sum();
        if end == 0 || !end.is_multiple_of(STEP) {
            continue;
        }
        for name in &names {
            let named = objectives
                .iter()
                .filter(|objective| objective.alert == *name);
            let firing = named.flat_map(|objective| {
                let past = minutes(past, objective.allowed_failures);
                let severities = [Severity::Page, Severity::Ticket].into_iter();
                let firing = severities.filter(move |severity| {
                    let mut rates = burn_rates(*severity).into_iter();
                    rates.any(|burn| should_fire(burn, objective.allowed_failures, slo, &past))
                });
                firing.map(move |severity| {
                    Expected::of(objective.alert(severity, slo, target), &objective.labels)
                })
            });
            checks.push(AlertTest {
                eval_time: prom_duration(end * 60),
                alertname: name,
                exp_alerts: firing.collect(),
            });
        }
    }
    checks
}

fn minutes(phases: &[(u32, Traffic)], allowed_failures: u32) -> Vec<Minute> {
    let phases = phases.iter();
    phases
        .flat_map(|(minutes, traffic)| vec![traffic.minute(allowed_failures); *minutes as usize])
        .collect()
}

fn should_fire(burn: BurnRate, allowed_failures: u32, slo: &api::Slo, past: &[Minute]) -> bool {
    let within = |seconds: u32| {
        let from = past.len().saturating_sub(seconds as usize / 60);
        let minutes = past.iter().skip(from);
        minutes.fold((0, 0), |(all, failed), minute| {
            (all + minute.0, failed + minute.1)
        })
    };
    let is_fast = |seconds| {
        let (all, failed) = within(seconds);
        failed * 1_000_000 > all * u64::from(burn.tenths * allowed_failures)
    };
    let enough = within(burn.long).1 >= slo.min_failures.unsigned_abs();
    is_fast(burn.long) && is_fast(burn.short) && enough
}

/// Tests a threshold alert: just healthy, just unhealthy, then healthy again.
fn of_alert(spec: &AlertSpec, target: &MetricTarget) -> RuleTest {
    let lasting = spec.minutes.next_multiple_of(STEP) + 3 * STEP;
    let times = [2 * STEP, lasting, 2 * STEP];
    let track = match spec.when {
        AlertCondition::Absent => SeriesValues::from(1)
            .stays(1, times[0])
            .absent(times[1])
            .stays(1, times[2]),
        AlertCondition::NoneAbove(threshold) => SeriesValues::from(threshold + 1)
            .stays(threshold + 1, times[0])
            .stays(threshold, STEP)
            .absent(times[1] - STEP)
            .stays(threshold + 1, times[2]),
        AlertCondition::Below(min_failures) => SeriesValues::from(min_failures)
            .through([min_failures, min_failures - 1, min_failures], times),
        AlertCondition::Above(threshold) => {
            SeriesValues::from(threshold).through([threshold, threshold + 1, threshold], times)
        }
        AlertCondition::MultipleValues(_) => SeriesValues::never()
            .absent(times[0])
            .stays(1, times[1])
            .absent(times[2]),
        AlertCondition::BelowQuarterOfPeak => {
            SeriesValues::from(1000).through([250, 249, 1000], times)
        }
        AlertCondition::Increases => SeriesValues::from(0)
            .changes(0, times[0])
            .changes(1, times[1])
            .changes(0, times[2]),
        AlertCondition::WillBeBelow(min_failures) => {
            let enough = min_failures + i64::from(PREDICTION_SECONDS / 60 + 2 * times[0]);
            SeriesValues::from(enough)
                .changes(-1, times[0])
                .changes(-1000, times[1])
                // Large enough to outweigh the earlier hours in the prediction.
                .stays(enough + 1_000_000_000, times[2])
        }
    };
    let (series, labels) = spec.series.example(target, spec.by);
    let input_series = match spec.when {
        // One series has a second label value for a while.
        AlertCondition::MultipleValues(label) => {
            let with = |value| {
                spec.series
                    .clone()
                    .with(label, &[value])
                    .example(target, &[])
                    .0
            };
            let always = SeriesValues::from(1).stays(1, times.iter().sum());
            vec![always.of(with("1")), track.of(with("2"))]
        }
        _ => vec![track.of(series)],
    };
    let alert = spec.alert(target);
    let own = spec.by.iter();
    let own = own.filter_map(|label| labels.get_key_value(*label));
    let own: Labels = own
        .map(|(label, value)| (label.clone(), value.clone()))
        .collect();
    let mut at = 0;
    let checks = times.into_iter().zip([false, true, false]);
    let checks = checks.map(|(minutes, should_fire)| {
        at += minutes;
        let firing = should_fire.then(|| Expected::of(alert.clone(), &own));
        AlertTest {
            eval_time: prom_duration(at * 60),
            alertname: spec.name,
            exp_alerts: Vec::from_iter(firing),
        }
    });
    RuleTest {
        name: spec.name.to_owned(),
        interval: prom_duration(60),
        input_series,
        alert_rule_test: checks.collect(),
        promql_expr_test: Vec::new(),
    }
}

/// Tests the alerts on the operator's series, and that an outage without requests spends the budget.
fn of_status(scope: Scope, target: &MetricTarget, objectives: &[Objective]) -> RuleTest {
    const MINUTES: u32 = 4 * STEP;
    let resource = match scope {
        Scope::Resource => target.display_name(),
        Scope::Operator => "Example default/demo".to_owned(),
    };
    let input = |metric: &str, labels: &str, values: String| {
        let (series, _) = Series::of(metric).example(target, &[]);
        let series = series.trim_end_matches('}');
        Input {
            series: format!("{series},resource=\"{resource}\",reason=\"Cause\"{labels}}}"),
            values,
        }
    };
    let serving = format!("_x{} 1x{STEP}", MINUTES + 1);
    let mut input_series = vec![input(AVAILABILITY, ",state=\"Serving\"", serving)];
    let mut alert_rule_test = Vec::new();
    for spec in &STATUS_ALERTS {
        input_series.push(input(
            spec.metric,
            spec.labels,
            format!("1x{MINUTES} stale"),
        ));
        let own = Labels::from([("resource".to_owned(), resource.clone())]);
        let mut firing = Expected::of(spec.alert(scope, target), &own);
        let summary = spec.summary(&resource, " (Cause)");
        firing.exp_annotations.insert("summary".into(), summary);
        for minutes in (0..=MINUTES + STEP).step_by(STEP as usize) {
            let should_fire = minutes * 60 >= spec.seconds && minutes <= MINUTES;
            alert_rule_test.push(AlertTest {
                eval_time: prom_duration(minutes * 60),
                alertname: spec.name,
                exp_alerts: Vec::from_iter(should_fire.then(|| firing.clone())),
            });
        }
    }
    let availability = objectives.iter().filter(|it| it.is_availability());
    let spent = availability.map(|objective| ExprTest {
        expr: format!(
            "round((1 - {}) * {})",
            objective.recorded(BUDGET),
            objective.allowed_failures
        ),
        eval_time: prom_duration(MINUTES * 60),
        // It has been down all the time, which counts as 100,000 of 100,000 requests.
        exp_samples: [Sample {
            labels: format_series("", &objective.labels),
            value: 100_000,
        }],
    });
    RuleTest {
        name: "the operator reports an outage and every other problem".to_owned(),
        interval: prom_duration(60),
        input_series,
        alert_rule_test,
        promql_expr_test: spent.collect(),
    }
}

impl Expected {
    /// This alert, of a series with these labels.
    fn of(alert: Alert, series: &Labels) -> Self {
        let mut labels = series.clone();
        labels.extend(alert.labels);
        let mut annotations = alert.annotations;
        for text in annotations.values_mut() {
            for (label, value) in &labels {
                *text = text.replace(&format!("{{{{ $labels.{label} }}}}"), value);
            }
        }
        Self {
            exp_labels: labels,
            exp_annotations: annotations,
        }
    }
}

/// The values of a series, one a minute.
struct SeriesValues {
    values: Vec<String>,
    last: i64,
}

impl SeriesValues {
    fn from(first: i64) -> Self {
        Self {
            values: vec![first.to_string()],
            last: first,
        }
    }

    fn never() -> Self {
        Self {
            values: vec!["_".to_owned()],
            last: 0,
        }
    }

    /// Changes by `step` per minute.
    fn changes(mut self, step: i64, minutes: u32) -> Self {
        if let Some(more) = minutes.checked_sub(1) {
            let first = self.last + step;
            self.values.push(format!("{first}{step:+}x{more}"));
            self.last = first + step * i64::from(more);
        }
        self
    }

    /// Holds a value.
    fn stays(mut self, value: i64, minutes: u32) -> Self {
        self.last = value;
        self.changes(0, minutes)
    }

    /// Holds each value in turn.
    fn through(self, values: [i64; 3], minutes: [u32; 3]) -> Self {
        let values = values.into_iter().zip(minutes);
        values.fold(self, |track, (value, minutes)| track.stays(value, minutes))
    }

    /// Has no samples.
    fn absent(mut self, minutes: u32) -> Self {
        self.values.push(format!("_x{minutes}"));
        self
    }

    fn of(self, series: String) -> Input {
        Input {
            series,
            values: self.values.join(" "),
        }
    }
}
