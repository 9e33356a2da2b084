//! One client request with its timing and outcome.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request and its response. Its number is its index in [`crate::History::operations`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// The client session, which has one operation in flight at a time.
    pub process: u64,
    /// The node that got the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The function, such as `read` or `cas`.
    pub f: String,
    /// The object. Empty if the workload has only one, or if the value names the keys.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub key: String,
    /// The argument of the request.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The content of the response.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub result: Value,
    /// When the request was sent, in microseconds.
    pub invoked: u64,
    /// When the response arrived or the client timed out, in microseconds.
    pub returned: u64,
    /// Whether the operation took effect.
    pub outcome: Outcome,
    /// The cause of an outcome other than `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether it ran after the load had stopped and every fault was healed.
    #[serde(default, rename = "final", skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

/// The outcome that the client observed, with Jepsen's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It took effect between `invoked` and `returned`.
    Ok,
    /// It had no effect and never will.
    Fail,
    /// Indeterminate: it may take effect at any time after `invoked`, or never.
    #[default]
    Info,
}

impl Operation {
    /// A request without times or a response.
    pub fn new(
        process: u64,
        f: impl Into<String>,
        key: impl Into<String>,
        value: impl Into<Value>,
    ) -> Self {
        Self {
            process,
            f: f.into(),
            key: key.into(),
            value: value.into(),
            ..Self::default()
        }
    }

    /// Sets the node.
    pub fn on(mut self, node: impl Into<String>) -> Self {
        self.node = Some(node.into());
        self
    }

    /// Sets the times.
    pub fn during(mut self, invoked: u64, returned: u64) -> Self {
        (self.invoked, self.returned) = (invoked, returned);
        self
    }

    /// Completes it with a result.
    pub fn ok(mut self, result: impl Into<Value>) -> Self {
        (self.outcome, self.result) = (Outcome::Ok, result.into());
        self
    }

    /// Completes it as certainly without effect.
    pub fn fail(mut self, error: impl Into<String>) -> Self {
        (self.outcome, self.error) = (Outcome::Fail, Some(error.into()));
        self
    }

    /// Completes it as indeterminate.
    pub fn info(mut self, error: impl Into<String>) -> Self {
        (self.outcome, self.error) = (Outcome::Info, Some(error.into()));
        self
    }

    /// Whether the outcome is `ok`.
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// Whether it changed something. The result `false` means that the request was declined, but a
    /// rate limiter's refusal counts: it is the only correct response for an exhausted key.
    pub fn is_acknowledged_write(&self) -> bool {
        self.is_ok() && !self.is_read() && (self.result != false || self.f == "take")
    }

    /// Whether it changes nothing: a read, a poll, or a transaction of reads.
    pub fn is_read(&self) -> bool {
        match (self.f.as_str(), &self.value) {
            ("txn", Value::Array(steps)) => steps.iter().all(|step| step[0] == "r"),
            (f, _) => matches!(
                f,
                "read" | "eventual-read" | "quorum-read" | "get" | "poll" | "watch" | "committed"
            ),
        }
    }
}

/// A value as JSON for a sentence or a label: without control characters, and without its middle
/// if it is long.
pub fn abbreviate(value: &Value) -> String {
    const KEPT_AT_EACH_END: usize = 36;
    let printable = |c: char| if c.is_control() { '\u{fffd}' } else { c };
    let mut text: Vec<char> = value.to_string().chars().map(printable).collect();
    if text.len() > 2 * KEPT_AT_EACH_END + 1 {
        text.splice(KEPT_AT_EACH_END..text.len() - KEPT_AT_EACH_END, ['…']);
    }
    text.into_iter().collect()
}

/// A short label, such as `write "x" 3` or `read "x" → 3`.
impl fmt::Display for Operation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.f.escape_debug())?;
        if !self.key.is_empty() {
            write!(out, " {}", abbreviate(&self.key.as_str().into()))?;
        }
        // The result of a transaction repeats its request.
        if self.f == "txn" && !self.result.is_null() {
            return write!(out, " {}", abbreviate(&self.result));
        }
        if !self.value.is_null() {
            write!(out, " {}", abbreviate(&self.value))?;
        }
        match self.outcome {
            Outcome::Ok if self.result.is_null() && !self.is_read() => Ok(()),
            Outcome::Ok => write!(out, " → {}", abbreviate(&self.result)),
            Outcome::Fail => write!(out, ", failed"),
            Outcome::Info => write!(out, ", indeterminate"),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.pad(match self {
            Self::Ok => "ok",
            Self::Fail => "fail",
            Self::Info => "info",
        })
    }
}
