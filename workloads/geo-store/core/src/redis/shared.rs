//! The state of Redis commands that is not stored.

use std::time::Duration;

use super::cursors::Cursors;
use super::pop_positions::PopPositions;

/// Counts this member's subscriptions that match a channel.
type CountSubscribers = Box<dyn Fn(&[u8]) -> usize + Send + Sync>;

/// What a member's Redis commands share, on whichever thread they run.
pub struct Shared {
    pub(super) cursors: Cursors,
    pub(super) pop_positions: PopPositions,
    pub count_subscribers: CountSubscribers,
    pub(super) stopwatch: quorate_lua::Stopwatch,
}

impl Shared {
    /// `stopwatch` reads a monotonic clock, for the time limit of scripts.
    pub fn new(stopwatch: quorate_lua::Stopwatch) -> Self {
        Self {
            cursors: Default::default(),
            pop_positions: Default::default(),
            count_subscribers: Box::new(|_| 0),
            stopwatch,
        }
    }
}

impl Default for Shared {
    fn default() -> Self {
        Self::new(|| Duration::ZERO)
    }
}
