//! Throttles bulk reads while the file system is being written, so that fsyncs do not queue behind them on the disk.
//!
//! A read is split into small steps, which bounds how long one delays an fsync. A pause as long as the step follows, so the
//! throttle adapts to the disk without a configured rate. Steps grow with the write rate, so that a reader that lags behind the
//! writers can catch up.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Reads are throttled for this long after a write.
const RECENT_MS: u64 = 1000;
const MIN_STEP_BYTES: usize = 128 << 10;
/// Each written byte lets a reader take this many more, without a pause.
const CATCH_UP_FACTOR: usize = 2;
/// A faster step was probably served from the page cache. In any case it delayed no fsync noticeably.
const MIN_PAUSE: Duration = Duration::from_micros(100);
/// Keeps the throttle from doubling a stall of the disk.
const MAX_PAUSE: Duration = Duration::from_millis(20);

/// The writes to all files of a file system.
#[derive(Debug)]
pub struct WriteActivity {
    started: Instant,
    /// In milliseconds since `started`.
    recent_until: AtomicU64,
    bytes: AtomicU64,
}

impl WriteActivity {
    pub fn new(now: Instant) -> Self {
        Self {
            started: now,
            recent_until: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        }
    }

    pub fn record(&self, bytes: usize, now: Instant) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
        self.recent_until
            .store(self.millis(now) + RECENT_MS, Relaxed);
    }

    pub fn is_recent(&self, now: Instant) -> bool {
        self.millis(now) < self.recent_until.load(Relaxed)
    }

    fn millis(&self, now: Instant) -> u64 {
        now.duration_since(self.started).as_millis() as u64
    }
}

/// Sizes the steps of one read.
pub struct ReadThrottle<'a> {
    writes: &'a WriteActivity,
    /// The written bytes at the previous step.
    written: u64,
}

impl<'a> ReadThrottle<'a> {
    pub fn new(writes: &'a WriteActivity) -> Self {
        Self {
            writes,
            written: writes.bytes.load(Relaxed),
        }
    }

    pub fn next_step(&mut self) -> Step {
        let before = std::mem::replace(&mut self.written, self.writes.bytes.load(Relaxed));
        Step {
            bytes: MIN_STEP_BYTES + CATCH_UP_FACTOR * (self.written - before) as usize,
        }
    }
}

/// One request to the disk.
pub struct Step {
    pub bytes: usize,
}

impl Step {
    /// The pause that follows if the step took this long.
    pub fn pause_after(&self, elapsed: Duration) -> Duration {
        let pause = elapsed.mul_f64(MIN_STEP_BYTES as f64 / self.bytes as f64);
        match pause < MIN_PAUSE {
            true => Duration::ZERO,
            false => pause.min(MAX_PAUSE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_throttled_only_for_a_second_after_a_write() {
        let started = Instant::now();
        let at = |millis| started + Duration::from_millis(millis);
        let writes = WriteActivity::new(started);
        assert!(!writes.is_recent(at(0)));
        writes.record(1, at(5000));
        assert!(writes.is_recent(at(5999)));
        assert!(!writes.is_recent(at(6000)));
    }

    #[test]
    fn the_pause_equals_the_step_except_for_cache_hits_and_stalls() {
        let step = ReadThrottle::new(&WriteActivity::new(Instant::now())).next_step();
        for (elapsed, pause) in [(20, 0), (1000, 1000), (5_000_000, 20_000)] {
            assert_eq!(
                step.pause_after(Duration::from_micros(elapsed)).as_micros(),
                pause
            );
        }
    }

    #[test]
    fn a_step_grows_by_twice_the_bytes_written_since_the_previous_one() {
        let now = Instant::now();
        let writes = WriteActivity::new(now);
        writes.record(1 << 30, now);
        let mut throttle = ReadThrottle::new(&writes);
        assert_eq!(throttle.next_step().bytes, 128 << 10);
        writes.record(192 << 10, now);
        let step = throttle.next_step();
        assert_eq!(step.bytes, 512 << 10);
        assert_eq!(
            step.pause_after(Duration::from_millis(4)),
            Duration::from_millis(1)
        );
        assert_eq!(throttle.next_step().bytes, 128 << 10);
    }
}
