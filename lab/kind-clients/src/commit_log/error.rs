//! The errors that decide whether a Kafka request is retried.

use std::fmt::{Display, Formatter, Result};

/// An error that a retry cannot fix.
#[derive(Debug)]
pub(super) struct FatalError(pub String);

/// A broker is unreachable, or no longer leads a partition.
#[derive(Debug)]
pub(super) struct RetriableError(pub String);

impl Display for FatalError {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str(&self.0)
    }
}

impl Display for RetriableError {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for FatalError {}
impl std::error::Error for RetriableError {}
