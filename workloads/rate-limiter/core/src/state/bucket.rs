//! Token bucket and leaky bucket, both implemented as GCRA (the generic cell rate algorithm).
//!
//! The limit can be edited while a bucket is in use, and the usage is kept. A higher refill rate applies from the next access.
//! A lower one applies once the usage fits the new burst: otherwise lowering 1,000,000 an hour to 10 could block a client for
//! years.

use super::{Count, Room};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The GCRA state. Packed, so that a counter fits one cache line.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed(8))]
pub(crate) struct Bucket {
    /// The theoretical arrival time (TAT), in microseconds times `rate`. The scaling avoids all rounding.
    ends: u128,
    /// The limit at which it drains. After an edit this may be higher than the quota's.
    pace: u32,
}

/// Scaled time units per microsecond.
fn pace(quota: &Quota) -> u32 {
    quota.limit.max(1)
}

/// The emission interval of one hit, in scaled time units.
fn each(quota: &Quota) -> u128 {
    quota.length().into()
}

fn rounded(micros: u128) -> Micros {
    micros.try_into().unwrap_or(Micros::MAX)
}

impl Bucket {
    /// Encodes the state relative to `now`, for a member with another clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend(self.ahead(now).to_be_bytes());
        out.extend(self.pace.to_be_bytes());
    }

    pub fn read(reader: &mut Reader<'_>, now: Micros) -> Result<Self, Malformed> {
        let (ahead, pace) = (u128::from_be_bytes(reader.bytes()?), reader.number()?);
        Ok(Self::new(ahead, pace, now))
    }

    pub fn add(&mut self, other: Self, now: Micros) {
        let own = self.ahead(now);
        let pace = match own {
            0 => other.pace,
            _ => other.pace.max(self.pace),
        };
        *self = Self::new(own.saturating_add(other.ahead(now)), pace, now);
    }

    /// Merges two copies of one counter: the higher usage wins.
    pub fn join(&mut self, other: Self, now: Micros) {
        if other.ahead(now) > self.ahead(now) {
            *self = other;
        }
    }

    fn new(ahead: u128, pace: u32, now: Micros) -> Self {
        let ends = ahead.saturating_add(u128::from(now) * u128::from(pace));
        Self { ends, pace }
    }

    /// The usage, in requests times the window's length. It does not depend on the limit.
    fn ahead(&self, now: Micros) -> u128 {
        self.ends
            .saturating_sub(u128::from(now) * u128::from(self.pace))
    }

    /// How long this much usage takes to drain.
    fn drain_time(&self, usage: u128) -> Micros {
        rounded(usage.div_ceil(self.pace.max(1).into()))
    }

    /// The leaky bucket's delay: how long the current usage takes to drain.
    pub fn delay(&self, quota: &Quota, now: Micros) -> Micros {
        rounded(self.ahead(now).div_ceil(pace(quota).into()))
    }
}

impl Count for Bucket {
    fn advance(&mut self, quota: &Quota, now: Micros, _: &mut Room) {
        if self.pace != 0 && self.pace < pace(quota) {
            *self = Self::new(self.ahead(now), pace(quota), now);
        }
    }

    fn free(&self, quota: &Quota, now: Micros) -> u32 {
        let most = u128::from(quota.most()) * each(quota);
        // At most `most`, which is a `u32`.
        (most.saturating_sub(self.ahead(now)) / each(quota)) as u32
    }

    fn wait(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        let room = quota.most().checked_sub(cost)?;
        let over = self
            .ahead(now)
            .saturating_sub(u128::from(room) * each(quota));
        Some(self.drain_time(over))
    }

    fn take(&mut self, quota: &Quota, now: Micros, cost: u32, _: &mut Room) {
        let ahead = self.ahead(now);
        let pace = match ahead > u128::from(quota.most()) * each(quota) {
            true => self.pace.max(pace(quota)),
            false => pace(quota),
        };
        let ahead = ahead.saturating_add(u128::from(cost) * each(quota));
        *self = Self::new(ahead, pace, now);
    }

    fn give_back(&mut self, quota: &Quota, cost: u32, _: &mut Room) {
        let less = u128::from(cost) * each(quota);
        self.ends = self.ends.saturating_sub(less);
    }

    fn fresh_at(&self, _: &Quota) -> Micros {
        self.drain_time(self.ends)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::agreement::{NOW, Reference, check, quotas, steps};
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
        fn it_admits_as_tokens_do(
            quota in quotas(Algorithm::TokenBucket), steps in steps(),
        ) {
            check::<Tokens>(quota, &steps);
        }
    }

    #[test]
    fn requests_that_wait_as_told_go_on_evenly() {
        let quota = Quota::new(Algorithm::LeakyBucket, 4, crate::Unit::Second);
        let (mut bucket, mut room) = (Bucket::default(), Room::new(0));
        let mut told = Vec::new();
        for after in [0, 0, 0, 100_000, 2_000_000] {
            told.push(after + bucket.delay(&quota, NOW + after));
            bucket.take(&quota, NOW + after, 1, &mut room);
        }
        assert_eq!(told, [0, 250_000, 500_000, 750_000, 2_000_000]);
    }

    #[test]
    fn a_lowered_limit_blocks_for_at_most_the_old_refill_time() {
        const HOUR: Micros = 3_600_000_000;
        let [old, new] = [1_000_000, 10]
            .map(|limit| Quota::new(Algorithm::TokenBucket, limit, crate::Unit::Hour));
        let (mut bucket, mut room) = (Bucket::default(), Room::new(0));
        bucket.take(&old, NOW, 499_999, &mut room);
        bucket.advance(&new, NOW, &mut room);
        // As when gossip or an expired lease adds to it.
        bucket.take(&new, NOW, 1, &mut room);
        assert_eq!(bucket.free(&new, NOW), 0);
        assert_eq!(bucket.wait(&new, NOW, 10), Some(HOUR / 2));
        let later = NOW + HOUR / 2;
        bucket.take(&new, later, 10, &mut room);
        assert_eq!(bucket.wait(&new, later, 1), Some(HOUR / 10));
    }

    #[test]
    fn copies_from_before_and_after_an_edit_merge_by_usage() {
        let used = |limit, cost| {
            let quota = Quota::new(Algorithm::TokenBucket, limit, crate::Unit::Day);
            let mut bucket = Bucket::default();
            bucket.take(&quota, NOW, cost, &mut Room::new(0));
            bucket
        };
        let quota = Quota::new(Algorithm::TokenBucket, 20, crate::Unit::Day);
        for (own, other) in [(used(20, 3), used(10, 7)), (used(10, 7), used(20, 3))] {
            let (mut joined, mut added) = (own, own);
            joined.join(other, NOW);
            added.add(other, NOW);
            assert_eq!(
                (joined.free(&quota, NOW), added.free(&quota, NOW)),
                (13, 10)
            );
        }
    }

    #[test]
    fn a_limit_of_none_lets_nothing_through() {
        let quota = Quota::new(Algorithm::TokenBucket, 0, crate::Unit::Second);
        assert_eq!(Bucket::default().free(&quota, 1), 0);
        assert_eq!(Bucket::default().wait(&quota, 1, 1), None);
    }

    #[test]
    fn what_is_given_back_can_be_taken_again() {
        let quota = Quota::new(Algorithm::TokenBucket, 10, crate::Unit::Minute);
        let (mut bucket, mut room) = (Bucket::default(), Room::new(0));
        bucket.take(&quota, NOW, 10, &mut room);
        bucket.give_back(&quota, 4, &mut room);
        assert_eq!(bucket.free(&quota, NOW), 4);
    }
}
