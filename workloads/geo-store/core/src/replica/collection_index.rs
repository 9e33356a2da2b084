//! The stored index of a key's set, map, sorted set or list: its count, and the order of the last
//! two. It is local to the replica, so deltas, Merkle trees and backups do not have it.
//!
//! # Invariant
//! An index describes the collection's rows in the table, under the mask of the head row in the
//! table. [`Table::put`] keeps that true for every write, so local updates, merges, pruning and
//! restores need no code of their own. During a [`super::backfill`] it describes a prefix of the
//! rows.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::codec::{Decoder, put_bytes, put_varint};
use super::collection::{Collection, Element};
use super::entry::{Entry, Kind};
use super::mask::Mask;
use super::rank_tree::{RankTree, damaged};
use super::row::Row;
use super::table::{Record, Table};
use super::{keys, metadata};
use crate::api::DataType;

/// How many rows a change of the mask holds in decoded form at a time.
const CHUNK_ROWS: usize = 1024;
/// A smaller order is never cleared, because a deleted range slows the store's reads down.
const MIN_CLEARED_MEMBERS: u64 = 4096;

/// The first row of an index. An empty one is not stored.
#[derive(Debug, Default)]
pub struct Summary {
    /// The elements that are not [`Element::Nested`].
    pub count: u64,
    pub nested: u64,
    /// If a request has asked for the index during a backfill, the storage key that it has reached.
    pub indexed_until: Bytes,
    pub tree: RankTree,
}

impl Summary {
    fn decode(prefix: Bytes, value: &Bytes) -> Option<Self> {
        let mut input = Decoder::new(value);
        Some(Self {
            count: input.varint()?,
            nested: input.varint()?,
            indexed_until: input.bytes(value)?,
            tree: RankTree {
                prefix,
                last_page: input.varint()?,
                root: input.bytes(value)?,
            },
        })
    }

    fn encode(&self) -> Option<Bytes> {
        if self.count == 0 && self.nested == 0 && self.indexed_until.is_empty() {
            return None;
        }
        let mut value = Vec::with_capacity(self.tree.root.len() + 16);
        put_varint(&mut value, self.count);
        put_varint(&mut value, self.nested);
        put_bytes(&mut value, &self.indexed_until);
        put_varint(&mut value, self.tree.last_page);
        put_bytes(&mut value, &self.tree.root);
        Some(value.into())
    }
}

impl<S: Read> Table<S> {
    pub fn summary(&self, collection: Collection<'_>) -> Result<Summary, StateError> {
        let code = Kind::Value(collection.data_type).code();
        let prefix = metadata::index_key(&[collection.head, &[code]].concat());
        match self.buffer.get(&prefix)? {
            Some(value) => Summary::decode(prefix, &value).ok_or_else(damaged),
            None => Ok(Summary {
                tree: RankTree {
                    prefix,
                    ..RankTree::default()
                },
                ..Summary::default()
            }),
        }
    }

    pub fn write_summary(&mut self, mut summary: Summary) {
        if !summary.indexed_until.is_empty() && self.is_backfilled(&summary.indexed_until) {
            summary.indexed_until.clear();
        }
        let value = summary.encode();
        self.buffer.write_in_scope(summary.tree.prefix, value);
    }

    /// The summary of a collection, unless its index is incomplete.
    pub fn complete_summary(
        &self,
        collection: Collection<'_>,
    ) -> Result<Option<Summary>, StateError> {
        let summary = self.summary(collection)?;
        let end = collection.rows().end;
        Ok((end <= summary.indexed_until || self.is_backfilled(&end)).then_some(summary))
    }

    /// The number of elements below a row, if an index knows it.
    pub fn indexed_count(&self, parent: &[u8], marker: Kind) -> Result<Option<u64>, StateError> {
        let Some(collection) = Collection::new(parent, marker) else {
            return Ok(None);
        };
        let summary = self.complete_summary(collection)?;
        Ok(summary.filter(|it| it.nested == 0).map(|it| it.count))
    }

    /// The mask of the key with this head row.
    pub fn stored_mask(&self, head: &[u8]) -> Result<Mask, StateError> {
        Ok(Mask::of(&self.get(Bytes::copy_from_slice(head))?.row))
    }

    /// Follows the write of a row. `mask` is that of its key, if the caller knows it.
    pub(super) fn update_index(
        &mut self,
        record: &mut Record,
        mut previous: Row,
        mask: Option<&Mask>,
    ) -> Result<(), StateError> {
        let Record { key, row, .. } = record;
        if keys::is_head(key) {
            return self.change_mask(key, [&Mask::of(&previous), &Mask::of(row)]);
        }
        // Pruning changes no element, so it need not read the mask.
        let has_live = previous
            .entries
            .iter()
            .chain(&row.entries)
            .any(Entry::is_live);
        let Some(collection) = Collection::of_child(key).filter(|_| has_live) else {
            return Ok(());
        };
        let mask = match mask {
            Some(mask) => mask,
            None => &self.stored_mask(collection.head)?,
        };
        let change = [&mut previous, row].map(|row| collection.element(key, row, mask));
        self.change_element(collection, key, change)
    }

    /// Follows a new or lifted mask, which changes elements without a write of their rows.
    fn change_mask(&mut self, head: &Bytes, masks: [&Mask; 2]) -> Result<(), StateError> {
        if masks[0] == masks[1] {
            return Ok(());
        }
        let mut cleared = Vec::new();
        for data_type in [DataType::SortedSet, DataType::List] {
            if self.clear_if_hidden(Collection { head, data_type }, masks[1])? {
                cleared.push(data_type);
            }
        }
        let end = keys::subtree_end(head);
        let mut next = Some(head.clone());
        while let Some(start) = next {
            let records;
            (records, next) = self.records(&start, &end, CHUNK_ROWS)?;
            for Record { key, mut row, .. } in records {
                if let Some(collection) = Collection::of_child(&key) {
                    let [old, new] = masks.map(|mask| collection.element(&key, &mut row, mask));
                    let old = old.filter(|_| !cleared.contains(&collection.data_type));
                    self.change_element(collection, &key, [old, new])?;
                }
            }
        }
        Ok(())
    }

    /// Empties a large order if `mask` hides most of it, and returns whether it has. Removing each
    /// member would hold all of its pages in memory.
    fn clear_if_hidden(
        &mut self,
        collection: Collection<'_>,
        mask: &Mask,
    ) -> Result<bool, StateError> {
        let mut summary = self.summary(collection)?;
        if summary.count < MIN_CLEARED_MEMBERS {
            return Ok(false);
        }
        let (rows, mut visible) = (collection.rows(), 0);
        self.buffer
            .scan(&rows.start, &rows.end, &mut |key, value| {
                let mut row = Record::decode(key, value)?.row;
                visible += u64::from(collection.element(key, &mut row, mask).is_some());
                Ok(true)
            })?;
        if visible >= summary.count / 2 {
            return Ok(false);
        }
        summary.tree.clear(&mut self.buffer);
        summary.count = 0;
        self.write_summary(summary);
        Ok(true)
    }

    fn change_element(
        &mut self,
        collection: Collection<'_>,
        key: &[u8],
        [old, new]: [Option<Element>; 2],
    ) -> Result<(), StateError> {
        if old == new {
            return Ok(());
        }
        let mut summary = self.summary(collection)?;
        // The backfill adds a later row when it gets there.
        if *key < summary.indexed_until[..] || self.is_row_backfilled(key) {
            self.account_element(&mut summary, old, false)?;
            self.account_element(&mut summary, new, true)?;
            self.write_summary(summary);
        }
        Ok(())
    }

    /// Adds an element to an index, or takes it out. The caller writes the summary.
    pub(super) fn account_element(
        &mut self,
        summary: &mut Summary,
        element: Option<Element>,
        adds: bool,
    ) -> Result<(), StateError> {
        let count = match element {
            None => return Ok(()),
            Some(Element::Counted) => &mut summary.count,
            Some(Element::Nested) => &mut summary.nested,
            Some(Element::Ordered(key)) => {
                summary.tree.update(&mut self.buffer, &key, adds)?;
                &mut summary.count
            }
        };
        let step = if adds { 1 } else { -1 };
        *count = count.checked_add_signed(step).ok_or_else(damaged)?;
        Ok(())
    }
}
