//! The state of Redis commands that is not stored.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::ScriptLimits;
use super::cursors::Cursors;
use super::pop_positions::PopPositions;

/// A step that has run for this long is slow.
pub(crate) const SLOW_STEP: Duration = Duration::from_millis(100);

/// Counts this member's subscriptions that match a channel.
type CountSubscribers = Box<dyn Fn(&[u8]) -> usize + Send + Sync>;
type OnAbort = Box<dyn Fn(&str) + Send + Sync>;

/// What a member's Redis commands share, on whichever thread they run.
pub struct Shared {
    pub(super) cursors: Cursors,
    pub(super) pop_positions: PopPositions,
    pub count_subscribers: CountSubscribers,
    pub script_limits: ScriptLimits,
    /// Shrinks the member's caches until the step ends. A large step calls it repeatedly.
    pub release_caches: Box<dyn Fn() + Send + Sync>,
    /// Receives the error of each script that has exceeded a limit.
    pub on_abort: OnAbort,
    pub(crate) stopwatch: quorate_lua::Stopwatch,
    busy_until_ms: AtomicU64,
}

impl Shared {
    /// `stopwatch` reads a monotonic clock, for the time limit of scripts.
    pub fn new(stopwatch: quorate_lua::Stopwatch) -> Self {
        Self {
            cursors: Default::default(),
            pop_positions: Default::default(),
            count_subscribers: Box::new(|_| 0),
            script_limits: ScriptLimits::MIN,
            release_caches: Box::new(|| {}),
            on_abort: Box::new(|_| {}),
            stopwatch,
            busy_until_ms: AtomicU64::new(0),
        }
    }

    /// Whether a slow step is making progress, or is probably still being stored and replicated.
    pub fn is_busy(&self) -> bool {
        (self.stopwatch)() < Duration::from_millis(self.busy_until_ms.load(Relaxed))
    }

    /// Notes that a step which began at `since` holds `bytes`, and will make progress by `deadline`.
    /// A step that hangs on its disk therefore stops being busy.
    pub(super) fn note_progress(&self, since: Duration, deadline: Duration, bytes: usize) {
        let is_large = bytes > self.script_limits.write_bytes / 4;
        if is_large {
            (self.release_caches)();
        }
        let elapsed = (self.stopwatch)().saturating_sub(since);
        if elapsed >= SLOW_STEP {
            let until_ms = (deadline + elapsed).as_millis() as u64;
            self.busy_until_ms.fetch_max(until_ms, Relaxed);
        }
    }
}

impl Default for Shared {
    fn default() -> Self {
        Self::new(|| Duration::ZERO)
    }
}
