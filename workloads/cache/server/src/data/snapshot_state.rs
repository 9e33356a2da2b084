//! What the data thread knows about snapshots and the log.

use std::rc::Rc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use quorate_cache_core::{Millis, Snapshot};
use tokio::sync::Notify;

use crate::backends::LogWriter;

#[derive(Default)]
pub(super) enum Phase {
    #[default]
    Disabled,
    Loading,
    Serving,
    /// The last snapshot has begun, so no more writes may be acknowledged.
    Stopping,
}

/// The state of persistence on the data thread.
#[derive(Default)]
pub struct Snapshots {
    pub(super) phase: Phase,
    /// The snapshot in progress, and the time of its latest chunk.
    pub(super) current: Option<(Snapshot, Instant)>,
    /// Writes wait while a snapshot or the log lags by this much.
    pub(super) max_unsaved_bytes: usize,
    /// Memory that stays free, so that a snapshot evicts no keys.
    pub reserved_bytes: usize,
    pub(super) waiting: Vec<Waker>,
    pub(super) saves: Saves,
    pub(super) log: Option<LogWriter>,
    /// Wakes the task that feeds the log.
    pub(super) log_needed: Rc<Notify>,
}

/// This process's attempts to save a snapshot.
#[derive(Clone, Copy, Default)]
pub struct Saves {
    /// Set from `BGSAVE` until the next one starts.
    pub is_requested: bool,
    pub running_since: Option<Instant>,
    pub last_end: Option<Instant>,
    pub last_duration: Option<Duration>,
    pub has_failed: bool,
    pub last_success: Option<Millis>,
    /// The number of successes.
    pub count: u64,
}

impl Saves {
    pub fn is_in_progress(&self) -> bool {
        self.is_requested || self.running_since.is_some()
    }
}

impl Snapshots {
    /// Wakes `cx` when writes may continue, or the log has advanced.
    pub fn wake_later(&mut self, cx: &Context<'_>) {
        self.waiting.push(cx.waker().clone());
    }
}
