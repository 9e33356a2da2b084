//! The RateLimiter's sliding log: stores each request for one window, so that no window ever exceeds the limit.

use std::collections::VecDeque;

use super::counter_state::{CounterState, SlidingLogCapacity};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The time and cost of each allowed request, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlidingLog {
    entries: VecDeque<(Micros, u32)>,
    used: u32,
}

impl SlidingLog {
    /// Encodes the state relative to `now`, for a member with another clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend((self.entries.len() as u32).to_be_bytes());
        for (at, cost) in &self.entries {
            out.extend(now.saturating_sub(*at).to_be_bytes());
            out.extend(cost.to_be_bytes());
        }
    }

    /// Decodes a log. If it exceeds the entry limit, all hits are dated to the last entry, which can only refuse more.
    pub fn read(
        reader: &mut Reader<'_>,
        now: Micros,
        log_capacity: &mut SlidingLogCapacity,
    ) -> Result<Self, Malformed> {
        let taken = (0..reader.u32()?).map(|_| {
            let at = now.saturating_sub(reader.u64()?);
            Ok((at, reader.u32()?))
        });
        let mut taken = taken.collect::<Result<VecDeque<_>, Malformed>>()?;
        let mut costs = taken.iter().map(|(_, cost)| *cost);
        let used = costs.try_fold(0, u32::checked_add).ok_or(Malformed)?;
        if !taken.iter().is_sorted_by_key(|(at, _)| *at) {
            return Err(Malformed);
        }
        if let Some((last, _)) = taken.back().copied()
            && log_capacity.used + taken.len() > log_capacity.max
        {
            taken = [(last, used)].into();
        }
        log_capacity.used += taken.len();
        Ok(Self {
            entries: taken,
            used,
        })
    }

    pub fn add(&mut self, other: Self, log_capacity: &mut SlidingLogCapacity) {
        for (at, cost) in other.entries {
            let counted = cost.min(u32::MAX - self.used);
            self.used += counted;
            match counted {
                0 => log_capacity.used -= 1,
                _ => self.entries.push_back((at, counted)),
            }
        }
        self.entries.make_contiguous().sort_unstable();
    }

    /// Merges two copies of one counter: the one with more usage in the last `length` wins.
    pub fn merge(
        &mut self,
        mut other: Self,
        length: Micros,
        now: Micros,
        log_capacity: &mut SlidingLogCapacity,
    ) {
        self.expire(length, now, log_capacity);
        other.expire(length, now, log_capacity);
        if other.used >= self.used {
            std::mem::swap(self, &mut other);
        }
        other.release(log_capacity);
    }

    fn expire(&mut self, length: Micros, now: Micros, log_capacity: &mut SlidingLogCapacity) {
        while let Some((at, cost)) = self.entries.front()
            && at.saturating_add(length) <= now
        {
            self.used -= cost;
            log_capacity.used -= 1;
            self.entries.pop_front();
        }
    }

    /// The time of the newest entry.
    pub fn last(&self) -> Option<Micros> {
        self.entries.back().map(|(at, _)| *at)
    }

    pub fn release(&mut self, log_capacity: &mut SlidingLogCapacity) {
        log_capacity.used -= self.entries.len();
        *self = Self::default();
    }
}

impl CounterState for SlidingLog {
    fn advance(&mut self, quota: &Quota, now: Micros, log_capacity: &mut SlidingLogCapacity) {
        self.expire(quota.length(), now, log_capacity);
        // Free the capacity left over from a burst.
        if self.entries.capacity() > 4 * (self.entries.len() + 4) {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    fn remaining(&self, quota: &Quota, _: Micros) -> u32 {
        quota.limit.saturating_sub(self.used)
    }

    fn retry_after(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        let max = quota.limit.checked_sub(cost)?;
        let (mut left, mut wait) = (self.used, 0);
        for (at, cost) in &self.entries {
            if left <= max {
                break;
            }
            left -= cost;
            wait = at.saturating_add(quota.length()) - now;
        }
        Some(wait)
    }

    fn consume(
        &mut self,
        _: &Quota,
        now: Micros,
        cost: u32,
        log_capacity: &mut SlidingLogCapacity,
    ) {
        let cost = cost.min(u32::MAX - self.used);
        if cost == 0 {
            return;
        }
        self.used += cost;
        let is_full = log_capacity.is_full();
        match self.entries.back_mut() {
            // At the entry limit, move the last entry to now, which can only refuse more.
            Some((at, taken)) if *at == now || is_full => (*at, *taken) = (now, *taken + cost),
            _ => {
                log_capacity.used += 1;
                self.entries.push_back((now, cost));
            }
        }
    }

    fn refund(&mut self, _: &Quota, cost: u32, log_capacity: &mut SlidingLogCapacity) {
        let mut left = cost.min(self.used);
        self.used -= left;
        while let Some((_, taken)) = self.entries.back_mut()
            && left > 0
        {
            let back = left.min(*taken);
            (*taken, left) = (*taken - back, left - back);
            if *taken == 0 {
                log_capacity.used -= 1;
                self.entries.pop_back();
            }
        }
    }

    fn reset_at(&self, quota: &Quota) -> Micros {
        let last = self.entries.back();
        last.map_or(0, |(at, _)| at.saturating_add(quota.length()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reference::{NOW, Reference, check, quotas, steps};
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
            let since = now - self.quota.length();
            let late = self.taken.iter().filter(|(at, _)| *at > since);
            let admits = late.map(|(_, cost)| cost).sum::<u32>() + cost <= self.quota.limit;
            self.taken.extend(admits.then_some((now, cost)));
            admits
        }
    }

    proptest! {
        #[test]
        fn agrees_with_the_full_history(
            quota in quotas(Algorithm::SlidingLog), steps in steps(),
        ) {
            check::<FullHistory>(quota, &steps);
        }

        #[test]
        fn exhausted_log_budget_never_admits_more(
            quota in quotas(Algorithm::SlidingLog), steps in steps(), capacity in 0_usize..4,
        ) {
            let (mut log, mut log_capacity, mut now) = (SlidingLog::default(), SlidingLogCapacity::new(capacity), NOW);
            let mut all = FullHistory::new(quota);
            for step in steps {
                now += step.after;
                log.advance(&quota, now, &mut log_capacity);
                if step.cost <= log.remaining(&quota, now) {
                    prop_assert!(all.admits(now, step.cost));
                    log.consume(&quota, now, step.cost, &mut log_capacity);
                }
                prop_assert_eq!(log_capacity.used, log.entries.len());
                prop_assert!(log_capacity.used <= capacity.max(1));
            }
        }
    }

    #[test]
    fn refund_removes_the_newest_entries() {
        let quota = Quota::new(Algorithm::SlidingLog, 10, crate::Unit::Second);
        let (mut log, mut log_capacity) = (SlidingLog::default(), SlidingLogCapacity::new(9));
        log.consume(&quota, NOW, 3, &mut log_capacity);
        log.consume(&quota, NOW + 1, 3, &mut log_capacity);
        log.refund(&quota, 4, &mut log_capacity);
        assert_eq!((log.remaining(&quota, NOW), log_capacity.used), (8, 1));
        log.refund(&quota, 9, &mut log_capacity);
        assert_eq!((log.remaining(&quota, NOW), log_capacity.used), (10, 0));
    }
}
