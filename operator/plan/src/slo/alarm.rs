//! Threshold alerts, which complement the SLO burn-rate alerts.

use super::burn::span;
use super::rules::{Alert, Severity, annotations};
use super::series::{Series, Whose};

const DAY: u32 = 24 * 60 * 60;

/// How far ahead [`When::WillBeBelow`] predicts.
pub(super) const AHEAD: u32 = 4 * DAY;

/// The specification of a threshold alert on a member metric.
#[derive(Clone, Debug)]
pub struct Alarm {
    /// The alert name. Its runbook is `docs/runbooks/NAME.md`.
    pub name: &'static str,
    /// Page or ticket.
    pub severity: Severity,
    /// The series to evaluate.
    pub series: Series,
    /// The labels to group by. Without any, the sum is evaluated.
    pub by: &'static [&'static str],
    /// The firing condition.
    pub when: When,
    /// The rule's `for` duration.
    pub minutes: u32,
    /// The summary annotation, which may contain `{{ $labels.LABEL }}`.
    pub summary: String,
}

/// The condition under which an alert fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// The series is absent.
    Absent,
    /// No series is above this value, or none exists.
    NoneAbove(i64),
    /// The value is below this threshold.
    Below(i64),
    /// The value is above this threshold.
    Above(i64),
    /// The trend of the last six hours falls below this threshold within four days.
    WillBeBelow(i64),
    /// The value is below a quarter of its two-week maximum.
    Dwindled,
    /// The counter increases.
    Counts,
    /// This label has more than one value.
    Various(&'static str),
}

impl Alarm {
    /// The alerts common to all kinds. `members` is the total over all pools.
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

    /// The Prometheus alerting rule.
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
