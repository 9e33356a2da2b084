//! LFU with aging: evicts the least frequently used entry, and among equals the one that reached its level first.
//!
//! An entry rises one level per access. The initial level of new entries rises slowly, so that they overtake entries that were
//! popular long ago. Without aging those would stay forever.

use super::Policy;
use crate::memory::{Chain, List, Pages, Place, Standing};

/// The number of frequency levels. They form a ring that starts at `lowest`.
const LEVELS: usize = 64;
/// The initial level rises by one after `AGING_FACTOR * entries` insertions.
const PATIENCE: usize = 16;

#[derive(Debug)]
pub(super) struct Lfu {
    levels: Vec<List>,
    /// The lowest level that may hold entries. It and `initial` are absolute, not modulo `LEVELS`.
    lowest: usize,
    /// The level of new entries.
    first: usize,
    /// The insertions since `initial` last rose.
    came: usize,
    entries: usize,
}

impl Lfu {
    pub fn new() -> Self {
        Self {
            levels: vec![List::new(Chain::Queue); LEVELS],
            lowest: 0,
            first: 0,
            came: 0,
            entries: 0,
        }
    }

    fn push(&mut self, pages: &mut Pages, place: Place, level: usize) {
        let count = (level % LEVELS) as u8;
        pages.set_standing(place, Standing { queue: 0, count });
        self.levels[level % LEVELS].push(pages, place);
    }

    /// The absolute level of an entry.
    fn level(&self, pages: &Pages, place: Place) -> usize {
        let count = usize::from(pages.standing(place).count);
        self.lowest + (count + LEVELS - self.lowest % LEVELS) % LEVELS
    }

    fn rise(&mut self) {
        self.came += 1;
        if self.came >= PATIENCE * self.entries {
            self.came = 0;
            // The ring must have room for this level and one above it.
            self.first = (self.first + 1).min(self.lowest + LEVELS - 2);
        }
    }
}

impl Policy for Lfu {
    fn insert(&mut self, pages: &mut Pages, place: Place, _: u64) {
        self.entries += 1;
        self.rise();
        self.push(pages, place, self.first);
    }

    fn touch(&mut self, pages: &mut Pages, place: Place) {
        let level = self.level(pages, place);
        let next = (level + 1).min(self.lowest + LEVELS - 1);
        if next != level {
            self.levels[level % LEVELS].remove(pages, place);
            self.push(pages, place, next);
        }
    }

    fn remove(&mut self, pages: &mut Pages, place: Place) {
        let level = usize::from(pages.standing(place).count);
        self.levels[level].remove(pages, place);
        self.entries -= 1;
    }

    fn evict(&mut self, pages: &mut Pages, _: &dyn Fn(&Pages, Place) -> u64) -> Option<Place> {
        if self.entries == 0 {
            return None;
        }
        // Skip empty levels, but not past the initial one, where new entries are inserted.
        while self.levels[self.lowest % LEVELS].is_empty() && self.lowest < self.first {
            self.lowest += 1;
        }
        let levels = self.lowest..self.lowest + LEVELS;
        let place = levels
            .into_iter()
            .find_map(|level| self.levels[level % LEVELS].last())?;
        self.remove(pages, place);
        Some(place)
    }

    fn moved(&mut self, pages: &mut Pages, _: Place, to: Place) {
        let level = usize::from(pages.standing(to).count);
        self.levels[level].moved(pages, to);
    }

    fn uses(&self, pages: &Pages, place: Place) -> Option<usize> {
        Some(self.level(pages, place) - self.lowest)
    }

    fn size(&self) -> usize {
        self.levels.capacity() * size_of::<List>()
    }
}
