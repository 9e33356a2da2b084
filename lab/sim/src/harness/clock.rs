//! A simulated machine's monotonic clock and wall clock.

use std::time::Duration;

use fastrand::Rng;

use crate::queue::Time;

const MILLION: u64 = 1_000_000;
/// The true wall-clock time at which a run begins, since the Unix epoch.
pub const START_OF_RUN: Duration = Duration::from_secs(20_000 * 86_400);
/// The largest first reading of a monotonic clock: one day.
const MAX_ORIGIN: Time = 86_400 * MILLION;

/// The clocks of a node. The rate belongs to the node. The origin and the wall-clock offset change with each process.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The monotonic clock's rate, in millionths of true time.
    pub rate: u64,
    started: Time,
    /// The monotonic reading at `started`, plus any jumps.
    origin: Duration,
    wall_offset: Time,
}

impl Clock {
    /// A clock whose rate is off by at most `max_drift` millionths.
    pub(super) fn new(max_drift: u64, rng: &mut Rng) -> Self {
        // Bugs show at the extremes.
        let above_slowest = match rng.bool() {
            true => 2 * max_drift * rng.u64(..2),
            false => rng.u64(..=2 * max_drift),
        };
        Clock {
            rate: MILLION - max_drift + above_slowest,
            started: 0,
            origin: Duration::ZERO,
            wall_offset: 0,
        }
    }

    /// Draws the readings of a new process.
    pub(super) fn restart(&mut self, now: Time, max_wall_offset: Time, rng: &mut Rng) {
        self.started = now;
        self.origin = Duration::from_micros(rng.u64(..MAX_ORIGIN));
        self.wall_offset = rng.u64(..=max_wall_offset);
    }

    /// The monotonic clock's reading.
    pub fn monotonic(&self, now: Time) -> Duration {
        self.origin + Duration::from_micros((now - self.started) * self.rate / MILLION)
    }

    /// The first simulation time at which the monotonic clock has this reading. It may be in the past.
    pub fn time_of(&self, reading: Duration) -> Time {
        let elapsed = reading
            .saturating_sub(self.origin)
            .as_nanos()
            .div_ceil(1000);
        let elapsed = (elapsed * u128::from(MILLION)).div_ceil(u128::from(self.rate));
        self.started
            .saturating_add(elapsed.try_into().unwrap_or(Time::MAX))
    }

    /// The wall clock's reading, since the Unix epoch. It has a constant offset and does not drift.
    pub fn wall(&self, now: Time) -> Duration {
        START_OF_RUN + Duration::from_micros(now + self.wall_offset)
    }

    /// Moves the monotonic clock forward.
    pub fn jump(&mut self, by: Duration) {
        self.origin += by;
    }
}
