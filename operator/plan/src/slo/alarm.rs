//! Alarms: what people are told of beside objectives.

use super::burn::span;
use super::rules::{Alert, Severity, annotations};
use super::series::{Series, Whose};

const DAY: u32 = 24 * 60 * 60;

/// So far ahead it is looked whether something will fall short.
pub(super) const AHEAD: u32 = 4 * DAY;

/// What members show that people should know.
#[derive(Clone, Debug)]
pub struct Alarm {
    /// What it is called, as its runbook: `docs/runbooks/NAME.md`.
    pub name: &'static str,
    /// How loudly it is said.
    pub severity: Severity,
    /// What is looked at.
    pub series: Series,
    /// By these labels each is looked at for itself; the sum, if there are none.
    pub by: &'static [&'static str],
    /// What is wrong with it.
    pub when: When,
    /// For how many minutes it must have been so.
    pub minutes: u32,
    /// In words, which may hold `{{ $labels.LABEL }}`.
    pub summary: String,
}

/// What is wrong with a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// It is not there.
    Absent,
    /// None of it is above, or it is not there.
    NoneAbove(i64),
    /// It is below.
    Below(i64),
    /// It is above.
    Above(i64),
    /// It will be below in four days if it goes on as in the last hours.
    WillBeBelow(i64),
    /// Less than a quarter is left of what there was within two weeks.
    Dwindled,
    /// It counts.
    Counts,
    /// It has several values of this label.
    Various(&'static str),
}

impl Alarm {
    /// What every kind has whose pools have so many members together.
    pub(super) fn of_all(members: i32, has_certificates: bool) -> Vec<Self> {
        let there = || Series::of("quorate_build_info");
        let mut alarms = vec![
            Self {
                name: "QuorateUnseen",
                severity: Severity::Page,
                series: there(),
                by: &[],
                when: When::Absent,
                minutes: 5,
                summary: "Prometheus scrapes none of its members, so its other alerts cannot fire"
                    .into(),
            },
            Self {
                name: "QuorateMembersMissing",
                severity: Severity::Ticket,
                series: there(),
                by: &[],
                when: When::Below(members.into()),
                minutes: 15,
                summary: format!("fewer than {members} members are up"),
            },
            Self {
                name: "QuorateUpgradeWaits",
                severity: Severity::Ticket,
                series: there(),
                by: &[],
                when: When::Various("version"),
                minutes: 6 * 60,
                summary: "members have run different versions for 6 hours. The rollout is stuck or awaits approval"
                    .into(),
            },
        ];
        if has_certificates {
            alarms.push(Self {
                name: "QuorateCertificateEnds",
                severity: Severity::Ticket,
                series: Series::of("quorate_certificate_remaining_seconds"),
                by: &["pod"],
                when: When::Dwindled,
                minutes: 15,
                summary:
                    "the TLS certificate of {{ $labels.pod }} expires soon and has not been renewed"
                        .into(),
            });
        }
        alarms
    }

    /// Its rule.
    pub(super) fn alert(&self, whose: &Whose) -> Alert {
        let series = self.series.selector(whose);
        let each = |function: &str, of: &str| match self.by {
            [] => format!("sum({of})"),
            by => format!("{function} by ({}) ({of})", by.join(", ")),
        };
        let expr = match self.when {
            When::Absent => format!("absent({series})"),
            When::NoneAbove(most) => format!("absent({series} > {most})"),
            When::Below(least) => format!("{} < {least}", each("min", &series)),
            When::Above(most) => format!("{} > {most}", each("max", &series)),
            When::WillBeBelow(least) => {
                let then = format!("predict_linear({series}[6h], {AHEAD})");
                format!("{} < {least}", each("min", &then))
            }
            When::Dwindled => {
                let before = format!("max_over_time({series}[{}])", span(14 * DAY));
                let (now, before) = (each("min", &series), each("max", &before));
                format!("{now} < 0.25 * {before}")
            }
            When::Counts => format!("{} > 0", each("max", &format!("increase({series}[5m])"))),
            When::Various(label) => format!("count(count by ({label}) ({series})) > 1"),
        };
        let mut labels = whose.labels();
        labels.extend([self.severity.label()]);
        let summary = format!("{}: {}", whose.words(), self.summary);
        Alert {
            alert: self.name,
            expr,
            lasting: Some(span(self.minutes * 60)),
            labels,
            annotations: annotations(self.name, summary),
        }
    }
}
