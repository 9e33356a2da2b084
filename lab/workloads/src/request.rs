//! A request as the history shows it, and the ways in which it can end.

use std::fmt::{self, Display};

use serde_json::Value;

/// The fields of an operation that are known before it is sent.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub f: &'static str,
    pub key: Option<String>,
    pub value: Value,
}

impl Request {
    pub fn new(f: &'static str, key: Option<String>, value: Value) -> Self {
        Self { f, key, value }
    }
}

/// The result of an operation, or why it has none.
pub(crate) type Response = Result<Value, Failure>;

/// Why an operation did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It lost a race with another transaction. It had no effect, and counts as served.
    Conflict,
    /// It certainly had no effect.
    Fail(String),
    /// It may take effect.
    Info(String),
    /// No fault explains the response, such as a refused password. The run ends.
    Fatal(String),
}

impl Failure {
    pub fn fail(cause: impl Display) -> Self {
        Self::Fail(format!("{cause:#}"))
    }

    pub fn info(cause: impl Display) -> Self {
        Self::Info(format!("{cause:#}"))
    }

    pub fn fatal(cause: impl Display) -> Self {
        Self::Fatal(format!("{cause:#}"))
    }

    /// The same failure in a step that writes nothing.
    pub fn without_effect(self) -> Self {
        match self {
            Self::Info(cause) => Self::Fail(cause),
            other => other,
        }
    }
}

impl Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict => out.write_str("the transaction conflicted with another"),
            Self::Fail(cause) | Self::Info(cause) | Self::Fatal(cause) => out.write_str(cause),
        }
    }
}

impl std::error::Error for Failure {}
