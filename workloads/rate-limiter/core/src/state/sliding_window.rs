//! The RateLimiter's sliding window counter: approximates a sliding window from the counts of two fixed windows.

use super::counter_state::{CounterState, MAX_TRANSIT_TIME, SlidingLogCapacity};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The usage in the current and the previous window. The boundaries follow the clock of the first owner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SlidingWindow {
    start: Micros,
    previous: u32,
    used: u32,
}

/// The time left in the window at which the weighted `taken` hits of the previous window have shrunk to `free`.
fn left_when(taken: u32, free: u32, length: Micros) -> Micros {
    let left = u128::from(free) * u128::from(length) / u128::from(taken.max(1));
    left.min(length.into()) as Micros
}

impl SlidingWindow {
    /// Encodes the state relative to `now`. The windows keep their boundaries on the recipient's clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend(now.saturating_sub(self.start).to_be_bytes());
        out.extend(self.previous.to_be_bytes());
        out.extend(self.used.to_be_bytes());
    }

    pub fn read(reader: &mut Reader<'_>, now: Micros) -> Result<Self, Malformed> {
        Ok(Self {
            start: now.saturating_sub(reader.u64()?),
            previous: reader.u32()?,
            used: reader.u32()?,
        })
    }

    /// Adds separate usage. The later window boundaries apply, so that no hit expires sooner than it would have.
    pub fn add(&mut self, other: Self, other_expires_at: Micros) {
        let windows = other.windows_in_use();
        if self.windows_in_use() == 0 {
            *self = other;
        } else if let Some(length) = other_expires_at
            .saturating_sub(other.start)
            .checked_div(windows)
        {
            let (earlier, later) = match self.start <= other.start {
                true => (*self, other),
                false => (other, *self),
            };
            let (previous, used) = match later.start - earlier.start < length {
                true => (earlier.previous, earlier.used),
                false => (earlier.used, 0),
            };
            *self = Self {
                start: later.start,
                previous: later.previous.saturating_add(previous),
                used: later.used.saturating_add(used),
            };
        }
    }

    /// Merges two copies of one counter: the later window wins, and within one window the higher usage.
    pub fn merge(&mut self, other: Self, other_expires_at: Micros) {
        // Skewed clocks disagree on when a window began. A copy lasts for at most two windows, so
        // this is at most half the distance to the next one.
        let max_skew = other_expires_at.saturating_sub(other.start) / 4;
        if self.start.abs_diff(other.start) < max_skew.max(MAX_TRANSIT_TIME) {
            self.previous = self.previous.max(other.previous);
            self.used = self.used.max(other.used);
        } else if other.start > self.start {
            *self = other;
        }
    }

    /// For how many windows from `start` the usage counts.
    fn windows_in_use(&self) -> u64 {
        match (self.used, self.previous) {
            (0, 0) => 0,
            (0, _) => 1,
            _ => 2,
        }
    }

    fn left(&self, quota: &Quota, now: Micros) -> Micros {
        quota.length() - (now - self.start)
    }
}

impl CounterState for SlidingWindow {
    fn advance(&mut self, quota: &Quota, now: Micros, _: &mut SlidingLogCapacity) {
        let length = quota.length();
        let next = self.start.saturating_add(length);
        if next <= now {
            let is_next = now < next.saturating_add(length);
            *self = Self {
                start: if is_next { next } else { now - now % length },
                previous: if is_next { self.used } else { 0 },
                used: 0,
            };
        }
    }

    fn remaining(&self, quota: &Quota, now: Micros) -> u32 {
        let weight = u128::from(self.previous) * u128::from(self.left(quota, now));
        // At most `previous`, which is a `u32`.
        let carried = weight.div_ceil(quota.length().into()) as u32;
        quota
            .limit
            .saturating_sub(carried)
            .saturating_sub(self.used)
    }

    fn retry_after(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        let free = quota.limit.checked_sub(cost)?;
        if cost <= self.remaining(quota, now) {
            return Some(0);
        }
        let (length, left) = (quota.length(), self.left(quota, now));
        Some(match free.checked_sub(self.used) {
            Some(free) => left - left_when(self.previous, free, length),
            // The current usage alone is too high. It starts to decay in the next window.
            None => left.saturating_add(length - left_when(self.used, free, length)),
        })
    }

    fn consume(&mut self, _: &Quota, _: Micros, cost: u32, _: &mut SlidingLogCapacity) {
        self.used = self.used.saturating_add(cost);
    }

    fn refund(&mut self, _: &Quota, cost: u32, _: &mut SlidingLogCapacity) {
        self.used = self.used.saturating_sub(cost);
    }

    fn reset_at(&self, quota: &Quota) -> Micros {
        match self.windows_in_use() {
            0 => 0,
            windows => self
                .start
                .saturating_add(quota.length().saturating_mul(windows)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reference::{Reference, check, quotas, steps};
    use super::*;
    use crate::Algorithm;

    /// Reference implementation that keeps every allowed request and recounts both windows.
    struct FullHistory {
        quota: Quota,
        taken: Vec<(Micros, u32)>,
    }

    impl Reference for FullHistory {
        fn new(quota: Quota) -> Self {
            let taken = Vec::new();
            Self { quota, taken }
        }

        fn admits(&mut self, now: Micros, cost: u32) -> bool {
            let length = self.quota.length();
            let number = now / length;
            let within = |number: Micros| {
                let taken = self.taken.iter().filter(|(at, _)| at / length == number);
                u128::from(taken.map(|(_, cost)| cost).sum::<u32>())
            };
            let (whole, left) = (u128::from(length), u128::from(length - now % length));
            let parts = within(number - 1) * left + (within(number) + u128::from(cost)) * whole;
            let admits = parts <= u128::from(self.quota.limit) * whole;
            self.taken.extend(admits.then_some((now, cost)));
            admits
        }
    }

    proptest! {
        #[test]
        fn agrees_with_the_full_history(
            quota in quotas(Algorithm::SlidingWindow), steps in steps(),
        ) {
            check::<FullHistory>(quota, &steps);
        }
    }
}
