//! Turns the broker's counters into the progress of its current recovery work.

use quorate_commit_log_core::{Broker, RecoveryCounters};
use quorate_wire::RecoveryProgress;

/// Remembers where the current catch-up and the current replay began.
#[derive(Default)]
pub struct ProgressTracker {
    /// The counters when no such work ran.
    idle: RecoveryCounters,
    /// The most partitions that were behind at once.
    peak_behind: u64,
}

impl ProgressTracker {
    pub fn update(&mut self, broker: &Broker) -> Vec<RecoveryProgress> {
        let counters = broker.recovery_counters();
        let bytes =
            |activity, done| RecoveryProgress::new(activity, RecoveryProgress::BYTES, done, None);
        let mut progress = Vec::new();
        let behind = (broker.under_replicated_partitions() + broker.incoming_partitions()) as u64;
        if behind == 0 {
            self.peak_behind = 0;
            self.idle.catch_up_bytes = counters.catch_up_bytes;
        } else {
            self.peak_behind = self.peak_behind.max(behind);
            let done = self.peak_behind - behind;
            let total = Some(self.peak_behind);
            progress.push(RecoveryProgress::new(
                "catching up",
                "partitions",
                done,
                total,
            ));
            // One large partition keeps that count still for a long time.
            let copied = counters.catch_up_bytes - self.idle.catch_up_bytes;
            progress.push(bytes("copying records", copied));
        }
        if broker.is_replaying() {
            let replayed = counters.replayed_bytes - self.idle.replayed_bytes;
            progress.push(bytes("loading groups and transactions", replayed));
        } else {
            self.idle.replayed_bytes = counters.replayed_bytes;
        }
        let salvaged = broker.salvaged_bytes();
        progress.extend(salvaged.map(|done| bytes("verifying a corrupt log", done)));
        progress
    }
}
