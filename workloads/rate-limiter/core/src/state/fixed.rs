//! Fixed window counter, aligned to the calendar.

use super::{Count, ON_THE_WAY, Room};
use crate::codec::{Malformed, Reader};
use crate::{Micros, Quota};

/// The current window's end and usage.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fixed {
    ends: Micros,
    used: u32,
}

impl Fixed {
    /// Encodes the state relative to `now`. The window keeps its end, whatever the recipient's clock says.
    pub fn put(&self, now: Micros, out: &mut Vec<u8>) {
        out.extend(self.ends.saturating_sub(now).to_be_bytes());
        out.extend(self.used.to_be_bytes());
    }

    pub fn read(reader: &mut Reader<'_>, now: Micros) -> Result<Self, Malformed> {
        Ok(Self {
            ends: now.saturating_add(reader.long()?),
            used: reader.number()?,
        })
    }

    pub fn add(&mut self, other: Self, now: Micros) {
        if self.ends <= now {
            *self = other;
        } else if other.ends > now {
            self.used = self.used.saturating_add(other.used);
        }
    }

    /// Merges two copies of one counter: the later window wins, and within one window the higher usage.
    pub fn join(&mut self, other: Self) {
        if self.ends.abs_diff(other.ends) < ON_THE_WAY {
            self.used = self.used.max(other.used);
        } else if other.ends > self.ends {
            *self = other;
        }
    }
}

impl Count for Fixed {
    fn advance(&mut self, quota: &Quota, now: Micros, _: &mut Room) {
        if self.ends <= now {
            let ends = quota.window.end(now);
            *self = Self { ends, used: 0 };
        }
    }

    fn free(&self, quota: &Quota, _: Micros) -> u32 {
        quota.limit.saturating_sub(self.used)
    }

    fn wait(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros> {
        match cost {
            _ if cost > quota.limit => None,
            _ if cost <= self.free(quota, now) => Some(0),
            _ => Some(self.ends - now),
        }
    }

    fn take(&mut self, _: &Quota, _: Micros, cost: u32, _: &mut Room) {
        self.used = self.used.saturating_add(cost);
    }

    fn give_back(&mut self, _: &Quota, cost: u32, _: &mut Room) {
        self.used = self.used.saturating_sub(cost);
    }

    fn fresh_at(&self, _: &Quota) -> Micros {
        match self.used {
            0 => 0,
            _ => self.ends,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::agreement::{Reference, check, quotas, steps};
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
        fn it_admits_as_a_count_of_everything(
            quota in quotas(Algorithm::FixedWindow), steps in steps(),
        ) {
            check::<Everything>(quota, &steps);
        }
    }
}
