//! The history: an undo log in revision order, with one row for each change.
//!
//! A row holds the record that the change replaced. That record's `mod_revision` names the key's
//! preceding row, so a key's versions form a chain. The version index has entry points into the
//! chains: every delete, and every [`INDEX_INTERVAL`]th version.

use bytes::Bytes;
use quorate_store::StateError;

use crate::change::Change;
use crate::layout::{HISTORY, VERSIONS, numbered_key, version_key};
use crate::planted::planted;
use crate::record::RecordMeta;
use crate::store::Store;
use crate::table::corrupt;

/// A read at a past revision follows at most this many links. Part of the stored format.
const INDEX_INTERVAL: u64 = 16;

/// The value of a history row.
#[derive(Clone, Copy)]
pub(crate) struct HistoryRow<'a> {
    /// The change's position within its revision.
    pub position: u32,
    pub is_delete: bool,
    pub previous: Option<&'a [u8]>,
}

impl<'a> HistoryRow<'a> {
    pub(crate) fn decode(stored: &'a [u8]) -> Result<Self, StateError> {
        let Some((position, [is_delete, previous @ ..])) = stored.split_first_chunk() else {
            return Err(corrupt("a change is too short"));
        };
        Ok(Self {
            position: u32::from_be_bytes(*position),
            is_delete: *is_delete != 0,
            previous: (!previous.is_empty()).then_some(previous),
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let previous = self.previous.unwrap_or(&[]);
        [
            &self.position.to_be_bytes()[..],
            &[self.is_delete.into()],
            previous,
        ]
        .concat()
        .into()
    }

    /// Whether the version index has an entry for this row.
    pub(crate) fn is_indexed(&self) -> Result<bool, StateError> {
        Ok(match self.previous {
            None => false,
            Some(_) if planted!(DeleteNotIndexed) => false,
            Some(_) if self.is_delete => true,
            Some(previous) => RecordMeta::of(previous)?
                .version
                .is_multiple_of(INDEX_INTERVAL),
        })
    }
}

pub(crate) fn append(
    store: &mut Store<'_>,
    position: u32,
    change: &mut Change,
) -> Result<(), StateError> {
    let row = HistoryRow {
        position,
        is_delete: change.stored.is_none(),
        previous: change
            .previous
            .as_deref()
            .filter(|_| change.revision > store.header.compacted),
    };
    if let (None, Some(dropped)) = (row.previous, &change.previous) {
        store.header.purged_bytes += dropped.len() as u64;
    }
    if row.is_indexed()? {
        store
            .table
            .put(&version_key(&change.key, change.revision), Bytes::new());
    }
    let (key, value) = (
        numbered_key(HISTORY, change.revision, &change.key),
        row.encode(),
    );
    store.header.history_bytes += (key.len() + value.len()) as u64;
    if let (true, Some(length)) = (row.is_delete, row.previous.map(<[u8]>::len)) {
        // The change shares the row's copy of the record, so a large delete holds only one.
        change.previous = Some(value.slice(value.len() - length..));
    }
    store.table.put(&key, value);
    Ok(())
}

/// Drops all history, and moves the store to `revision`.
pub(crate) fn reset(store: &mut Store<'_>, revision: u64) {
    store.table.delete_range(&[HISTORY], &[VERSIONS + 1]);
    store.header = store.header.without_history(revision);
}
