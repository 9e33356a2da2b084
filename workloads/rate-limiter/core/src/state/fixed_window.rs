//! The RateLimiter's fixed window counter, aligned to the calendar.

use super::counter_state::{CounterState, MAX_TRANSIT_TIME, SlidingLogCapacity};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The current window's end and usage.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FixedWindow {
    ends: Micros,
    used: u32,
}

impl FixedWindow {
    /// Encodes the state relative to `now`. The window keeps its end, whatever the recipient's clock says.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend(self.ends.saturating_sub(now).to_be_bytes());
        out.extend(self.used.to_be_bytes());
    }

    pub fn read(reader: &mut Reader<'_>, now: Micros) -> Result<Self, Malformed> {
        Ok(Self {
            ends: now.saturating_add(reader.u64()?),
            used: reader.u32()?,
        })
    }

    /// Adds separate usage. The later end applies, so that no hit expires sooner than it would have.
    pub fn add(&mut self, other: Self, now: Micros) {
        if self.ends <= now {
            *self = other;
        } else if other.ends > now {
            self.used = self.used.saturating_add(other.used);
            self.ends = self.ends.max(other.ends);
        }
    }

    /// Merges two copies of one counter: the later window wins, and within one window the higher usage.
    pub fn merge(&mut self, other: Self, now: Micros) {
        if self.ends.abs_diff(other.ends) < MAX_TRANSIT_TIME {
            self.used = self.used.max(other.used);
        } else if self.ends.min(other.ends) > now.saturating_add(MAX_TRANSIT_TIME) {
            // Both are open, so they are one window as two skewed clocks see it.
            if other.used > self.used {
                *self = other;
            }
        } else if other.ends > self.ends {
            *self = other;
        }
    }
}

impl CounterState for FixedWindow {
    fn advance(&mut self, quota: &Quota, now: Micros, _: &mut SlidingLogCapacity) {
        if self.ends <= now {
            let ends = quota.window.end(now);
            *self = Self { ends, used: 0 };
        }
    }

    fn remaining(&self, quota: &Quota, _: Micros) -> u32 {
        quota.limit.saturating_sub(self.used)
    }

    fn retry_after(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        match cost {
            _ if cost > quota.limit => None,
            _ if cost <= self.remaining(quota, now) => Some(0),
            _ => Some(self.ends - now),
        }
    }

    fn consume(&mut self, _: &Quota, _: Micros, cost: u32, _: &mut SlidingLogCapacity) {
        self.used = self.used.saturating_add(cost);
    }

    fn refund(&mut self, _: &Quota, cost: u32, _: &mut SlidingLogCapacity) {
        self.used = self.used.saturating_sub(cost);
    }

    fn reset_at(&self, _: &Quota) -> Micros {
        match self.used {
            0 => 0,
            _ => self.ends,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reference::{Reference, check, quotas, steps};
    use super::*;
    use crate::Algorithm;

    /// Reference implementation that keeps every allowed request.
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
            let window = |at: Micros| at / self.quota.length();
            let same = self
                .taken
                .iter()
                .filter(|(at, _)| window(*at) == window(now));
            let admits = same.map(|(_, cost)| cost).sum::<u32>() + cost <= self.quota.limit;
            self.taken.extend(admits.then_some((now, cost)));
            admits
        }
    }

    proptest! {
        #[test]
        fn agrees_with_the_full_history(
            quota in quotas(Algorithm::FixedWindow), steps in steps(),
        ) {
            check::<FullHistory>(quota, &steps);
        }
    }
}
