//! Repeats the steps before and after the load until the system serves them.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use crate::request::Failure;

/// How long a system may take to serve a step, or to converge.
pub(crate) const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// The state of a retry loop.
pub(crate) struct Retry {
    started: Instant,
}

impl Retry {
    pub fn start() -> Self {
        Self {
            started: Instant::now(),
        }
    }

    /// Makes one attempt. Returns `None`, after a pause, if the caller should make another.
    pub async fn attempt<T>(&self, step: impl Future<Output = Result<T>>) -> Result<Option<T>> {
        let error = match tokio::time::timeout(ATTEMPT_TIMEOUT, step).await {
            Ok(Ok(value)) => return Ok(Some(value)),
            Ok(Err(error)) => error,
            Err(_) => anyhow!("no response"),
        };
        if matches!(error.downcast_ref(), Some(Failure::Fatal(_))) {
            return Err(error);
        }
        if self.started.elapsed() > SETTLE_TIMEOUT {
            return Err(error.context(format!("still failing after {SETTLE_TIMEOUT:?}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(None)
    }
}
