//! Graceful shutdown: the first SIGTERM or SIGINT starts draining, and a second one exits immediately.

use std::io;
use std::time::Duration;

use quorate_telemetry::exit_without_handlers;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The exit code after a second signal.
const EXIT_AT_ONCE: u8 = 1;

/// Installs the signal handlers. The first signal cancels the returned token. Requires a tokio runtime.
pub fn on_signal() -> io::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = CancellationToken::new();
    // A member also cancels the token itself, to restart after a restore.
    let stopped = stop.clone().cancelled_owned();
    tokio::spawn(async move {
        stopped.await;
        crate::required_task::begin_shutdown();
    });
    let token = stop.clone();
    tokio::spawn(async move {
        for second in [false, true] {
            let name = tokio::select! {
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
            };
            if second {
                tracing::warn!(
                    signal = name,
                    "second stop signal: exiting at once, without draining"
                );
                exit_without_handlers(EXIT_AT_ONCE);
            }
            tracing::info!(
                signal = name,
                "stopping: draining first; a second signal ends the process at once"
            );
            token.cancel();
        }
    });
    Ok(stop)
}

/// Waits for `work` for at most `deadline`. Returns whether it finished.
pub async fn drain(what: &str, deadline: Duration, work: impl Future<Output = ()>) -> bool {
    let done = tokio::time::timeout(deadline, work).await.is_ok();
    if !done {
        tracing::warn!(
            what,
            deadline_ms = deadline.as_millis() as u64,
            "did not drain in time: continuing the shutdown"
        );
    }
    done
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn draining_ends_at_the_deadline() {
        assert!(drain("quick", Duration::from_secs(5), async {}).await);
        assert!(!drain("slow", Duration::from_millis(5), std::future::pending()).await);
    }
}
