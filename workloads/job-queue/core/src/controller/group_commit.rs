//! Group commit. A commit costs each member an fsync, whatever its size. Concurrent callers tend to
//! call again right after their replies, so the next commit waits briefly for them.

use std::time::Duration;

const MAX_DELAY: Duration = Duration::from_millis(4);
/// With fewer concurrent callers, a delay would only add latency.
const MIN_CALLERS: usize = 4;
/// A larger batch saves little more.
const MAX_CALLERS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct GroupCommit {
    /// The calls since the last batch was taken.
    calls: usize,
    expected_calls: usize,
    deadline: Option<Duration>,
}

impl GroupCommit {
    pub fn on_call(&mut self) {
        self.calls += 1;
    }

    pub fn on_committed(&mut self, replies: usize, now: Duration) {
        self.expected_calls = (self.calls + replies).min(MAX_CALLERS);
        self.deadline = (self.expected_calls >= MIN_CALLERS).then_some(now + MAX_DELAY);
    }

    /// Begins the next batch, unless it has to wait.
    pub fn try_begin(&mut self, now: Duration) -> bool {
        let is_due = self.calls >= self.expected_calls || self.deadline.is_none_or(|at| at <= now);
        if is_due {
            *self = Self::default();
        }
        is_due
    }

    /// When the current wait ends.
    pub fn deadline(&self) -> Option<Duration> {
        self.deadline
    }
}
