//! When a snapshot is due.

use std::time::Duration;

/// The longest pause after a failed snapshot.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The pause between snapshots that free space, as a multiple of their duration, and at least.
const RECLAIM_PAUSE_FACTOR: u32 = 5;
const MIN_RECLAIM_PAUSE: Duration = Duration::from_secs(2);

pub struct Schedule {
    pub interval: Duration,
    /// A larger log is compacted, which bounds the disk space and the time of a restart.
    pub max_log_bytes: u64,
}

/// The latest attempt to save a snapshot.
#[derive(Clone, Copy, Default)]
pub struct Attempt {
    /// The time since its end.
    pub age: Duration,
    pub duration: Duration,
    pub has_failed: bool,
}

impl Schedule {
    /// `may_heal_log` says that the log refuses writes, and that a snapshot could change that.
    pub fn is_due(&self, last: Attempt, log_bytes: u64, may_heal_log: bool) -> bool {
        let pause = if may_heal_log {
            MIN_RECLAIM_PAUSE.max(last.duration * RECLAIM_PAUSE_FACTOR)
        } else if last.has_failed {
            RETRY_DELAY
        } else if log_bytes > self.max_log_bytes {
            Duration::ZERO
        } else {
            self.interval
        };
        last.age >= pause.min(self.interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_log_is_compacted_at_once_unless_that_has_just_failed() {
        let schedule = Schedule {
            interval: Duration::from_secs(300),
            max_log_bytes: 10,
        };
        let saved = Attempt {
            age: MIN_RECLAIM_PAUSE,
            ..Attempt::default()
        };
        let failed = Attempt {
            has_failed: true,
            ..saved
        };
        assert!(!schedule.is_due(saved, 10, false));
        assert!(schedule.is_due(saved, 11, false));
        assert!(!schedule.is_due(failed, 11, false));
        assert!(schedule.is_due(failed, 0, true));
    }
}
