//! Types for the Prometheus rule file format, in which the operator writes its recording and alerting rules.

use std::collections::BTreeMap;

use serde::Serialize;

/// Labels, or annotations.
pub type Labels = BTreeMap<String, String>;

/// A file of rules, and the spec of a PrometheusRule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rules {
    /// Groups, which are evaluated independently.
    pub groups: Vec<RuleGroup>,
}

/// Rules that are evaluated in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RuleGroup {
    /// Unique within the file.
    pub name: String,
    /// The evaluation interval.
    pub interval: String,
    pub rules: Vec<Rule>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Rule {
    /// A recording rule.
    Record(Record),
    /// An alerting rule.
    Alert(Alert),
}

/// A recording rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Record {
    /// The name of the recorded series.
    pub record: String,
    /// The PromQL expression.
    pub expr: String,
    /// Labels to add.
    pub labels: Labels,
}

/// An alerting rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Alert {
    /// The alert name, which is also its runbook's.
    pub alert: &'static str,
    /// The PromQL expression.
    pub expr: String,
    /// How long the expression must hold before the alert fires.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<String>,
    /// Labels to add to those of the expression.
    pub labels: Labels,
    /// The summary and the runbook.
    pub annotations: Labels,
}

/// An alert's severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Needs a response now, even at night.
    Page,
    /// Needs a response within a working day.
    Ticket,
}

impl Severity {
    /// The label `severity`.
    pub(super) fn label(self) -> (String, String) {
        ("severity".into(), self.to_string())
    }
}

/// The runbooks' folder in the repository and in the release tarball.
pub const RUNBOOKS: &str = "docs/runbooks";

/// The path of an alert's runbook.
pub(super) fn runbook(alert: &str) -> String {
    format!("{RUNBOOKS}/{alert}.md")
}

/// An alert's annotations. [`Rules::link_runbooks`] adds `runbook_url`.
pub(super) fn annotations(alert: &str, summary: String) -> Labels {
    [("summary", summary), ("runbook", runbook(alert))]
        .map(|(name, text)| (name.to_owned(), text))
        .into()
}

impl Rules {
    /// Annotates every alert with the URL of its runbook under `base`.
    pub(super) fn link_runbooks(&mut self, base: &str) {
        let base = base.trim_end_matches('/');
        for rule in self.groups.iter_mut().flat_map(|group| &mut group.rules) {
            if let Rule::Alert(alert) = rule {
                let url = format!("{base}/{}.md", alert.alert);
                alert.annotations.insert("runbook_url".into(), url);
            }
        }
    }
}
