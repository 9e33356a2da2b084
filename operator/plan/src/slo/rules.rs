//! Rules as Prometheus reads them.

use std::collections::BTreeMap;

use serde::Serialize;

/// Labels, or annotations.
pub type Labels = BTreeMap<String, String>;

/// A file of rules, and the spec of a PrometheusRule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rules {
    /// Each is worked through by itself.
    pub groups: Vec<RuleGroup>,
}

/// Rules that are worked through one after another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RuleGroup {
    /// Unlike that of all other groups in the file.
    pub name: String,
    /// How often.
    pub interval: String,
    /// In this order.
    pub rules: Vec<Rule>,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Rule {
    /// A series that is made of others.
    Record(Record),
    /// What somebody is told.
    Alert(Alert),
}

/// A series that is made of others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Record {
    /// What it is called.
    pub record: String,
    /// What it is.
    pub expr: String,
    /// By which it is known.
    pub labels: Labels,
}

/// What somebody is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Alert {
    /// What it is called, as its runbook.
    pub alert: &'static str,
    /// When.
    pub expr: String,
    /// For how long it must have been so.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<String>,
    /// By which it is known, with those that the expression leaves.
    pub labels: Labels,
    /// What people read.
    pub annotations: Labels,
}

/// How loudly it is said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// At once, at night too.
    Page,
    /// In the course of a working day.
    Ticket,
}

impl Severity {
    /// The label `severity`.
    pub(super) fn label(self) -> (String, String) {
        let word = match self {
            Self::Page => "page",
            Self::Ticket => "ticket",
        };
        ("severity".into(), word.into())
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
