//! The Prometheus threshold alerts that the operator generates, which complement the SLO burn-rate alerts.

use quorate_wire::RefusalCause;

use super::burn_rate::prom_duration;
use super::rules::{Alert, Severity, annotations};
use super::series::{MetricTarget, Series};
use super::status_alert::{intended_downtime, just_recovered};

const DAY: u32 = 24 * 60 * 60;
/// The gauge of a member's lasting refusals, by cause.
const REFUSING: &str = "quorate_refusing";

/// How far ahead [`AlertCondition::WillBeBelow`] predicts.
pub(super) const PREDICTION_SECONDS: u32 = 4 * DAY;

/// The specification of a threshold alert on a member metric.
#[derive(Clone, Debug)]
pub struct AlertSpec {
    /// The alert name. Its runbook is `docs/runbooks/NAME.md`.
    pub name: &'static str,
    /// Page or ticket.
    pub severity: Severity,
    /// The series to evaluate.
    pub series: Series,
    /// The labels to group by. Without any, the sum is evaluated.
    pub by: &'static [&'static str],
    /// The firing condition.
    pub when: AlertCondition,
    /// The rule's `for` duration.
    pub minutes: u32,
    /// The summary annotation, which may contain `{{ $labels.LABEL }}`.
    pub summary: String,
}

/// The condition under which an alert fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertCondition {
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
    BelowQuarterOfPeak,
    /// The counter increases.
    Increases,
    /// This label has more than one value.
    MultipleValues(&'static str),
}

impl AlertSpec {
    /// The alerts common to all kinds. `members` is the total over all pools.
    pub(super) fn common(members: i32, has_certificates: bool) -> Vec<Self> {
        let build_info = || Series::of("quorate_build_info");
        let mut alerts = vec![
            Self {
                // Prometheus scrapes no member of the resource.
                name: "QuorateUnseen",
                severity: Severity::Page,
                series: build_info(),
                by: &[],
                when: AlertCondition::Absent,
                minutes: 5,
                summary: "Prometheus scrapes none of its members, so its other alerts cannot fire"
                    .into(),
            },
            Self {
                // Fewer members are up than the spec asks for.
                name: "QuorateMembersMissing",
                severity: Severity::Ticket,
                series: build_info(),
                by: &[],
                when: AlertCondition::Below(members.into()),
                minutes: 15,
                summary: format!("fewer than {members} members are up"),
            },
            Self {
                // An upgrade has been incomplete for 6 hours.
                name: "QuorateUpgradeWaits",
                severity: Severity::Ticket,
                series: build_info(),
                by: &[],
                when: AlertCondition::MultipleValues("version"),
                minutes: 6 * 60,
                summary: "members have run different versions for 6 hours. The rollout is stuck or awaits approval"
                    .into(),
            },
            Self {
                // The SLO alerts page if the refusals are a large share of the requests.
                name: "QuorateRequestsRefused",
                severity: Severity::Ticket,
                series: Series::of(REFUSING),
                by: &["pod", "cause"],
                when: AlertCondition::Above(0),
                minutes: 5,
                summary: "{{ $labels.pod }} is unable to serve some requests: {{ $labels.cause }}"
                    .into(),
            },
        ];
        if has_certificates {
            alerts.push(Self {
                // A member's TLS certificate expires soon.
                name: "QuorateCertificateEnds",
                severity: Severity::Ticket,
                series: Series::of("quorate_certificate_remaining_seconds"),
                by: &["pod"],
                when: AlertCondition::BelowQuarterOfPeak,
                minutes: 15,
                summary:
                    "the TLS certificate of {{ $labels.pod }} expires soon and has not been renewed"
                        .into(),
            });
        }
        alerts
    }

    /// A refused connection carries no request, so no SLO alert pages for it.
    pub(super) fn clients_refused() -> Self {
        Self {
            name: "QuorateClientsRefused",
            severity: Severity::Page,
            series: Series::of(REFUSING).with("cause", &[RefusalCause::ConnectionLimit.name()]),
            by: &["pod"],
            when: AlertCondition::Above(0),
            minutes: 5,
            summary:
                "{{ $labels.pod }} is rejecting connections because a port has reached its limit"
                    .into(),
        }
    }

    pub(super) fn backup_overdue() -> Self {
        Self {
            name: "QuorateBackupOverdue",
            severity: Severity::Ticket,
            series: Series::of("quorate_backup_overdue_seconds"),
            by: &["namespace"],
            when: AlertCondition::Above(45 * 60),
            minutes: 15,
            summary: "a scheduled backup has been due for over an hour, and none has succeeded"
                .into(),
        }
    }

    /// The Prometheus alerting rule.
    pub(super) fn alert(&self, target: &MetricTarget) -> Alert {
        let series = self.series.selector(target);
        let each = |function: &str, of: &str| match self.by {
            [] => format!("sum({of})"),
            by => format!("{function} by ({}) ({of})", by.join(", ")),
        };
        let mut expr = match self.when {
            AlertCondition::Absent => format!("absent({series})"),
            AlertCondition::NoneAbove(max) => format!("absent({series} > {max})"),
            AlertCondition::Below(min) => format!("{} < {min}", each("min", &series)),
            AlertCondition::Above(max) => format!("{} > {max}", each("max", &series)),
            AlertCondition::WillBeBelow(min) => {
                let then = format!("predict_linear({series}[6h], {PREDICTION_SECONDS})");
                format!("{} < {min}", each("min", &then))
            }
            AlertCondition::BelowQuarterOfPeak => {
                let before = format!("max_over_time({series}[{}])", prom_duration(14 * DAY));
                let (now, before) = (each("min", &series), each("max", &before));
                format!("{now} < 0.25 * {before}")
            }
            AlertCondition::Increases => {
                format!("{} > 0", each("max", &format!("increase({series}[5m])")))
            }
            AlertCondition::MultipleValues(label) => {
                format!("count(count by ({label}) ({series})) > 1")
            }
        };
        if self.severity == Severity::Page {
            // Members that are only starting have no leader, or cannot be scraped.
            expr = format!("{expr}\nunless on() {}", intended_downtime(target));
            expr = format!("{expr}\nunless on() {}", just_recovered(target));
        }
        let mut labels = target.alert_labels();
        labels.extend([self.severity.label()]);
        let summary = format!("{}: {}", target.display_name(), self.summary);
        Alert {
            alert: self.name,
            expr,
            lasting: Some(prom_duration(self.minutes * 60)),
            labels,
            annotations: annotations(self.name, summary),
        }
    }
}
