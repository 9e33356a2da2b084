//! SIEVE (Zhang et al., NSDI 2024): one queue, and a hand that cycles from the oldest entry to the newest. It clears the visited
//! bit of each entry that it passes, and evicts the first entry without one.

use super::Policy;
use crate::memory::{Chain, List, Pages, Place, Standing};

#[derive(Debug)]
pub(super) struct Sieve {
    queue: List,
    /// The hand's position; `None` means the oldest entry.
    hand: Option<Place>,
}

impl Sieve {
    pub fn new() -> Self {
        Self {
            queue: List::new(Chain::Queue),
            hand: None,
        }
    }
}

fn mark(pages: &mut Pages, place: Place, used: bool) {
    pages.set_standing(
        place,
        Standing {
            queue: 0,
            count: used.into(),
        },
    );
}

impl Policy for Sieve {
    fn insert(&mut self, pages: &mut Pages, place: Place, _: u64) {
        mark(pages, place, false);
        self.queue.push(pages, place);
    }

    fn touch(&mut self, pages: &mut Pages, place: Place) {
        if pages.standing(place).count == 0 {
            mark(pages, place, true);
        }
    }

    fn remove(&mut self, pages: &mut Pages, place: Place) {
        if self.hand == Some(place) {
            self.hand = self.queue.newer(pages, place);
        }
        self.queue.remove(pages, place);
    }

    fn evict(&mut self, pages: &mut Pages, _: &dyn Fn(&Pages, Place) -> u64) -> Option<Place> {
        loop {
            let place = self.hand.or(self.queue.last())?;
            self.hand = self.queue.newer(pages, place);
            if pages.standing(place).count == 0 {
                self.queue.remove(pages, place);
                return Some(place);
            }
            mark(pages, place, false);
        }
    }

    fn moved(&mut self, pages: &mut Pages, from: Place, to: Place) {
        if self.hand == Some(from) {
            self.hand = Some(to);
        }
        self.queue.moved(pages, to);
    }

    fn size(&self) -> usize {
        0
    }
}
