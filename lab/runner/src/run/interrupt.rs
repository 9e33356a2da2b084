//! Ctrl-C and SIGTERM. The first signal ends a run in order, and the second one at once.

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::output::progress;

/// What shells report for a process that Ctrl-C has ended.
pub(crate) const EXIT_INTERRUPTED: u8 = 130;

#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub(crate) struct Interrupted;

/// Once this is dropped, the first signal already exits.
pub(super) struct Interrupt(watch::Receiver<bool>);

impl Interrupt {
    pub fn install() -> Result<Self> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let (sender, receiver) = watch::channel(false);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
                if sender.is_closed() || sender.send_replace(true) {
                    // The watchdogs clean up.
                    std::process::exit(EXIT_INTERRUPTED.into());
                }
                progress("stopping (press Ctrl-C again to exit without a report)");
            }
        });
        Ok(Self(receiver))
    }

    /// Cancels `work` with an error at the first signal.
    pub async fn or<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut receiver = self.0.clone();
        tokio::select! {
            biased;
            _ = receiver.wait_for(|is_set| *is_set) => bail!(Interrupted),
            result = work => result,
        }
    }
}
