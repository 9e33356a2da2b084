//! What the data thread knows about the snapshot in progress.

use std::task::{Context, Waker};
use std::time::Instant;

use quorate_cache_core::Snapshot;

#[derive(Default)]
pub(super) enum Phase {
    #[default]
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
    /// Writes wait while a snapshot lags by this much.
    pub(super) max_unsaved_bytes: usize,
    /// Memory that stays free, so that a snapshot evicts no keys.
    pub reserved_bytes: usize,
    pub(super) waiting: Vec<Waker>,
}

impl Snapshots {
    /// Wakes `cx` when writes may continue.
    pub fn wake_later(&mut self, cx: &Context<'_>) {
        self.waiting.push(cx.waker().clone());
    }
}
