//! Best-effort reads: each has a timeout, and a failure is recorded instead of ending the command.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, anyhow};
use quorate_resource_client::ResourceClient;
use serde::Serialize;

/// How many members are read at once.
pub const MAX_CONCURRENT_READS: usize = 32;
const MAX_NAMED_SOURCES: usize = 4;
const MISSING_PERMISSION: &str = "missing permission: ";

/// The sources that could not be read for one cause.
#[derive(Debug, Serialize)]
pub struct ReadFailure {
    sources: Vec<String>,
    cause: String,
}

impl ReadFailure {
    /// Whether the user lacks a permission. That says nothing about the health of the sources.
    pub fn is_forbidden(&self) -> bool {
        self.cause.contains(MISSING_PERMISSION)
    }
}

impl std::fmt::Display for ReadFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (named, rest) = self
            .sources
            .split_at(self.sources.len().min(MAX_NAMED_SOURCES));
        f.write_str(&named.join(", "))?;
        if !rest.is_empty() {
            write!(f, " and {} more", rest.len())?;
        }
        write!(f, ": {}", self.cause)
    }
}

/// A client with a timeout, and the failures of its reads.
pub struct Reader<'a> {
    /// Its namespace is the resource's.
    pub client: &'a ResourceClient,
    /// For each read.
    pub timeout: Duration,
    timeout_flag: Option<&'static str>,
    sources_by_cause: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl<'a> Reader<'a> {
    /// A reader without failures.
    pub fn new(client: &'a ResourceClient, timeout: Duration) -> Self {
        Self {
            client,
            timeout,
            timeout_flag: None,
            sources_by_cause: RefCell::default(),
        }
    }

    /// Names the flag that sets the timeout, for the message when it expires.
    #[must_use]
    pub fn with_timeout_flag(mut self, flag: &'static str) -> Self {
        self.timeout_flag = Some(flag);
        self
    }

    /// Applies the timeout, and leaves the failure to the caller.
    pub async fn try_read<T, E: Into<anyhow::Error>>(
        &self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T> {
        match tokio::time::timeout(self.timeout, read).await {
            Ok(result) => result.map_err(Into::into),
            Err(_) => {
                let flag = self.timeout_flag.map(|flag| format!(" ({flag})"));
                let (timeout, flag) = (self.timeout, flag.unwrap_or_default());
                Err(anyhow!("no response within {timeout:?}{flag}"))
            }
        }
    }

    /// Applies the timeout, and records a failure under `source`.
    pub async fn read<T, E: Into<anyhow::Error>>(
        &self,
        source: &str,
        read: impl Future<Output = Result<T, E>>,
    ) -> Option<T> {
        let result = self.try_read(read).await;
        result
            .map_err(|error| self.record_error(source, &error))
            .ok()
    }

    /// Records an error with its causes.
    pub fn record_error(&self, source: &str, error: &anyhow::Error) {
        let mut cause = format!("{error:#}");
        // The API server's own words name the object, so equal refusals would not be grouped.
        if let Some(start) = cause.find(MISSING_PERMISSION)
            && let Some(length) = cause[start..].find(" (")
        {
            cause.truncate(start + length);
        }
        self.record(source, cause);
    }

    /// Records why `source` could not be read.
    pub fn record(&self, source: &str, cause: impl Into<String>) {
        let mut failures = self.sources_by_cause.borrow_mut();
        failures
            .entry(cause.into())
            .or_default()
            .insert(source.to_owned());
    }

    /// The failures so far, grouped by cause.
    pub fn failures(&self) -> Vec<ReadFailure> {
        let failures = self.sources_by_cause.borrow();
        let failures = failures.iter().map(|(cause, sources)| ReadFailure {
            sources: sources.iter().cloned().collect(),
            cause: cause.clone(),
        });
        failures.collect()
    }
}
