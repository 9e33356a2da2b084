//! Loads what a batch of requests will need into the CPU cache. Each loop follows one pointer per request, so its misses overlap.

use std::hint::black_box;

use super::{Key, Keyspace};
use crate::table::Table;

/// The CPU's cache line size.
const CACHE_LINE: usize = 64;

impl Keyspace {
    /// Loads the entries of these keys, and the members with these hashes if a key is a set or sorted set.
    pub fn prefetch<const N: usize>(
        &self,
        keys: &[Option<Key<'_>>; N],
        members: &[Option<u64>; N],
    ) {
        for key in keys.iter().flatten() {
            black_box(self.index.table(key.database, key.slot).map(Table::len));
        }
        let segments: [_; N] = std::array::from_fn(|at| {
            let key = keys[at].as_ref()?;
            let segment = self.index.table(key.database, key.slot)?.segment(key.hash);
            black_box(segment.len());
            Some(segment)
        });
        // Only the hash is compared, so an address may belong to another key.
        let buckets: [_; N] =
            std::array::from_fn(|at| segments[at]?.find(keys[at]?.hash, |_| true));
        let addrs = buckets.map(Option::<&_>::copied);
        for addr in addrs.into_iter().flatten() {
            // Chunks are not aligned to cache lines, so the size of two lines may span three.
            let last = self.pages.size(addr).min(2 * CACHE_LINE) - 1;
            let chunk = self.pages.chunk(addr);
            black_box((chunk[0], chunk[last / 2], chunk[last]));
        }
        if self.collections.bytes() == 0 {
            return;
        }
        let collections = addrs.map(|addr| {
            let addr = addr.filter(|addr| self.entry(*addr).kind().is_collection())?;
            Some(self.collection(addr))
        });
        for collection in collections.iter().flatten() {
            black_box(collection.bytes());
        }
        let segments: [_; N] = std::array::from_fn(|at| {
            let segment = collections[at]?.index()?.segment(members[at]?);
            black_box(segment.len());
            Some(segment)
        });
        let positions: [_; N] =
            std::array::from_fn(|at| segments[at]?.find(members[at]?, |_| true));
        for (collection, position) in collections.iter().zip(positions) {
            if let Some(collection) = collection
                && let Some(last) = collection.len().checked_sub(1)
            {
                // A new member goes after the last. A list is used at both ends.
                let position = position.map_or(0, |position| *position as usize);
                black_box((collection.get(position), collection.get(last)));
            }
        }
    }
}
