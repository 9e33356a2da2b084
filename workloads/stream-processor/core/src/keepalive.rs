//! Keeps a worker from counting as failed while one of its polls takes long.
//!
//! Another thread repeats the worker's last report, but only while the worker's count of steps
//! rises. A worker that hangs, in a read of its disk or in a lock, therefore still falls silent.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::config::Config;
use crate::io::Effect;
use crate::message::Report;
use crate::planted::planted;

/// Counts a worker's accesses to state and its batches of rows, shared between clones. The worker
/// never reads it, so it stays deterministic.
#[derive(Clone, Debug, Default)]
pub struct Steps(Arc<AtomicU64>);

impl Steps {
    /// Counts a step. Only the worker's thread calls this, so it needs no atomic addition.
    pub fn add(&self) {
        self.0.store(self.get().wrapping_add(1), Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A worker's latest report.
pub struct LastReport {
    pub(crate) report: Report,
    /// The members through which it reaches the coordinator, even if that has changed since.
    pub(crate) recipients: Vec<String>,
}

/// Watches one worker.
pub struct Keepalive {
    steps: Steps,
    seen_steps: u64,
    /// The sequence number of the last report, and when it was first seen.
    seen_report: (u64, Duration),
}

impl Keepalive {
    /// Watches the worker that has this configuration.
    pub fn new(config: &Config) -> Self {
        Self {
            steps: config.steps.clone(),
            seen_steps: 0,
            seen_report: (0, Duration::ZERO),
        }
    }

    /// Due at each [`Config::heartbeat_interval`]. Returns the reports to send, if the worker has
    /// worked since the previous call and has sent none itself.
    pub fn poll(&mut self, last: &LastReport, now: Duration) -> Vec<Effect> {
        let steps = self.steps.get();
        let has_worked = std::mem::replace(&mut self.seen_steps, steps) != steps;
        let (sequence, since) = self.seen_report;
        if sequence != last.report.sequence {
            self.seen_report = (last.report.sequence, now);
            return Vec::new();
        }
        if !has_worked && !planted!(KeepaliveIgnoresSteps) {
            return Vec::new();
        }
        let report = Report {
            busy_ms: (now - since).as_millis() as u64,
            ..last.report.clone()
        };
        let recipients = last.recipients.iter().cloned();
        recipients.map(|member| report.send_to(member)).collect()
    }
}
