//! A decoded RESP2 reply.

use std::fmt;

use anyhow::{Context, Result, ensure};
use quorate_resp::frame::Frame;

/// The reply to `COMMAND` nests about ten deep.
const MAX_DEPTH: usize = 32;

/// An error reply, as the cause of an [`anyhow::Error`].
#[derive(Debug)]
pub struct ServerError(String);

impl ServerError {
    /// The error reply that caused an error, if one did.
    pub fn of(error: &anyhow::Error) -> Option<&Self> {
        error.downcast_ref()
    }

    /// The first word, such as `MOVED`.
    pub fn code(&self) -> &str {
        split_code(&self.0).0
    }

    /// The text after the code.
    pub fn detail(&self) -> &str {
        split_code(&self.0).1
    }
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ServerError {}

fn split_code(error: &str) -> (&str, &str) {
    error.split_once(' ').unwrap_or((error, ""))
}

/// A reply that owns its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Null,
    /// A string, or the digits of an integer.
    Scalar(Vec<u8>),
    Array(Vec<Reply>),
    Error(String),
}

impl Reply {
    pub(super) fn decode(frame: Frame<'_>, depth: usize) -> Result<Self> {
        ensure!(depth < MAX_DEPTH, "a reply is nested too deeply");
        Ok(match frame.header {
            _ if frame.is_null() => Self::Null,
            [b'-', line @ ..] => Self::Error(String::from_utf8_lossy(line).trim_end().into()),
            [b'*', ..] => {
                let items = frame.items().map(|it| Self::decode(it, depth + 1));
                Self::Array(items.collect::<Result<_>>()?)
            }
            _ => Self::Scalar(frame.content().into()),
        })
    }

    /// Turns an error reply into an error.
    pub fn checked(self) -> Result<Self> {
        match self {
            Self::Error(error) => Err(ServerError(error).into()),
            reply => Ok(reply),
        }
    }

    /// The first word of an error reply.
    pub fn error_code(&self) -> Option<&str> {
        match self {
            Self::Error(error) => Some(split_code(error).0),
            _ => None,
        }
    }

    /// Empty unless it is a scalar.
    pub fn bytes(&self) -> &[u8] {
        if let Self::Scalar(bytes) = self {
            bytes
        } else {
            &[]
        }
    }

    /// Empty unless it is an array.
    pub fn items(&self) -> &[Reply] {
        if let Self::Array(items) = self {
            items
        } else {
            &[]
        }
    }

    /// Empty unless it is a scalar in UTF-8.
    pub fn text(&self) -> &str {
        str::from_utf8(self.bytes()).unwrap_or("")
    }

    pub fn number<T: std::str::FromStr>(&self) -> Result<T> {
        self.text().parse().ok().context("a reply is not a number")
    }

    pub fn integer(&self) -> Option<i64> {
        self.text().parse().ok()
    }

    /// A numeric field of the reply to `INFO`.
    pub fn field(&self, name: &str) -> Option<u64> {
        self.text_field(name)?.parse().ok()
    }

    /// A field of the reply to `INFO`.
    pub fn text_field(&self, name: &str) -> Option<&str> {
        let mut lines = self.text().lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }
}
