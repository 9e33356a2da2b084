//! Tells the errors after which the import starts again from those that end it.

use std::fmt;

/// A failure that another attempt may not have.
#[derive(Debug)]
pub(super) struct Transient(pub String);

impl fmt::Display for Transient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Transient {}

pub(super) fn transient(cause: impl fmt::Display) -> anyhow::Error {
    Transient(format!("{cause:#}")).into()
}

/// Whether a Redis error comes from a failover, a slot migration or a restart.
pub(super) fn is_transient(error: &str) -> bool {
    const CODES: &str = "ASK BUSY CLUSTERDOWN LOADING MASTERDOWN MOVED NOMASTERLINK NOREPLICAS READONLY TIMEOUT TRYAGAIN";
    CODES
        .split(' ')
        .any(|code| error.split(' ').next() == Some(code))
}
