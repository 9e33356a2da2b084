//! A timeline of acknowledged writes, for fault test clients that keep counts instead of a history.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Samples of the acknowledged write count. Times are microseconds since `begin`.
#[derive(Debug)]
pub struct Progress {
    begun: Instant,
    counts: Mutex<Vec<Count>>,
}

#[derive(Clone, Copy, Debug)]
struct Count {
    at: u64,
    writes: u64,
    /// The latency of a write that was acknowledged since the previous sample.
    waited: u64,
}

impl Progress {
    /// Starts the clock.
    #[must_use]
    pub fn begin() -> Arc<Self> {
        Arc::new(Self {
            begun: Instant::now(),
            counts: Mutex::default(),
        })
    }

    /// The current time.
    pub fn now(&self) -> u64 {
        self.begun.elapsed().as_micros() as u64
    }

    /// Records the total of acknowledged writes. `waited` is the latency of one of the new ones, or 0 if unknown.
    pub fn count(&self, writes: u64, waited: u64) {
        let at = self.now();
        self.counts().push(Count { at, writes, waited });
    }

    /// How many writes were acknowledged in this time.
    pub fn acknowledged(&self, from: u64, to: u64) -> usize {
        let counts = self.counts();
        let by = |time: u64| {
            let later = counts.partition_point(|count| count.at <= time);
            later.checked_sub(1).map_or(0, |at| counts[at].writes)
        };
        by(to).saturating_sub(by(from)) as usize
    }

    /// The longest gap between acknowledged writes in this interval, or the longest latency if that is greater.
    pub fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        let counts = self.counts();
        let before = counts.partition_point(|count| count.at <= from);
        let (mut last, mut longest) = (from, 0);
        let mut writes = before.checked_sub(1).map_or(0, |at| counts[at].writes);
        for count in counts[before..].iter().take_while(|count| count.at <= to) {
            if count.writes > writes {
                longest = longest.max(count.at - last).max(count.waited);
                (last, writes) = (count.at, count.writes);
            }
        }
        longest.max(to - last)
    }

    fn counts(&self) -> MutexGuard<'_, Vec<Count>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_without_writes_are_found() {
        let progress = Progress::begin();
        for (at, writes, waited) in [(10, 5, 0), (20, 5, 0), (40, 9, 0), (50, 10, 35)] {
            let count = Count { at, writes, waited };
            progress.counts().push(count);
        }
        assert_eq!(progress.acknowledged(0, 100), 10);
        assert_eq!(progress.acknowledged(10, 45), 4);
        assert_eq!(progress.longest_without_writes(10, 45), 30);
        assert_eq!(progress.longest_without_writes(0, 60), 35);
        assert_eq!(progress.longest_without_writes(0, 100), 50);
    }
}
