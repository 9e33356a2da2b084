//! Generates promtool unit tests for the rules. Expected alerts are computed from the simulated requests, independently of
//! the rules.

use quorate_api as api;
use serde::Serialize;

use super::alarm::{AHEAD, Alarm, When};
use super::burn::{BURNS, Burn, SHORTEST, decimal, span};
use super::objective::{BUDGET, Failures, Objective, ratio};
use super::rules::{Alert, Labels};
use super::series::{Series, Whose, written};

/// The evaluation interval in minutes. Every check is at a multiple of it.
const STEP: u32 = 5;

/// A file of tests, as `promtool test rules` reads it.
#[derive(Clone, Debug, Serialize)]
pub struct Trials {
    rule_files: Vec<String>,
    evaluation_interval: String,
    tests: Vec<Trial>,
}

#[derive(Clone, Debug, Serialize)]
struct Trial {
    name: String,
    interval: String,
    input_series: Vec<Input>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    alert_rule_test: Vec<Check>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    promql_expr_test: Vec<Asked>,
}

#[derive(Clone, Debug, Serialize)]
struct Input {
    series: String,
    values: String,
}

#[derive(Clone, Debug, Serialize)]
struct Check {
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
struct Asked {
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
pub(super) fn trials(
    rules: &str,
    whose: &Whose,
    slo: &api::Slo,
    objectives: &[Objective],
    alarms: &[Alarm],
) -> Trials {
    // A target without clients has no objectives.
    let (of_objectives, speeds) = match objectives {
        [] => (Vec::new(), Vec::new()),
        _ => (phases(slo.min_failures), vec![0, 250]),
    };
    let of_objectives = of_objectives.into_iter().map(|(name, phases)| Trial {
        name,
        interval: span(60),
        input_series: inputs(&phases, objectives, whose),
        alert_rule_test: checks(&phases, objectives, slo, whose),
        promql_expr_test: Vec::new(),
    });
    let of_budgets = speeds.into_iter();
    let of_budgets = of_budgets.map(|speed| of_budget(speed, objectives, whose));
    let of_alarms = alarms.iter().map(|alarm| of_alarm(alarm, whose));
    Trials {
        rule_files: vec![rules.to_owned()],
        evaluation_interval: span(STEP * 60),
        tests: of_objectives.chain(of_budgets).chain(of_alarms).collect(),
    }
}

/// The scenarios: each burn rate just missed, exceeded and recovered; two outages; low traffic.
fn phases(least: i64) -> Vec<(String, Vec<(u32, Traffic)>)> {
    let healthy = Traffic::Burning(0);
    let speeds = BURNS.map(|burn| {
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
    let least = u32::try_from(least).unwrap_or(u32::MAX);
    let few = vec![
        ((STEP - least % STEP) % STEP, Traffic::None),
        (least.saturating_sub(1), Traffic::Failing),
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
    fn minute(self, may_fail: u32) -> Minute {
        match self {
            Self::None => (0, 0),
            Self::Failing => (1, 1),
            Self::Burning(speed) => {
                let all = 1_000_000;
                let failed = u64::from(may_fail) * u64::from(speed) / 100;
                (all, failed.min(all))
            }
        }
    }
}

fn inputs(phases: &[(u32, Traffic)], objectives: &[Objective], whose: &Whose) -> Vec<Input> {
    let of_objective = |objective: &Objective| {
        let counted = |series: &Series, count: &dyn Fn(Minute) -> u64| {
            let mut track = Track::from(0);
            for (minutes, traffic) in phases {
                let step = count(traffic.minute(objective.may_fail));
                track = track.changes(i64::try_from(step).unwrap_or(i64::MAX), *minutes);
            }
            track.of(series.example(whose, &[]).0)
        };
        let requests = &objective.requests;
        match &objective.failures {
            Failures::These(failed) => {
                let is_part = failed.is_part_of(requests);
                let others = |(all, failed)| if is_part { all - failed } else { all };
                let mut minutes = phases
                    .iter()
                    .map(|(_, traffic)| traffic.minute(objective.may_fail));
                // A counter has no series before its first increment.
                let is_there = minutes.any(|(_, failed)| failed > 0);
                let failed = is_there.then(|| counted(failed, &|(_, failed)| failed));
                [Some(counted(requests, &others)), failed]
            }
            Failures::AllBut(others) => [
                Some(counted(requests, &|(all, _)| all)),
                Some(counted(others, &|(all, failed)| all - failed)),
            ],
        }
    };
    let inputs = objectives.iter().flat_map(of_objective);
    inputs.flatten().collect()
}

/// Tests the remaining budget at a constant burn rate, in thousandths.
fn of_budget(speed: u32, objectives: &[Objective], whose: &Whose) -> Trial {
    let phases = [(4 * STEP, Traffic::Burning(speed))];
    // Rounded to integers, because promtool compares floats exactly.
    let asked = objectives.iter().flat_map(|objective| {
        let failing = i64::from(objective.may_fail) * i64::from(speed);
        [
            (objective.own(BUDGET), 1000, 1000 - i64::from(speed)),
            (objective.own(&ratio(SHORTEST)), 100_000_000, failing),
        ]
        .map(|(series, times, value)| Asked {
            expr: format!("round({times} * {series})"),
            eval_time: span(4 * STEP * 60),
            exp_samples: [Sample {
                labels: written("", &objective.labels),
                value,
            }],
        })
    });
    Trial {
        name: format!(
            "remaining error budget at burn rate {}",
            decimal(speed.into(), 3)
        ),
        interval: span(60),
        alert_rule_test: Vec::new(),
        input_series: inputs(&phases, objectives, whose),
        promql_expr_test: asked.collect(),
    }
}

/// The expected alerts at the end of each phase that falls on an evaluation.
fn checks(
    phases: &[(u32, Traffic)],
    objectives: &[Objective],
    slo: &api::Slo,
    whose: &Whose,
) -> Vec<Check> {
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
            let told = named.flat_map(|objective| {
                let past = minutes(past, objective.may_fail);
                let alerts = objective.alerts(slo, whose).into_iter();
                let told =
                    alerts.filter(move |(burn, _)| is_told(*burn, objective.may_fail, slo, &past));
                told.map(|(_, alert)| Expected::of(alert, &objective.labels))
            });
            checks.push(Check {
                eval_time: span(end * 60),
                alertname: name,
                exp_alerts: told.collect(),
            });
        }
    }
    checks
}

fn minutes(phases: &[(u32, Traffic)], may_fail: u32) -> Vec<Minute> {
    let phases = phases.iter();
    phases
        .flat_map(|(minutes, traffic)| vec![traffic.minute(may_fail); *minutes as usize])
        .collect()
}

fn is_told(burn: Burn, may_fail: u32, slo: &api::Slo, past: &[Minute]) -> bool {
    let within = |seconds: u32| {
        let from = past.len().saturating_sub(seconds as usize / 60);
        let minutes = past.iter().skip(from);
        minutes.fold((0, 0), |(all, failed), minute| {
            (all + minute.0, failed + minute.1)
        })
    };
    let is_fast = |seconds| {
        let (all, failed) = within(seconds);
        failed * 1_000_000 > all * u64::from(burn.tenths * may_fail)
    };
    let enough = within(burn.long).1 >= slo.min_failures.unsigned_abs();
    is_fast(burn.long) && is_fast(burn.short) && enough
}

/// Tests a threshold alert: just healthy, just unhealthy, then healthy again.
fn of_alarm(alarm: &Alarm, whose: &Whose) -> Trial {
    let lasting = alarm.minutes.next_multiple_of(STEP) + 3 * STEP;
    let times = [2 * STEP, lasting, 2 * STEP];
    let track = match alarm.when {
        When::Absent => Track::from(1)
            .stays(1, times[0])
            .goes(times[1])
            .stays(1, times[2]),
        When::NoneAbove(most) => Track::from(most + 1)
            .stays(most + 1, times[0])
            .stays(most, STEP)
            .goes(times[1] - STEP)
            .stays(most + 1, times[2]),
        When::Below(least) => Track::from(least).through([least, least - 1, least], times),
        When::Above(most) => Track::from(most).through([most, most + 1, most], times),
        When::Various(_) => Track::never()
            .goes(times[0])
            .stays(1, times[1])
            .goes(times[2]),
        When::Dwindled => Track::from(1000).through([250, 249, 1000], times),
        When::Counts => Track::from(0)
            .changes(0, times[0])
            .changes(1, times[1])
            .changes(0, times[2]),
        When::WillBeBelow(least) => {
            let enough = least + i64::from(AHEAD / 60 + 2 * times[0]);
            Track::from(enough)
                .changes(-1, times[0])
                .changes(-1000, times[1])
                // Large enough to outweigh the earlier hours in the prediction.
                .stays(enough + 1_000_000_000, times[2])
        }
    };
    let (series, labels) = alarm.series.example(whose, alarm.by);
    let input_series = match alarm.when {
        // One series has a second label value for a while.
        When::Various(label) => {
            let with = |value| {
                alarm
                    .series
                    .clone()
                    .with(label, &[value])
                    .example(whose, &[])
                    .0
            };
            let always = Track::from(1).stays(1, times.iter().sum());
            vec![always.of(with("1")), track.of(with("2"))]
        }
        _ => vec![track.of(series)],
    };
    let alert = alarm.alert(whose);
    let own = alarm.by.iter();
    let own = own.filter_map(|label| labels.get_key_value(*label));
    let own: Labels = own
        .map(|(label, value)| (label.clone(), value.clone()))
        .collect();
    let mut at = 0;
    let checks = times.into_iter().zip([false, true, false]);
    let checks = checks.map(|(minutes, is_told)| {
        at += minutes;
        let told = is_told.then(|| Expected::of(alert.clone(), &own));
        Check {
            eval_time: span(at * 60),
            alertname: alarm.name,
            exp_alerts: Vec::from_iter(told),
        }
    });
    Trial {
        name: alarm.name.to_owned(),
        interval: span(60),
        input_series,
        alert_rule_test: checks.collect(),
        promql_expr_test: Vec::new(),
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
struct Track {
    values: Vec<String>,
    last: i64,
}

impl Track {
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
    fn goes(mut self, minutes: u32) -> Self {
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
