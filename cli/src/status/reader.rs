//! Best-effort reads: each has a timeout, and a failure is recorded instead of ending the command.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, anyhow};
use quorate_resource_client::ResourceClient;
use serde::Serialize;

/// How many members are read at once.
pub(crate) const MAX_CONCURRENT_READS: usize = 32;
const MAX_NAMED_SOURCES: usize = 4;

/// The sources that could not be read for one cause.
#[derive(Debug, Serialize)]
pub(crate) struct ReadFailure {
    sources: Vec<String>,
    cause: String,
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

pub(crate) struct Reader<'a> {
    pub client: &'a ResourceClient,
    pub timeout: Duration,
    sources_by_cause: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl<'a> Reader<'a> {
    pub fn new(client: &'a ResourceClient, timeout: Duration) -> Self {
        Self {
            client,
            timeout,
            sources_by_cause: RefCell::default(),
        }
    }

    /// Applies the timeout, and leaves the failure to the caller.
    pub async fn try_read<T, E: Into<anyhow::Error>>(
        &self,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T> {
        match tokio::time::timeout(self.timeout, read).await {
            Ok(result) => result.map_err(Into::into),
            Err(_) => Err(anyhow!("no response within {:?} (--timeout)", self.timeout)),
        }
    }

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

    pub fn record_error(&self, source: &str, error: &anyhow::Error) {
        let mut cause = format!("{error:#}");
        // The API server's own words name the object, so equal refusals would not be grouped.
        if let Some(start) = cause.find("missing permission: ")
            && let Some(length) = cause[start..].find(" (")
        {
            cause.truncate(start + length);
        }
        self.record(source, cause);
    }

    pub fn record(&self, source: &str, cause: impl Into<String>) {
        let mut failures = self.sources_by_cause.borrow_mut();
        failures
            .entry(cause.into())
            .or_default()
            .insert(source.to_owned());
    }

    pub fn failures(&self) -> Vec<ReadFailure> {
        let failures = self.sources_by_cause.borrow();
        let failures = failures.iter().map(|(cause, sources)| ReadFailure {
            sources: sources.iter().cloned().collect(),
            cause: cause.clone(),
        });
        failures.collect()
    }
}
