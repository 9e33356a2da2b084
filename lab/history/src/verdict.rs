//! The result of checking a history.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Whether a history satisfies a model. Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The check finished without an anomaly.
    Valid,
    /// The history holds too little evidence, or a budget was exhausted.
    Unknown,
    /// An anomaly proves a violation.
    Invalid,
}

impl Verdict {
    /// The worst verdict of the results, or `Unknown` if there are none.
    pub fn of(results: &[CheckResult]) -> Self {
        let verdicts = results.iter().map(|result| result.verdict);
        verdicts.max().unwrap_or(Self::Unknown)
    }

    /// The exit code of a command with this verdict. Errors use 3 and above.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Unknown => 2,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            Self::Valid => "valid",
            Self::Invalid => "invalid",
            Self::Unknown => "unknown",
        })
    }
}

/// The findings of one checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckResult {
    /// The checker's name.
    pub checker: String,
    pub verdict: Verdict,
    /// One line: what was checked and measured, or why the verdict is `unknown`.
    pub summary: String,
    /// The anomalies, smallest first.
    pub anomalies: Vec<Anomaly>,
}

impl CheckResult {
    /// The result of a finished check: valid unless there are anomalies, which it sorts.
    pub fn new(
        checker: impl Into<String>,
        summary: impl Into<String>,
        mut anomalies: Vec<Anomaly>,
    ) -> Self {
        anomalies.sort_by_key(|anomaly| (anomaly.operations.is_empty(), anomaly.operations.len()));
        Self {
            checker: checker.into(),
            verdict: if anomalies.is_empty() {
                Verdict::Valid
            } else {
                Verdict::Invalid
            },
            summary: summary.into(),
            anomalies,
        }
    }

    /// The result of a check that could not decide.
    pub fn unknown(checker: impl Into<String>, reason: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Unknown,
            ..Self::new(checker, reason, Vec::new())
        }
    }
}

/// The summary and the smallest anomalies, one per line, without a final newline.
impl fmt::Display for CheckResult {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 3;
        write!(out, "{}: {}: {}", self.checker, self.verdict, self.summary)?;
        for anomaly in self.anomalies.iter().take(SHOWN) {
            write!(out, "\n  {}: {}", anomaly.name, anomaly.sentence)?;
        }
        if self.anomalies.len() > SHOWN {
            write!(out, "\n  and {} more", self.anomalies.len() - SHOWN)?;
        }
        Ok(())
    }
}

/// A violation and the operations that prove it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anomaly {
    /// Its standard name, such as `stale-read`, `lost-write` or `G1c`.
    pub name: String,
    /// The proof in words. It names operations as [`crate::History::cite`] does.
    pub sentence: String,
    /// Indices of the proving operations. The last one exposes the violation.
    pub operations: Vec<usize>,
    /// Orderings between these operations.
    pub edges: Vec<Edge>,
}

/// An ordering between two operations, given by their indices in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// The operation that must come first.
    pub from: usize,
    /// The operation that must come second.
    pub to: usize,
    /// The reason: `ww`, `wr`, `rw`, `process` or `realtime`.
    pub label: String,
}

impl Anomaly {
    /// An anomaly without edges. Of a repeated operation it keeps the last mention.
    pub fn new(
        name: impl Into<String>,
        sentence: impl Into<String>,
        operations: impl IntoIterator<Item = usize>,
    ) -> Self {
        let mut operations: Vec<usize> = operations.into_iter().collect();
        let mut seen = std::collections::BTreeSet::new();
        operations.reverse();
        operations.retain(|index| seen.insert(*index));
        operations.reverse();
        Self {
            name: name.into(),
            sentence: sentence.into(),
            operations,
            edges: Vec::new(),
        }
    }

    /// Adds an edge, unless it would be a loop.
    pub fn edge(mut self, from: usize, to: usize, label: impl Into<String>) -> Self {
        if from != to {
            let label = label.into();
            self.edges.push(Edge { from, to, label });
        }
        self
    }
}
