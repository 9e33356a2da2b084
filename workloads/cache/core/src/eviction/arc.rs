//! ARC (Megiddo and Modha, FAST 2003): a recency list and a frequency list, each with a ghost list of its recent evictions. A
//! ghost hit shows which list should have been larger.

use std::collections::VecDeque;

use hashbrown::HashTable;

use super::Policy;
use crate::memory::{Chain, List, Pages, Place, Standing};

/// The lists of entries used once (T1 in the paper) and more than once (T2).
const ONCE: usize = 0;
const AGAIN: usize = 1;

#[derive(Debug)]
pub(super) struct Arc {
    used: [List; 2],
    gone: [Shadow; 2],
    /// The target length of the recency list (p in the paper).
    wanted: usize,
    /// The ghost list that had the key which is about to be inserted.
    returns: Option<usize>,
}

impl Arc {
    pub fn new() -> Self {
        Self {
            used: [List::new(Chain::Queue); 2],
            gone: Default::default(),
            wanted: 0,
            returns: None,
        }
    }

    fn entries(&self) -> usize {
        self.used[ONCE].len() + self.used[AGAIN].len()
    }

    fn push(&mut self, pages: &mut Pages, place: Place, queue: usize) {
        pages.set_standing(
            place,
            Standing {
                queue: queue as u8,
                count: 0,
            },
        );
        self.used[queue].push(pages, place);
    }
}

impl Policy for Arc {
    fn expect(&mut self, hash: u64) {
        self.returns = [ONCE, AGAIN]
            .into_iter()
            .find(|queue| self.gone[*queue].contains(hash));
        let [once, again] = [self.gone[ONCE].len(), self.gone[AGAIN].len()];
        match self.returns {
            Some(ONCE) => self.wanted = (self.wanted + (again / once).max(1)).min(self.entries()),
            Some(_) => self.wanted = self.wanted.saturating_sub((once / again).max(1)),
            None => return,
        }
        self.gone.iter_mut().for_each(|gone| gone.remove(hash));
    }

    fn insert(&mut self, pages: &mut Pages, place: Place, _: u64) {
        let queue = if self.returns.take().is_some() {
            AGAIN
        } else {
            ONCE
        };
        self.push(pages, place, queue);
    }

    fn touch(&mut self, pages: &mut Pages, place: Place) {
        self.remove(pages, place);
        self.push(pages, place, AGAIN);
    }

    fn remove(&mut self, pages: &mut Pages, place: Place) {
        let queue = usize::from(pages.standing(place).queue);
        self.used[queue].remove(pages, place);
    }

    fn evict(&mut self, pages: &mut Pages, hash: &dyn Fn(&Pages, Place) -> u64) -> Option<Place> {
        let once = self.used[ONCE].len();
        let is_wanted = once < self.wanted || once == self.wanted && self.returns != Some(AGAIN);
        let queue = if once == 0 || is_wanted && !self.used[AGAIN].is_empty() {
            AGAIN
        } else {
            ONCE
        };
        let room = self.entries();
        let place = self.used[queue].last()?;
        self.used[queue].remove(pages, place);
        self.gone[queue].insert(hash(pages, place));
        // T1 and its ghost list together hold at most the capacity. All four lists hold at most twice that.
        self.gone[ONCE].shrink(room - self.used[ONCE].len().min(room));
        self.gone[AGAIN].shrink(room.saturating_sub(self.gone[ONCE].len()));
        Some(place)
    }

    fn moved(&mut self, pages: &mut Pages, _: Place, to: Place) {
        let queue = usize::from(pages.standing(to).queue);
        self.used[queue].moved(pages, to);
    }

    fn size(&self) -> usize {
        self.gone.iter().map(Shadow::size).sum()
    }
}

/// A ghost list's index is split into this many tables, so that no single rehash takes long.
const TABLES: usize = 64;

/// The hashes of evicted keys, in eviction order.
#[derive(Debug)]
struct Shadow {
    order: VecDeque<u32>,
    /// The sequence number of the front of `order`.
    first: u32,
    /// Sequence numbers by hash.
    numbers: Vec<HashTable<u32>>,
    length: usize,
}

impl Default for Shadow {
    fn default() -> Self {
        Self {
            order: VecDeque::new(),
            first: 0,
            numbers: vec![HashTable::new(); TABLES],
            length: 0,
        }
    }
}

/// The part of a hash that is kept.
fn short(hash: u64) -> u32 {
    (hash >> 20) as u32
}

/// A hash for the tables.
fn long(short: u32) -> u64 {
    u64::from(short).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Shadow {
    fn len(&self) -> usize {
        self.length
    }

    fn at(&self, number: u32) -> Option<u32> {
        self.order
            .get(number.wrapping_sub(self.first) as usize)
            .copied()
    }

    fn table(short: u32) -> usize {
        short as usize % TABLES
    }

    fn contains(&self, hash: u64) -> bool {
        let short = short(hash);
        let table = &self.numbers[Self::table(short)];
        table
            .find(long(short), |number| self.at(*number) == Some(short))
            .is_some()
    }

    fn insert(&mut self, hash: u64) {
        self.remove(hash);
        let short = short(hash);
        let number = self.first.wrapping_add(self.order.len() as u32);
        self.order.push_back(short);
        let (order, first) = (&self.order, self.first);
        let known = |number: &u32| long(order[number.wrapping_sub(first) as usize]);
        self.numbers[Self::table(short)].insert_unique(long(short), number, known);
        self.length += 1;
    }

    fn remove(&mut self, hash: u64) {
        let short = short(hash);
        let (order, first) = (&self.order, self.first);
        let is_it = |number: &u32| order.get(number.wrapping_sub(first) as usize) == Some(&short);
        if let Ok(found) = self.numbers[Self::table(short)].find_entry(long(short), is_it) {
            found.remove();
            self.length -= 1;
        }
    }

    /// Drops the oldest hashes until `length` remain.
    fn shrink(&mut self, length: usize) {
        while self.length > length {
            let Some(short) = self.order.front().copied() else {
                return;
            };
            // The front is stale if its hash was removed or inserted again later.
            let oldest = self.first;
            if let Ok(found) =
                self.numbers[Self::table(short)].find_entry(long(short), |number| *number == oldest)
            {
                found.remove();
                self.length -= 1;
            }
            self.order.pop_front();
            self.first = self.first.wrapping_add(1);
        }
    }

    fn size(&self) -> usize {
        self.order.capacity() * size_of::<u32>()
            + self
                .numbers
                .iter()
                .map(HashTable::allocation_size)
                .sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shadow_forgets_the_oldest_first() {
        let mut shadow = Shadow::default();
        let hash = |number: u64| number << 20;
        (0..100).for_each(|number| shadow.insert(hash(number)));
        shadow.remove(hash(50));
        shadow.remove(hash(50));
        shadow.insert(hash(0));
        shadow.shrink(50);
        let known: Vec<_> = (0..100)
            .filter(|number| shadow.contains(hash(*number)))
            .collect();
        let expected: Vec<_> = [0].into_iter().chain(51..100).collect();
        assert_eq!((known, shadow.len()), (expected, 50));
    }
}
