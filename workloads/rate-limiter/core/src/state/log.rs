//! Sliding log: stores each request for one window, so that no window ever exceeds the limit.

use std::collections::VecDeque;

use super::Count;
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The budget of entries that all sliding logs share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    used: usize,
    most: usize,
}

impl Room {
    pub fn new(most: usize) -> Self {
        Self { used: 0, most }
    }

    pub fn is_empty(&self) -> bool {
        self.used == 0
    }
}

/// The time and cost of each allowed request, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    taken: VecDeque<(Micros, u32)>,
    used: u32,
}

impl Log {
    /// Encodes the state relative to `now`, for a member with another clock.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend((self.taken.len() as u32).to_be_bytes());
        for (at, cost) in &self.taken {
            out.extend(now.saturating_sub(*at).to_be_bytes());
            out.extend(cost.to_be_bytes());
        }
    }

    /// Decodes a log. If it exceeds the budget, all hits are dated to the last entry, which can only refuse more.
    pub fn read(reader: &mut Reader<'_>, now: Micros, room: &mut Room) -> Result<Self, Malformed> {
        let taken = (0..reader.number()?).map(|_| {
            let at = now.saturating_sub(reader.long()?);
            Ok((at, reader.number()?))
        });
        let mut taken = taken.collect::<Result<VecDeque<_>, Malformed>>()?;
        let mut costs = taken.iter().map(|(_, cost)| *cost);
        let used = costs.try_fold(0, u32::checked_add).ok_or(Malformed)?;
        if !taken.iter().is_sorted_by_key(|(at, _)| *at) {
            return Err(Malformed);
        }
        if let Some((last, _)) = taken.back().copied()
            && room.used + taken.len() > room.most
        {
            taken = [(last, used)].into();
        }
        room.used += taken.len();
        Ok(Self { taken, used })
    }

    pub fn add(&mut self, other: Self, room: &mut Room) {
        for (at, cost) in other.taken {
            let counted = cost.min(u32::MAX - self.used);
            self.used += counted;
            match counted {
                0 => room.used -= 1,
                _ => self.taken.push_back((at, counted)),
            }
        }
        self.taken.make_contiguous().sort_unstable();
    }

    /// Merges two copies of one counter: the one with more usage in the last `length` wins.
    pub fn join(&mut self, mut other: Self, length: Micros, now: Micros, room: &mut Room) {
        self.forget(length, now, room);
        other.forget(length, now, room);
        if other.used >= self.used {
            std::mem::swap(self, &mut other);
        }
        other.release(room);
    }

    fn forget(&mut self, length: Micros, now: Micros, room: &mut Room) {
        while let Some((at, cost)) = self.taken.front()
            && at.saturating_add(length) <= now
        {
            self.used -= cost;
            room.used -= 1;
            self.taken.pop_front();
        }
    }

    /// The time of the newest entry.
    pub fn last(&self) -> Option<Micros> {
        self.taken.back().map(|(at, _)| *at)
    }

    pub fn release(&mut self, room: &mut Room) {
        room.used -= self.taken.len();
        *self = Self::default();
    }
}

impl Count for Log {
    fn advance(&mut self, quota: &Quota, now: Micros, room: &mut Room) {
        self.forget(quota.length(), now, room);
        // Free the capacity left over from a burst.
        if self.taken.capacity() > 4 * (self.taken.len() + 4) {
            self.taken.shrink_to(2 * self.taken.len());
        }
    }

    fn free(&self, quota: &Quota, _: Micros) -> u32 {
        quota.limit.saturating_sub(self.used)
    }

    fn wait(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        let most = quota.limit.checked_sub(cost)?;
        let (mut left, mut wait) = (self.used, 0);
        for (at, cost) in &self.taken {
            if left <= most {
                break;
            }
            left -= cost;
            wait = at.saturating_add(quota.length()) - now;
        }
        Some(wait)
    }

    fn take(&mut self, _: &Quota, now: Micros, cost: u32, room: &mut Room) {
        let cost = cost.min(u32::MAX - self.used);
        if cost == 0 {
            return;
        }
        self.used += cost;
        let is_full = room.used >= room.most;
        match self.taken.back_mut() {
            // If the budget is exhausted, move the last entry to now, which can only refuse more.
            Some((at, taken)) if *at == now || is_full => (*at, *taken) = (now, *taken + cost),
            _ => {
                room.used += 1;
                self.taken.push_back((now, cost));
            }
        }
    }

    fn give_back(&mut self, _: &Quota, cost: u32, room: &mut Room) {
        let mut left = cost.min(self.used);
        self.used -= left;
        while let Some((_, taken)) = self.taken.back_mut()
            && left > 0
        {
            let back = left.min(*taken);
            (*taken, left) = (*taken - back, left - back);
            if *taken == 0 {
                room.used -= 1;
                self.taken.pop_back();
            }
        }
    }

    fn fresh_at(&self, quota: &Quota) -> Micros {
        let last = self.taken.back();
        last.map_or(0, |(at, _)| at.saturating_add(quota.length()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::agreement::{NOW, Reference, check, quotas, steps};
    use super::*;
    use crate::Algorithm;

    /// Reference implementation that keeps every allowed request.
    struct Everything {
        quota: Quota,
        taken: Vec<(Micros, u32)>,
    }

    impl Reference for Everything {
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
        fn it_admits_as_a_count_of_everything(
            quota in quotas(Algorithm::SlidingLog), steps in steps(),
        ) {
            check::<Everything>(quota, &steps);
        }

        #[test]
        fn without_room_it_never_admits_more(
            quota in quotas(Algorithm::SlidingLog), steps in steps(), most in 0_usize..4,
        ) {
            let (mut log, mut room, mut now) = (Log::default(), Room::new(most), NOW);
            let mut all = Everything::new(quota);
            for step in steps {
                now += step.after;
                log.advance(&quota, now, &mut room);
                if step.cost <= log.free(&quota, now) {
                    prop_assert!(all.admits(now, step.cost));
                    log.take(&quota, now, step.cost, &mut room);
                }
                prop_assert_eq!(room.used, log.taken.len());
                prop_assert!(room.used <= most.max(1));
            }
        }
    }

    #[test]
    fn what_is_given_back_is_what_came_last() {
        let quota = Quota::new(Algorithm::SlidingLog, 10, crate::Unit::Second);
        let (mut log, mut room) = (Log::default(), Room::new(9));
        log.take(&quota, NOW, 3, &mut room);
        log.take(&quota, NOW + 1, 3, &mut room);
        log.give_back(&quota, 4, &mut room);
        assert_eq!((log.free(&quota, NOW), room.used), (8, 1));
        log.give_back(&quota, 9, &mut room);
        assert_eq!((log.free(&quota, NOW), room.used), (10, 0));
    }
}
