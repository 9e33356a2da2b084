//! S3-FIFO (Yang et al., SOSP 2023): a small, a main and a ghost queue, with no reordering on access.
//!
//! New entries enter the small queue, a tenth of the cache. At its tail, an entry with two reads moves to the main queue. The
//! others are evicted into the ghost queue, and a ghost hit is inserted directly into the main queue. An entry of the main queue
//! that was read is reinserted. So a read only increments a counter, up to 3, in the entry that it touches anyway.

use super::{Policy, ghost::Ghost};
use crate::memory::{Chain, List, Pages, Place, Standing};

const SMALL: u8 = 0;
const MAIN: u8 = 1;
/// The cap of the access counter.
const MOST: u8 = 3;
/// The reads needed to move from the small queue to the main queue.
const ENOUGH: u8 = 2;

#[derive(Debug)]
pub(super) struct S3Fifo {
    queues: [List; 2],
    /// The bytes of each queue's entries.
    weights: [usize; 2],
    ghost: Ghost,
    /// Whether the key that is about to be inserted was in the ghost queue.
    returns: bool,
}

impl S3Fifo {
    pub fn new() -> Self {
        Self {
            queues: [List::new(Chain::Queue); 2],
            weights: [0; 2],
            ghost: Ghost::default(),
            returns: false,
        }
    }

    fn push(&mut self, pages: &mut Pages, place: Place, queue: u8, count: u8) {
        pages.set_standing(place, Standing { queue, count });
        self.queues[usize::from(queue)].push(pages, place);
        self.weights[usize::from(queue)] += pages.size(place);
    }

    /// The ghost queue's length: nine tenths of the number of entries.
    fn memory(&self) -> usize {
        let entries = self.queues[0].len() + self.queues[1].len();
        entries - entries / 10
    }

    fn tenth(&self) -> usize {
        (self.weights[0] + self.weights[1]) / 10
    }

    fn evict_small(
        &mut self,
        pages: &mut Pages,
        hash: &dyn Fn(&Pages, Place) -> u64,
    ) -> Option<Place> {
        while let Some(place) = self.queues[usize::from(SMALL)].last() {
            let read = pages.standing(place).count >= ENOUGH;
            self.remove(pages, place);
            if !read {
                self.ghost.insert(hash(pages, place));
                return Some(place);
            }
            self.push(pages, place, MAIN, 0);
        }
        None
    }

    fn evict_main(&mut self, pages: &mut Pages) -> Option<Place> {
        loop {
            let place = self.queues[usize::from(MAIN)].last()?;
            let count = pages.standing(place).count;
            self.remove(pages, place);
            match count.checked_sub(1) {
                None => return Some(place),
                Some(count) => self.push(pages, place, MAIN, count),
            }
        }
    }
}

impl Policy for S3Fifo {
    fn expect(&mut self, hash: u64) {
        self.returns = self.ghost.remove(hash, self.memory());
    }

    fn insert(&mut self, pages: &mut Pages, place: Place, _: u64) {
        // Before the first eviction, entries beyond the small queue's share go to the main queue.
        let is_filling = self.ghost.size() == 0 && self.weights[usize::from(SMALL)] > self.tenth();
        let queue = if std::mem::take(&mut self.returns) || is_filling {
            MAIN
        } else {
            SMALL
        };
        self.push(pages, place, queue, 0);
    }

    fn touch(&mut self, pages: &mut Pages, place: Place) {
        let standing = pages.standing(place);
        if standing.count < MOST {
            let count = standing.count + 1;
            pages.set_standing(place, Standing { count, ..standing });
        }
    }

    fn remove(&mut self, pages: &mut Pages, place: Place) {
        let queue = usize::from(pages.standing(place).queue);
        self.queues[queue].remove(pages, place);
        self.weights[queue] -= pages.size(place);
    }

    fn evict(&mut self, pages: &mut Pages, hash: &dyn Fn(&Pages, Place) -> u64) -> Option<Place> {
        self.ghost.fit(self.memory());
        let is_large = self.weights[usize::from(SMALL)] < self.tenth();
        let victim = match is_large {
            true => self.evict_main(pages),
            false => self.evict_small(pages, hash),
        };
        victim
            .or_else(|| self.evict_main(pages))
            .or_else(|| self.evict_small(pages, hash))
    }

    fn moved(&mut self, pages: &mut Pages, from: Place, to: Place) {
        let queue = usize::from(pages.standing(to).queue);
        self.queues[queue].moved(pages, to);
        self.weights[queue] += pages.size(to);
        self.weights[queue] -= pages.size(from);
    }

    fn size(&self) -> usize {
        self.ghost.size()
    }
}
