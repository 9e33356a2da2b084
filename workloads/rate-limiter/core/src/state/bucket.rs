//! The RateLimiter's token bucket and leaky bucket, both implemented as GCRA (the generic cell rate algorithm).
//!
//! The limit can be edited while a bucket is in use, and the usage is kept. A higher refill rate applies from the next access.
//! A lower one applies once the usage fits the new burst: otherwise lowering 1,000,000 an hour to 10 could block a client for
//! years.

use super::counter_state::{CounterState, SlidingLogCapacity};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The GCRA state. Packed, so that a counter fits one cache line.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed(8))]
pub(crate) struct Bucket {
    /// The theoretical arrival time (TAT), in microseconds times `rate`. The scaling avoids all rounding.
    tat: u128,
    /// The limit at which it drains. After an edit this may be higher than the quota's.
    rate: u32,
}

/// Scaled time units per microsecond.
fn rate(quota: &Quota) -> u32 {
    quota.limit.max(1)
}

/// The emission interval of one hit, in scaled time units.
fn emission_interval(quota: &Quota) -> u128 {
    quota.length().into()
}

fn rounded(micros: u128) -> Micros {
    micros.try_into().unwrap_or(Micros::MAX)
}

impl Bucket {
    /// Encodes the state relative to `now`, for a member with another clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend(self.usage(now).to_be_bytes());
        out.extend(self.rate.to_be_bytes());
    }

    pub fn read(reader: &mut Reader<'_>, now: Micros) -> Result<Self, Malformed> {
        let (ahead, rate) = (u128::from_be_bytes(reader.bytes()?), reader.u32()?);
        Ok(Self::new(ahead, rate, now))
    }

    pub fn add(&mut self, other: Self, now: Micros) {
        let own = self.usage(now);
        let rate = match own {
            0 => other.rate,
            _ => other.rate.max(self.rate),
        };
        *self = Self::new(own.saturating_add(other.usage(now)), rate, now);
    }

    /// Merges two copies of one counter: the higher usage wins.
    pub fn merge(&mut self, other: Self, now: Micros) {
        if other.usage(now) > self.usage(now) {
            *self = other;
        }
    }

    fn new(ahead: u128, rate: u32, now: Micros) -> Self {
        let tat = ahead.saturating_add(u128::from(now) * u128::from(rate));
        Self { tat, rate }
    }

    /// The usage, in requests times the window's length. It does not depend on the limit.
    fn usage(&self, now: Micros) -> u128 {
        self.tat
            .saturating_sub(u128::from(now) * u128::from(self.rate))
    }

    /// How long this much usage takes to drain.
    fn drain_time(&self, usage: u128) -> Micros {
        rounded(usage.div_ceil(self.rate.max(1).into()))
    }

    /// The leaky bucket's delay: how long the current usage takes to drain.
    pub fn delay(&self, quota: &Quota, now: Micros) -> Micros {
        rounded(self.usage(now).div_ceil(rate(quota).into()))
    }
}

impl CounterState for Bucket {
    fn advance(&mut self, quota: &Quota, now: Micros, _: &mut SlidingLogCapacity) {
        if self.rate != 0 && self.rate < rate(quota) {
            *self = Self::new(self.usage(now), rate(quota), now);
        }
    }

    fn remaining(&self, quota: &Quota, now: Micros) -> u32 {
        let max = u128::from(quota.capacity()) * emission_interval(quota);
        // At most the capacity, which is a `u32`.
        (max.saturating_sub(self.usage(now)) / emission_interval(quota)) as u32
    }

    fn retry_after(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        let room = quota.capacity().checked_sub(cost)?;
        let over = self
            .usage(now)
            .saturating_sub(u128::from(room) * emission_interval(quota));
        Some(self.drain_time(over))
    }

    fn consume(&mut self, quota: &Quota, now: Micros, cost: u32, _: &mut SlidingLogCapacity) {
        let ahead = self.usage(now);
        let pace = match ahead > u128::from(quota.capacity()) * emission_interval(quota) {
            true => self.rate.max(rate(quota)),
            false => rate(quota),
        };
        let ahead = ahead.saturating_add(u128::from(cost) * emission_interval(quota));
        *self = Self::new(ahead, pace, now);
    }

    fn refund(&mut self, quota: &Quota, cost: u32, _: &mut SlidingLogCapacity) {
        let less = u128::from(cost) * emission_interval(quota);
        self.tat = self.tat.saturating_sub(less);
    }

    fn reset_at(&self, _: &Quota) -> Micros {
        self.drain_time(self.tat)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reference::{NOW, Reference, check, quotas, steps};
    use super::*;
    use crate::Algorithm;

    /// A classic token bucket. One token has as many parts as the window has microseconds.
    struct Tokens {
        quota: Quota,
        parts: u128,
        last: Micros,
    }

    impl Reference for Tokens {
        fn new(quota: Quota) -> Self {
            let parts = u128::from(quota.burst) * u128::from(quota.length());
            let last = 0;
            Self { quota, parts, last }
        }

        fn admits(&mut self, now: Micros, cost: u32) -> bool {
            let one = u128::from(self.quota.length());
            let back = u128::from(now - self.last) * u128::from(self.quota.limit);
            self.parts = (self.parts + back).min(u128::from(self.quota.burst) * one);
            self.last = now;
            let rest = self.parts.checked_sub(u128::from(cost) * one);
            self.parts = rest.unwrap_or(self.parts);
            rest.is_some()
        }
    }

    proptest! {
        #[test]
        fn gcra_agrees_with_a_token_bucket(
            quota in quotas(Algorithm::TokenBucket), steps in steps(),
        ) {
            check::<Tokens>(quota, &steps);
        }
    }

    #[test]
    fn leaky_bucket_delays_space_requests_evenly() {
        let quota = Quota::new(Algorithm::LeakyBucket, 4, crate::Unit::Second);
        let (mut bucket, mut room) = (Bucket::default(), SlidingLogCapacity::new(0));
        let mut release_times = Vec::new();
        for after in [0, 0, 0, 100_000, 2_000_000] {
            release_times.push(after + bucket.delay(&quota, NOW + after));
            bucket.consume(&quota, NOW + after, 1, &mut room);
        }
        assert_eq!(release_times, [0, 250_000, 500_000, 750_000, 2_000_000]);
    }

    #[test]
    fn a_lowered_limit_blocks_for_at_most_the_old_refill_time() {
        const HOUR: Micros = 3_600_000_000;
        let [old, new] = [1_000_000, 10]
            .map(|limit| Quota::new(Algorithm::TokenBucket, limit, crate::Unit::Hour));
        let (mut bucket, mut room) = (Bucket::default(), SlidingLogCapacity::new(0));
        bucket.consume(&old, NOW, 499_999, &mut room);
        bucket.advance(&new, NOW, &mut room);
        // As when gossip or an expired lease adds to it.
        bucket.consume(&new, NOW, 1, &mut room);
        assert_eq!(bucket.remaining(&new, NOW), 0);
        assert_eq!(bucket.retry_after(&new, NOW, 10), Some(HOUR / 2));
        let later = NOW + HOUR / 2;
        bucket.consume(&new, later, 10, &mut room);
        assert_eq!(bucket.retry_after(&new, later, 1), Some(HOUR / 10));
    }

    #[test]
    fn copies_from_before_and_after_an_edit_merge_by_usage() {
        let used = |limit, cost| {
            let quota = Quota::new(Algorithm::TokenBucket, limit, crate::Unit::Day);
            let mut bucket = Bucket::default();
            bucket.consume(&quota, NOW, cost, &mut SlidingLogCapacity::new(0));
            bucket
        };
        let quota = Quota::new(Algorithm::TokenBucket, 20, crate::Unit::Day);
        for (own, other) in [(used(20, 3), used(10, 7)), (used(10, 7), used(20, 3))] {
            let (mut joined, mut added) = (own, own);
            joined.merge(other, NOW);
            added.add(other, NOW);
            assert_eq!(
                (joined.remaining(&quota, NOW), added.remaining(&quota, NOW)),
                (13, 10)
            );
        }
    }

    #[test]
    fn zero_limit_allows_nothing() {
        let quota = Quota::new(Algorithm::TokenBucket, 0, crate::Unit::Second);
        assert_eq!(Bucket::default().remaining(&quota, 1), 0);
        assert_eq!(Bucket::default().retry_after(&quota, 1, 1), None);
    }

    #[test]
    fn refund_restores_tokens() {
        let quota = Quota::new(Algorithm::TokenBucket, 10, crate::Unit::Minute);
        let (mut bucket, mut room) = (Bucket::default(), SlidingLogCapacity::new(0));
        bucket.consume(&quota, NOW, 10, &mut room);
        bucket.refund(&quota, 4, &mut room);
        assert_eq!(bucket.remaining(&quota, NOW), 4);
    }
}
