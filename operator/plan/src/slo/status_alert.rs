//! The alerts on what the operator exports about each resource.
//!
//! Each is in the resource's own rules, where it gets the resource's labels. The operator's rules
//! repeat it for the resources whose own rules are not loaded, or may read only their own namespace.

use super::burn_rate::prom_duration;
use super::resource_state::Availability;
use super::rules::{Alert, Record, Severity, annotations};
use super::series::MetricTarget;
use super::status_series::{AVAILABILITY, CONDITION, DATA_RESET, ROLLOUT_ASKS};
use crate::Reason;

/// 1 during an outage, else 0. It exists only where a resource's rules see the operator's series.
pub(super) const DOWN: &str = "quorate:down:bool";

/// An alert that fires while one of the operator's series exists.
#[derive(Clone, Copy, Debug)]
pub(super) struct StatusAlert {
    pub name: &'static str,
    severity: Severity,
    pub metric: &'static str,
    /// The labels that the series must have.
    pub labels: &'static str,
    /// Reasons that have an alert of their own.
    excluded: &'static [Reason],
    /// The rule's `for` duration.
    pub seconds: u32,
    summary: &'static str,
}

pub(super) const STATUS_ALERTS: [StatusAlert; 4] = [
    StatusAlert {
        name: "QuorateDown",
        severity: Severity::Page,
        metric: AVAILABILITY,
        labels: ",state=\"Down\"",
        excluded: &[],
        seconds: 30,
        summary: "no pod is ready to serve clients",
    },
    StatusAlert {
        name: "QuorateDataReset",
        severity: Severity::Page,
        metric: DATA_RESET,
        labels: "",
        excluded: &[],
        seconds: 30,
        summary: "stored data was lost. Restore a backup, or accept the loss",
    },
    StatusAlert {
        name: "QuorateDegraded",
        severity: Severity::Ticket,
        metric: CONDITION,
        labels: ",type=\"Degraded\",status=\"True\"",
        excluded: &[Reason::DATA_RESET, Reason::ROLLED_BACK],
        seconds: 15 * 60,
        summary: "it has been Degraded for 15 minutes",
    },
    StatusAlert {
        name: "QuorateRolloutAsks",
        severity: Severity::Ticket,
        metric: ROLLOUT_ASKS,
        labels: "",
        excluded: &[],
        seconds: 60,
        summary: "a rollout is paused, inconclusive or rolled back, and needs a decision",
    },
];

/// Whose state a set of rules alerts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// The resource's rules.
    Resource,
    /// The operator's rules.
    Operator,
}

impl Scope {
    /// The matchers that select the operator's series.
    fn matchers(self, target: &MetricTarget) -> String {
        match self {
            Self::Resource => format!("resource=\"{}\"", target.display_name()),
            Self::Operator => target.matchers(),
        }
    }
}

impl StatusAlert {
    pub fn alert(&self, scope: Scope, target: &MetricTarget) -> Alert {
        let matchers = scope.matchers(target);
        let mut own = self.labels.to_owned();
        if !self.excluded.is_empty() {
            let reasons: Vec<_> = self.excluded.iter().map(|it| it.name()).collect();
            own = format!("{own},reason!~\"{}\"", reasons.join("|"));
        }
        let mut labels = target.alert_labels();
        // The expression yields it.
        labels.remove("resource");
        labels.extend([self.severity.label()]);
        let Self { name, metric, .. } = *self;
        let firing = target.firing(&format!("alertname=\"{name}\""));
        let exported = format!("{AVAILABILITY}{{{matchers}}}");
        // No operator exports anything during a failover. The alert would resolve, and page again.
        let held = format!(
            "{firing}\n  and on(resource) last_over_time({exported}[10m])\n  unless on(resource) {exported}"
        );
        let mut expr = format!("max by (resource) ({metric}{{{matchers}{own}}}\nor ({held}))");
        if scope == Scope::Operator {
            expr = format!("{expr}\nunless on(resource) last_over_time({DOWN}[5m])");
        }
        // As a label, a reason that changes would restart `for`, and end the alert meanwhile.
        let reasons = format!("max by (reason) ({metric}{{resource='%s',reason!=''{own}}})");
        let reasons = reasons.replace('"', "'");
        let cause = format!(
            "{{{{ range printf \"{reasons}\" $labels.resource | query }}}} ({{{{ .Labels.reason }}}}){{{{ end }}}}"
        );
        Alert {
            alert: name,
            expr,
            lasting: Some(prom_duration(self.seconds)),
            labels,
            annotations: annotations(name, self.summary("{{ $labels.resource }}", &cause)),
        }
    }

    /// The summary annotation. `cause` follows it directly.
    pub fn summary(&self, resource: &str, cause: &str) -> String {
        format!("{resource}: {}{cause}", self.summary)
    }
}

/// The rule that records [`DOWN`].
pub(super) fn down(target: &MetricTarget) -> Record {
    let matchers = Scope::Resource.matchers(target);
    let mut labels = target.labels();
    labels.insert("resource".into(), target.display_name());
    Record {
        record: DOWN.into(),
        expr: format!(
            "max({AVAILABILITY}{{{matchers},state=\"Down\"}})\nor 0 * max({AVAILABILITY}{{{matchers}}})"
        ),
        labels,
    }
}

/// A query that has a result while no pod is meant to serve yet, and across a failover of the operator.
pub(super) fn intended_downtime(target: &MetricTarget) -> String {
    let states = [
        Availability::Starting,
        Availability::Restarting,
        Availability::Stopped,
    ];
    let states: Vec<&str> = states.iter().map(AsRef::as_ref).collect();
    let matchers = Scope::Resource.matchers(target);
    format!(
        "last_over_time({AVAILABILITY}{{{matchers},state=~\"{}\"}}[2m])",
        states.join("|")
    )
}

/// A query that has a result for two minutes after `QuorateDown` has resolved. The members are
/// scraped at other times than the operator, so a symptom could outlast its inhibition, and page.
pub(super) fn just_recovered(target: &MetricTarget) -> String {
    let down = target.firing("alertname=\"QuorateDown\"");
    format!("(max_over_time({down}[2m])\n  unless on() {down})")
}
