//! Polls for a condition, and says what it is waiting for.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use quorate_lab_plan::duration;

use crate::output::progress;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Repeats `attempt` until it succeeds. Its last error explains a timeout.
pub(super) async fn wait_for<T>(
    what: &str,
    timeout: Duration,
    attempt: impl AsyncFn() -> Result<T>,
) -> Result<T> {
    let (started, mut reported) = (Instant::now(), Instant::now());
    loop {
        let error = match tokio::time::timeout(PROGRESS_INTERVAL, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => error,
            Err(_) => anyhow!("no response"),
        };
        if started.elapsed() >= timeout {
            return Err(error).context(format!("waited {} for {what}", duration::format(timeout)));
        }
        if reported.elapsed() >= PROGRESS_INTERVAL {
            progress(&format!("waiting for {what}: {error:#}"));
            reported = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
