//! A hierarchical timing wheel for active expiry. It finds the due entries without visiting the others.

use crate::Millis;
use crate::memory::{Chain, List, Pages, Place};

/// A tick lasts 2^7 ms. An expired entry is hidden immediately, and freed within one tick.
const TICK: u32 = 7;
/// Each level has 2^6 buckets. One bucket spans a full rotation of the level below.
const BITS: u32 = 6;
const BUCKETS: usize = 1 << BITS;
/// The number of levels. A rotation of the top level takes more than four years.
const WHEELS: usize = 5;

#[derive(Debug)]
pub(super) struct Wheel {
    buckets: Vec<List>,
    /// The tick being processed.
    tick: u64,
    /// The number of entries per level.
    lengths: [usize; WHEELS],
}

impl Wheel {
    pub fn new() -> Self {
        Self {
            buckets: vec![List::new(Chain::Wheel); WHEELS * BUCKETS],
            tick: 0,
            lengths: [0; WHEELS],
        }
    }

    /// Whether no entry is scheduled.
    pub fn is_empty(&self) -> bool {
        self.lengths == [0; WHEELS]
    }

    /// The bucket for an expiry time, in the lowest level that reaches it.
    fn bucket(&self, at: Millis) -> usize {
        let due = ((at >> TICK) + 1).max(self.tick);
        let differs = due ^ self.tick;
        let wheel = (u64::BITS - differs.leading_zeros()).saturating_sub(1) / BITS;
        if wheel as usize >= WHEELS {
            // Beyond the top level's range: reconsider the entry after a full rotation.
            let last = WHEELS as u32 - 1;
            let before = (self.tick >> (BITS * last)).wrapping_sub(1) as usize;
            return last as usize * BUCKETS + before % BUCKETS;
        }
        wheel as usize * BUCKETS + (due >> (BITS * wheel)) as usize % BUCKETS
    }

    pub fn insert(&mut self, pages: &mut Pages, place: Place, at: Millis, now: Millis) {
        if self.is_empty() {
            self.tick = self.tick.max(now >> TICK);
        }
        let bucket = self.bucket(at);
        pages.set_bucket(place, bucket as u16);
        self.buckets[bucket].push(pages, place);
        self.lengths[bucket / BUCKETS] += 1;
    }

    pub fn remove(&mut self, pages: &mut Pages, place: Place) {
        let bucket = usize::from(pages.bucket(place));
        self.buckets[bucket].remove(pages, place);
        self.lengths[bucket / BUCKETS] -= 1;
    }

    /// Relinks an entry that was moved together with its links and bucket number.
    pub fn moved(&mut self, pages: &mut Pages, to: Place) {
        let bucket = pages.bucket(to);
        self.buckets[usize::from(bucket)].moved(pages, to);
    }

    /// Removes an entry that has expired by `now`. Each visit uses one of `steps`. When they run out, more may be due.
    pub fn pop(&mut self, pages: &mut Pages, now: Millis, steps: &mut usize) -> Option<Place> {
        let end = now >> TICK;
        while self.tick <= end && *steps > 0 {
            if self.is_empty() {
                self.tick = end + 1;
                return None;
            }
            if !self.spread(pages, steps) {
                return None;
            }
            *steps -= 1;
            let bucket = self.tick as usize % BUCKETS;
            if let Some(place) = self.buckets[bucket].last() {
                self.remove(pages, place);
                return Some(place);
            }
            // Nothing is due before the lowest non-empty level advances.
            let empty = self
                .lengths
                .iter()
                .take_while(|length| **length == 0)
                .count() as u32;
            self.tick = (self.tick + 1)
                .next_multiple_of(1 << (BITS * empty))
                .min(end + 1);
        }
        None
    }

    /// Whether all entries that expired by `now` have been removed.
    pub fn is_done(&self, now: Millis) -> bool {
        self.tick > now >> TICK
    }

    /// Moves the entries of buckets that start at this tick to lower levels. Returns false if the steps run out.
    fn spread(&mut self, pages: &mut Pages, steps: &mut usize) -> bool {
        for wheel in (1..WHEELS).rev() {
            let shift = BITS * wheel as u32;
            if self.tick & ((1 << shift) - 1) != 0 {
                continue;
            }
            let bucket = wheel * BUCKETS + (self.tick >> shift) as usize % BUCKETS;
            while let Some(place) = self.buckets[bucket].last() {
                if *steps == 0 {
                    return false;
                }
                *steps -= 1;
                self.remove(pages, place);
                let at = pages.entry(place).expires().unwrap_or_default();
                self.insert(pages, place, at, self.tick << TICK);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{Kind, Layout};

    fn entry(pages: &mut Pages, at: Millis) -> Place {
        let layout = Layout {
            kind: Kind::String,
            database: 0,
            key: 1,
            value: 0,
            expires: Some(at),
        };
        let place = pages.take(layout.size(), usize::MAX).unwrap();
        layout.write(pages.chunk_mut(place), b"k");
        place
    }

    #[test]
    fn everything_comes_out_in_time_and_once() {
        let mut random = fastrand::Rng::with_seed(7);
        let (mut pages, mut wheel) = (Pages::new(), Wheel::new());
        let mut now = 1_700_000_000_000;
        let mut waiting = Vec::new();
        for _ in 0..2000 {
            let at = now + (1 << random.u64(0..38)) + random.u64(0..1000);
            let place = entry(&mut pages, at);
            wheel.insert(&mut pages, place, at, now);
            waiting.push((at, place));
        }
        for (_, place) in waiting.split_off(1900) {
            wheel.remove(&mut pages, place);
        }
        while !waiting.is_empty() {
            now += 1 << random.u64(0..36);
            while !wheel.is_done(now) {
                let mut steps = 100_000;
                while let Some(place) = wheel.pop(&mut pages, now, &mut steps) {
                    let index = waiting
                        .iter()
                        .position(|(_, known)| *known == place)
                        .unwrap();
                    let (at, _) = waiting.swap_remove(index);
                    assert!(at <= now, "{at} came out at {now}");
                }
            }
            for (at, _) in &waiting {
                assert!(*at >> TICK >= now >> TICK, "{at} is still in at {now}");
            }
        }
        assert!(wheel.is_empty());
    }
}
