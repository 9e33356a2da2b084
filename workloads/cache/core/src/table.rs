//! The hash table behind the Cache's keys and large hashes. It grows, shrinks and is scanned one bounded segment at a time
//! (linear hashing).
//!
//! Clients decide how many keys share a slot and how many fields a hash has, so no single operation may visit a whole table.
//! Items are scanned in the order of their [`position`], and every segment covers one contiguous range of positions. A cursor
//! therefore stays valid when segments split or merge, like the reverse binary cursor of Redis' `SCAN`.

use hashbrown::HashTable;

/// The average number of items per segment above which one more segment is added.
const MAX_LOAD: usize = 128;
/// The average below which the last segment is merged into its sibling.
const MIN_LOAD: usize = MAX_LOAD / 4;

/// The hash bits that select a segment, lowest first. They start above the bits that select a standalone slot and reach
/// hashbrown's tag (the top seven) only after 2^19 segments.
fn selector(hash: u64) -> u32 {
    hash.rotate_right(38) as u32
}

/// Where an item with this hash comes in scan order.
pub(crate) fn position(hash: u64) -> u32 {
    selector(hash).reverse_bits()
}

/// A set of small handles. The caller supplies their hashes.
#[derive(Clone, Debug)]
pub(crate) enum Table<T> {
    /// One segment, stored inline: the usual case.
    Single(HashTable<T>),
    Split(Box<Segments<T>>),
}

/// Two or more segments, with their totals.
#[derive(Clone, Debug)]
pub(crate) struct Segments<T> {
    tables: Vec<HashTable<T>>,
    len: usize,
    bytes: usize,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self::Single(HashTable::new())
    }
}

/// The segment that a selector belongs to, among `count` segments.
#[inline]
fn segment_of(selector: u32, count: usize) -> usize {
    let width = count.next_power_of_two();
    let index = selector as usize & (width - 1);
    if index < count {
        index
    } else {
        index - width / 2
    }
}

/// The segment that segment `index` was split from.
fn sibling(index: usize) -> usize {
    index - (1 << index.ilog2())
}

impl<T: Copy + Eq> Table<T> {
    fn segments(&self) -> &[HashTable<T>] {
        match self {
            Self::Single(table) => std::slice::from_ref(table),
            Self::Split(split) => &split.tables,
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Self::Single(table) => table.len(),
            Self::Split(split) => split.len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The heap memory in use.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Single(table) => table.allocation_size(),
            Self::Split(split) => {
                let directory = split.tables.capacity() * size_of::<HashTable<T>>();
                size_of::<Segments<T>>() + directory + split.bytes
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = T> {
        self.segments().iter().flatten().copied()
    }

    #[inline]
    pub fn find(&self, hash: u64, is_match: impl FnMut(&T) -> bool) -> Option<T> {
        self.segment(hash).find(hash, is_match).copied()
    }

    /// The segment that a hash belongs to.
    #[inline]
    pub fn segment(&self, hash: u64) -> &HashTable<T> {
        match self {
            Self::Single(table) => table,
            Self::Split(split) => &split.tables[segment_of(selector(hash), split.tables.len())],
        }
    }

    /// Changes the segment of a hash, and keeps the totals.
    #[inline]
    fn update<R>(&mut self, hash: u64, change: impl FnOnce(&mut HashTable<T>) -> R) -> R {
        match self {
            Self::Single(table) => change(table),
            Self::Split(split) => {
                split.update(segment_of(selector(hash), split.tables.len()), change)
            }
        }
    }

    /// Adds an item that is not in the table.
    pub fn insert(&mut self, hash: u64, item: T, hasher: impl Fn(&T) -> u64) {
        self.update(hash, |table| {
            table.insert_unique(hash, item, &hasher);
        });
        if self.len() <= self.segments().len() * MAX_LOAD {
            return;
        }
        if let Self::Single(table) = self {
            *self = Self::Split(Box::new(Segments {
                len: table.len(),
                bytes: table.allocation_size(),
                tables: vec![std::mem::take(table)],
            }));
        }
        if let Self::Split(split) = self {
            split.split(hasher);
        }
    }

    /// Removes an item and releases spare memory. Returns whether it was there.
    pub fn remove(&mut self, hash: u64, item: T, hasher: impl Fn(&T) -> u64) -> bool {
        let removed = self.update(hash, |table| {
            let found = table.find_entry(hash, |known| *known == item);
            let removed = found.map(|found| found.remove().0).is_ok();
            if table.len() < table.capacity() / 8 {
                table.shrink_to(table.len() * 2, &hasher);
            }
            removed
        });
        if let Self::Split(split) = self
            && split.len < split.tables.len() * MIN_LOAD
        {
            split.merge(hasher);
            if let [only] = &mut split.tables[..] {
                *self = Self::Single(std::mem::take(only));
            }
        }
        removed
    }

    /// Replaces an item by another with the same hash.
    pub fn replace(&mut self, hash: u64, from: T, to: T) {
        self.update(hash, |table| {
            if let Some(found) = table.find_mut(hash, |known| *known == from) {
                *found = to;
            }
        });
    }

    /// Appends the items from position `from` to the end of its segment. Returns where the next segment starts, if any.
    pub fn scan(&self, from: u32, hasher: impl Fn(&T) -> u64, out: &mut Vec<T>) -> Option<u32> {
        let segments = self.segments();
        let index = segment_of(from.reverse_bits(), segments.len());
        let width = segments.len().next_power_of_two();
        // A segment that has not been split in this round covers twice the range.
        let is_wide = index < width / 2 && index + width / 2 >= segments.len();
        let span = (1_u64 << 32) / width as u64 * if is_wide { 2 } else { 1 };
        let start = (index as u32).reverse_bits();
        let items = segments[index].iter().copied();
        out.extend(items.filter(|item| from == start || position(hasher(item)) >= from));
        u32::try_from(u64::from(start) + span).ok()
    }

    /// A random item, of a random segment.
    pub fn random(&self, random: &mut fastrand::Rng) -> Option<T> {
        let segments = self.segments();
        let (before, after) = segments.split_at(random.usize(0..segments.len()));
        let table = after.iter().chain(before).find(|table| !table.is_empty())?;
        table.iter().nth(random.usize(0..table.len())).copied()
    }
}

impl<T: Copy> Segments<T> {
    fn update<R>(&mut self, index: usize, change: impl FnOnce(&mut HashTable<T>) -> R) -> R {
        let table = &mut self.tables[index];
        let (len, bytes) = (table.len(), table.allocation_size());
        let result = change(table);
        self.len = self.len + table.len() - len;
        self.bytes = self.bytes + table.allocation_size() - bytes;
        result
    }

    /// Adds a segment, which takes half of its sibling's items.
    fn split(&mut self, hasher: impl Fn(&T) -> u64) {
        let (old, new) = (sibling(self.tables.len()), self.tables.len());
        let items = self.update(old, std::mem::take);
        self.tables.push(HashTable::new());
        for half in [old, new] {
            self.update(half, |table| {
                *table = HashTable::with_capacity(items.len() / 2)
            });
        }
        self.distribute(items, hasher);
    }

    /// Moves the items of the last segment to its sibling.
    fn merge(&mut self, hasher: impl Fn(&T) -> u64) {
        let items = self.update(self.tables.len() - 1, std::mem::take);
        self.tables.pop();
        if self.tables.len() < self.tables.capacity() / 4 {
            self.tables.shrink_to(self.tables.len() * 2);
        }
        self.distribute(items, hasher);
    }

    fn distribute(&mut self, items: HashTable<T>, hasher: impl Fn(&T) -> u64) {
        for item in items {
            let hash = hasher(&item);
            self.update(segment_of(selector(hash), self.tables.len()), |table| {
                table.insert_unique(hash, item, &hasher);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn hash(item: &u64) -> u64 {
        *item
    }

    #[test]
    fn a_scan_returns_each_remaining_item_once_while_the_table_grows_and_shrinks() {
        let mut random = fastrand::Rng::with_seed(3);
        for size in [0, 1, 128, 129, 300, 1000, 5000] {
            let mut table = Table::default();
            let kept: BTreeSet<u64> = (0..size).map(|_| random.u64(..)).collect();
            kept.iter()
                .for_each(|item| table.insert(*item, *item, hash));
            let (mut cursor, mut seen, mut others) = (Some(0), Vec::new(), Vec::new());
            while let Some(from) = cursor {
                cursor = table.scan(from, hash, &mut seen);
                if others.is_empty() {
                    others.extend((0..random.usize(..size * 6 + 1)).map(|_| random.u64(..)));
                    others
                        .iter()
                        .for_each(|item| table.insert(*item, *item, hash));
                } else {
                    assert!(others.drain(..).all(|item| table.remove(item, item, hash)));
                }
            }
            seen.retain(|item| kept.contains(item));
            seen.sort_unstable();
            assert!(seen.iter().eq(&kept), "{size}");
            assert_eq!(table.len(), size + others.len());
            for item in kept.into_iter().chain(others) {
                assert!(table.remove(item, item, hash));
            }
            assert!(table.is_empty() && table.bytes() < 100, "{table:?}");
        }
    }
}
