//! LRU: evicts the least recently used entry.

use super::Policy;
use crate::memory::{Chain, List, Pages, Place};

#[derive(Debug)]
pub(super) struct Lru(List);

impl Lru {
    pub fn new() -> Self {
        Self(List::new(Chain::Queue))
    }
}

impl Policy for Lru {
    fn insert(&mut self, pages: &mut Pages, place: Place, _: u64) {
        self.0.push(pages, place);
    }

    fn touch(&mut self, pages: &mut Pages, place: Place) {
        if self.0.first() != Some(place) {
            self.0.remove(pages, place);
            self.0.push(pages, place);
        }
    }

    fn remove(&mut self, pages: &mut Pages, place: Place) {
        self.0.remove(pages, place);
    }

    fn evict(&mut self, pages: &mut Pages, _: &dyn Fn(&Pages, Place) -> u64) -> Option<Place> {
        let victim = self.0.last()?;
        self.0.remove(pages, victim);
        Some(victim)
    }

    fn moved(&mut self, pages: &mut Pages, _: Place, to: Place) {
        self.0.moved(pages, to);
    }

    fn size(&self) -> usize {
        0
    }
}
