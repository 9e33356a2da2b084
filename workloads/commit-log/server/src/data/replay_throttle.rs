//! Decides when consumers' cold reads are throttled: only while they delay producers.
//!
//! The signal is the duration of a flush round, which producers wait for on a leader and on a
//! follower. Rounds without unthrottled reads set a baseline. The other rounds add what they take
//! beyond twice the baseline to a cumulative sum (CUSUM), which starts the throttle. If the reads
//! were not the cause, the baseline rises while they are throttled, and the throttle stays off
//! afterwards.

use std::time::Duration;

use quorate_commit_log_core::Millis;

/// The weight of a round in the baseline's moving average is 1/N.
const SMOOTHING: u32 = 16;
/// A delay that is tolerated in addition, because a fast disk's latency doubles for any reason.
const TOLERANCE: Duration = Duration::from_millis(2);
/// The sum at which the throttle starts.
const MAX_DELAY: Duration = Duration::from_millis(60);
/// The most that one round adds, so that a single stall or segment roll starts no throttle.
const MAX_ROUND_DELAY: Duration = Duration::from_millis(20);
/// How long after its start a read and its readahead are assumed to occupy the disk.
const READ_WINDOW: Millis = 500;
/// How long the throttle lasts. Producers pay for each try without it, so it doubles if one fails.
const MIN_HOLD: Millis = 1000;
const MAX_HOLD: Millis = 16_000;

/// The throttle that all consumers of a broker share.
#[derive(Default)]
pub struct ReplayThrottle {
    baseline: Duration,
    /// The cumulative sum.
    delay: Duration,
    /// The end of the last unthrottled read's window.
    reading_until: Millis,
    throttled_until: Millis,
    /// The length of the last throttle.
    hold: Millis,
}

impl ReplayThrottle {
    /// Records the start of a read. Returns whether it must be throttled.
    pub fn begin_read(&mut self, now: Millis) -> bool {
        let is_throttled = now < self.throttled_until;
        if !is_throttled {
            self.reading_until = now + READ_WINDOW;
        }
        is_throttled
    }

    /// Records a flush round that has just ended.
    pub fn record_flush(&mut self, elapsed: Duration, now: Millis) {
        let is_beside_read = now - (elapsed.as_millis() as Millis) < self.reading_until;
        // A baseline from a burst of writes must not stay for the whole of a long replay.
        if !is_beside_read || elapsed < self.baseline / 2 {
            self.baseline = (self.baseline * (SMOOTHING - 1) + elapsed) / SMOOTHING;
        }
        if !is_beside_read || now < self.throttled_until {
            self.delay = Duration::ZERO;
            return;
        }
        let limit = self.baseline * 2 + TOLERANCE;
        self.delay = (self.delay + elapsed.min(limit + MAX_ROUND_DELAY)).saturating_sub(limit);
        if self.delay >= MAX_DELAY {
            self.hold = if now < self.throttled_until + self.hold {
                (2 * self.hold).min(MAX_HOLD)
            } else {
                MIN_HOLD
            };
            self.throttled_until = now + self.hold;
            self.delay = Duration::ZERO;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A broker that flushes without a break.
    #[derive(Default)]
    struct Model {
        throttle: ReplayThrottle,
        now: Millis,
    }

    impl Model {
        fn with_baseline(round: Millis) -> Self {
            let mut model = Self::default();
            for _ in 0..100 {
                model.flush(round);
            }
            model
        }

        fn flush(&mut self, round: Millis) {
            self.now += round;
            self.throttle
                .record_flush(Duration::from_millis(round as u64), self.now);
        }

        /// Replays for 100 s, with these rounds beside unthrottled and throttled reads. Returns the
        /// seconds with the throttle.
        fn replay(&mut self, unthrottled: Millis, throttled: Millis) -> Millis {
            let end = self.now + 100_000;
            let mut total = 0;
            while self.now < end {
                if self.throttle.begin_read(self.now) {
                    total += throttled;
                    self.flush(throttled);
                } else {
                    self.flush(unthrottled);
                }
            }
            total / 1000
        }
    }

    #[test]
    fn a_harmless_replay_is_not_throttled_on_a_fast_or_a_slow_disk() {
        assert_eq!(Model::with_baseline(1).replay(3, 1), 0);
        assert_eq!(Model::with_baseline(30).replay(55, 30), 0);
    }

    #[test]
    fn a_harmful_replay_is_throttled_until_the_disk_keeps_up() {
        let mut model = Model::with_baseline(2);
        assert_eq!(model.replay(30, 3), 99);
        assert!(model.replay(3, 3) <= MAX_HOLD / 1000);
        assert_eq!(model.replay(3, 3), 0);
    }

    #[test]
    fn a_throttle_that_does_not_help_ends() {
        assert_eq!(Model::with_baseline(2).replay(30, 30), 1);
    }

    #[test]
    fn isolated_stalls_start_no_throttle() {
        let mut model = Model::with_baseline(2);
        for _ in 0..5 {
            assert_eq!(model.replay(2, 2), 0);
            model.flush(3000);
        }
    }

    #[test]
    fn the_baseline_falls_during_a_replay() {
        let mut model = Model::with_baseline(50);
        assert_eq!(model.replay(2, 2), 0);
        assert_eq!(model.replay(30, 3), 99);
    }
}
