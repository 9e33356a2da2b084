//! A write buffer over the store that holds a Raft group's applied state. Reads see buffered writes, and the buffer becomes one
//! atomic batch.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, Read, StateError};

/// Called with a key and its value; false ends the scan.
pub(crate) type Visit<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> bool;

/// The memory of a buffered write besides its key and value.
const WRITE_OVERHEAD_BYTES: usize = 128;

/// Pending writes (`None`: removed) over a store.
pub(crate) struct Overlay<'a> {
    base: &'a dyn Read,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    /// Spans of the store that are deleted before `writes` apply.
    deleted: Vec<Range<Bytes>>,
    /// See [`Self::load`].
    loaded: Vec<BatchWrite>,
    bytes: usize,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(base: &'a dyn Read) -> Self {
        Self {
            base,
            writes: BTreeMap::new(),
            deleted: Vec::new(),
            loaded: Vec::new(),
            bytes: 0,
        }
    }

    /// The size of all puts and deletes so far, including those that later ones have replaced.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None if self.is_deleted(key) => Ok(None),
            None => self.base.get(key),
        }
    }

    pub(crate) fn put(&mut self, key: Bytes, value: Bytes) {
        self.bytes += WRITE_OVERHEAD_BYTES + key.len() + value.len();
        self.writes.insert(key, Some(value));
    }

    pub(crate) fn delete(&mut self, key: Bytes) {
        self.bytes += WRITE_OVERHEAD_BYTES + key.len();
        self.writes.insert(key, None);
    }

    pub(crate) fn delete_range(&mut self, span: Range<Bytes>) {
        self.writes.retain(|key, _| !span.contains(key));
        self.deleted.push(span);
    }

    /// Adds pairs to the batch without indexing them. No other call may use their keys.
    pub(crate) fn load(&mut self, pairs: impl Iterator<Item = (Bytes, Bytes)>) {
        self.loaded
            .extend(pairs.map(|(key, value)| BatchWrite::Put(key, value)));
    }

    fn is_deleted(&self, key: &[u8]) -> bool {
        self.deleted
            .iter()
            .any(|span| *span.start <= *key && *key < *span.end)
    }

    /// Pairs in order from `start` (inclusive) to `end` (exclusive).
    pub(crate) fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: Visit<'_>,
    ) -> Result<(), StateError> {
        if start >= end {
            return Ok(());
        }
        let range = (Bound::Included(start), Bound::Excluded(end));
        let own = self.writes.range::<[u8], _>(range);
        self.merge(
            own,
            |visit| self.base.scan(start, end, visit),
            Ordering::Less,
            visit,
        )
    }

    /// Like [`Self::scan`], in descending order.
    pub(crate) fn scan_reverse(
        &self,
        start: &[u8],
        end: &[u8],
        visit: Visit<'_>,
    ) -> Result<(), StateError> {
        if start >= end {
            return Ok(());
        }
        let range = (Bound::Included(start), Bound::Excluded(end));
        let own = self.writes.range::<[u8], _>(range).rev();
        self.merge(
            own,
            |visit| self.base.scan_reverse(start, end, visit),
            Ordering::Greater,
            visit,
        )
    }

    /// Merges buffered writes into a scan of the store. In both, a key compares as `order` to the next.
    fn merge<'w>(
        &self,
        own: impl Iterator<Item = (&'w Bytes, &'w Option<Bytes>)>,
        scan_base: impl FnOnce(Visit<'_>) -> Result<(), StateError>,
        order: Ordering,
        visit: Visit<'_>,
    ) -> Result<(), StateError> {
        let mut own = own.peekable();
        let mut more = true;
        scan_base(&mut |key, value| {
            while let Some((own_key, own_value)) =
                own.next_if(|(own_key, _)| more && own_key[..].cmp(key) == order)
            {
                more = own_value
                    .as_ref()
                    .is_none_or(|own_value| visit(own_key, own_value));
            }
            if !more {
                return false;
            }
            more = match own.next_if(|(own_key, _)| own_key.as_ref() == key) {
                Some((_, Some(own_value))) => visit(key, own_value),
                Some((_, None)) => true,
                None => self.is_deleted(key) || visit(key, value),
            };
            more
        })?;
        for (key, value) in own {
            let Some(value) = value else { continue };
            if !more || !visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    pub(crate) fn into_batch(self) -> Batch {
        let mut writes = self.loaded;
        let deleted = self
            .deleted
            .into_iter()
            .map(|span| BatchWrite::DeleteRange(span.start, span.end));
        let buffered = self.writes.into_iter().map(|(key, value)| match value {
            Some(value) => BatchWrite::Put(key, value),
            None => BatchWrite::Delete(key),
        });
        writes.extend(deleted.chain(buffered));
        Batch { writes }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_store::{MapStore, StateStore};

    use super::*;

    fn collect(
        read: impl Fn(Visit<'_>) -> Result<(), StateError>,
        max: usize,
    ) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut found = Vec::new();
        read(&mut |key, value| {
            found.push((key.to_vec(), value.to_vec()));
            found.len() < max
        })
        .unwrap();
        found
    }

    proptest! {
        #[test]
        fn it_reads_as_if_its_batch_were_written(
            old in proptest::collection::btree_map(0u8..20, any::<u8>(), 0..20),
            new in proptest::collection::vec((0u8..20, proptest::option::of(any::<u8>())), 0..20),
            range in (0u8..22, 0u8..22),
            max in 1usize..25,
        ) {
            let (store, direct) = (MapStore::default(), MapStore::default());
            let pair = |key: u8, value: u8| (Bytes::from(vec![key]), Bytes::from(vec![value]));
            for store in [&store, &direct] {
                let writes = old.iter().map(|(key, value)| pair(*key, *value));
                store.write(Batch { writes: writes.map(|(key, value)| BatchWrite::Put(key, value)).collect() }).unwrap();
            }
            let base = store.view().unwrap();
            let mut overlay = Overlay::new(&*base);
            for (key, value) in new {
                let (start, end) = pair(key, key + 4);
                let write = match value {
                    Some(..48) => BatchWrite::DeleteRange(start, end),
                    Some(value) => BatchWrite::Put(start, vec![value].into()),
                    None => BatchWrite::Delete(start),
                };
                match write.clone() {
                    BatchWrite::Put(key, value) => overlay.put(key, value),
                    BatchWrite::Delete(key) => overlay.delete(key),
                    BatchWrite::DeleteRange(start, end) => overlay.delete_range(start..end),
                }
                direct.write(Batch { writes: vec![write] }).unwrap();
            }
            let (start, end) = ([range.0], [range.1]);
            let over = collect(|visit| overlay.scan(&start, &end, visit), max);
            let reverse = collect(|visit| overlay.scan_reverse(&start, &end, visit), max);
            let gets: Vec<_> = (0..20).map(|key| overlay.get(&[key]).unwrap()).collect();
            store.write(overlay.into_batch()).unwrap();
            prop_assert_eq!(reverse, collect(|visit| store.scan_reverse(&start, &end, visit), max));
            prop_assert_eq!(over, collect(|visit| store.scan(&start, &end, visit), max));
            for (key, value) in gets.into_iter().enumerate() {
                prop_assert_eq!(&value, &direct.get(&[key as u8]).unwrap());
                prop_assert_eq!(value, store.get(&[key as u8]).unwrap());
            }
        }
    }
}
