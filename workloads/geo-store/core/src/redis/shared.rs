//! The state of Redis commands that is not stored.

use std::time::Duration;

use super::cursors::Cursors;

/// What a member's Redis commands share, on whichever thread they run.
pub struct Shared {
    pub(super) cursors: Cursors,
    pub(super) stopwatch: quorate_lua::Stopwatch,
}

impl Shared {
    /// `stopwatch` reads a monotonic clock, for the time limit of scripts.
    pub fn new(stopwatch: quorate_lua::Stopwatch) -> Self {
        Self {
            cursors: Default::default(),
            stopwatch,
        }
    }
}

impl Default for Shared {
    fn default() -> Self {
        Self::new(|| Duration::ZERO)
    }
}
