//! The progress of a member's start, for its status.

use quorate_wire::RecoveryProgress;
use tokio::sync::watch;

/// The step of the start that is running, if any.
#[derive(Clone, Default)]
pub struct StartupProgress(watch::Sender<Option<RecoveryProgress>>);

/// Reports a step until it is dropped.
pub struct Step<'a>(&'a StartupProgress);

impl StartupProgress {
    pub fn current(&self) -> Option<RecoveryProgress> {
        self.0.borrow().clone()
    }

    pub fn begin(&self, activity: &str, total_bytes: Option<u64>) -> Step<'_> {
        let progress = RecoveryProgress::new(activity, RecoveryProgress::BYTES, 0, total_bytes);
        self.0.send_replace(Some(progress));
        Step(self)
    }
}

impl Step<'_> {
    pub fn advance(&self, bytes: usize) {
        self.0.0.send_modify(|progress| {
            if let Some(progress) = progress {
                progress.done += bytes as u64;
            }
        });
    }
}

impl Drop for Step<'_> {
    fn drop(&mut self) {
        self.0.0.send_replace(None);
    }
}
