//! Errors of the operator's HTTP calls to cluster members.

use std::time::Duration;

use quorate_wire::{PROBLEM_BASE, Problem};

/// Why a call to a member failed.
///
/// Only [`Error::Refused`] guarantees that nothing changed. After any other error the outcome is unknown: observe the member
/// again before the next decision.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The member answered with problem details: it understood, and did not do it.
    #[error("{url} refused ({}): {}{}", problem.status, problem.detail, field_of(problem))]
    Refused {
        /// The request URL.
        url: String,
        /// The problem details.
        problem: Box<Problem>,
    },
    /// No connection, or it broke.
    #[error(
        "cannot reach {url}: {reason}; check that the member is running and the address is correct"
    )]
    Unreachable {
        /// The request URL.
        url: String,
        /// The innermost causes, outermost first.
        reason: String,
    },
    /// No complete response arrived in time.
    #[error("{url} did not respond within {} ms; the member is stopped, hung or partitioned", after.as_millis())]
    TimedOut {
        /// The request URL.
        url: String,
        /// The time that was allowed.
        after: Duration,
    },
    /// An answer that is neither the expected document nor problem details.
    #[error(
        "{url} returned {status} with an unexpected body: {reason}; check whether another program uses the port"
    )]
    UnexpectedResponse {
        /// The request URL.
        url: String,
        /// The HTTP status.
        status: u16,
        /// What is wrong with the body.
        reason: String,
    },
    /// The parts do not make a URL.
    #[error("`{0}` is not an HTTP URL; give the listener as HOST:PORT")]
    BadUrl(String),
}

impl Error {
    pub(crate) fn unreachable(url: &str, cause: &dyn std::error::Error) -> Self {
        Error::Unreachable {
            url: url.to_owned(),
            reason: error_chain(cause),
        }
    }

    /// The problem details, when the member gave any.
    #[must_use]
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Error::Refused { problem, .. } => Some(problem),
            _ => None,
        }
    }

    /// Whether the member refused because its disk is full.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.problem()
            .is_some_and(|it| it.kind.strip_prefix(PROBLEM_BASE) == Some("disk-full"))
    }
}

fn field_of(problem: &Problem) -> String {
    problem
        .field
        .as_ref()
        .map_or_else(String::new, |field| format!(" (field `{field}`)"))
}

/// The chain of causes in one line: hyper's own outermost message alone never says "connection refused".
pub(crate) fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let inner_text = inner.to_string();
        if !text.ends_with(&inner_text) {
            text.push_str(": ");
            text.push_str(&inner_text);
        }
        cause = inner.source();
    }
    text
}
