//! The deletion of a key or field. Every row needs a tombstone, and a collection may be larger than memory.
//!
//! So a request deletes a bounded part of a key, and hides the rest behind a mask. Maintenance
//! deletes hidden and expired contents in steps, and the head row last.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::Entry;
use super::keys;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};

/// The tombstones that the requests of one batch write for the children of deleted keys.
pub const MAX_DELETED_BYTES: usize = 4 << 20;
/// What each further request may still write, because a small key is cheaper to delete than to hide.
const MIN_DELETED_BYTES: usize = 16 << 10;

type Matches<'a> = &'a dyn Fn(&Entry) -> bool;

impl<S: Read> Transaction<'_, S> {
    /// Removes or hides all observed updates of a row and its descendants.
    pub fn delete(&mut self, record: Record) -> Result<(), StateError> {
        if record.key != self.head().key {
            return self.delete_matching(record, &|_| true);
        }
        let left = MAX_DELETED_BYTES.saturating_sub(self.table.deleted_bytes);
        let max_bytes = left.max(MIN_DELETED_BYTES);
        let before = self.saved_bytes;
        let next = self.delete_descendants(&record, &Bytes::new(), &|_| true, max_bytes)?;
        self.table.deleted_bytes += self.saved_bytes - before;
        match next {
            Some(_) => self.hide_deleted(),
            None => self.delete_row(record, &|_| true),
        }
    }

    /// Removes the entries that match from a row and all its descendants.
    pub fn delete_matching(
        &mut self,
        record: Record,
        matches: Matches<'_>,
    ) -> Result<(), StateError> {
        self.delete_descendants(&record, &Bytes::new(), matches, usize::MAX)?;
        self.delete_row(record, matches)
    }

    /// One step of removing the key's entries that match, from the storage key `from` on. The first
    /// step has an empty one. Returns `from` for the next step, if one is needed.
    pub fn delete_step(
        &mut self,
        from: &Bytes,
        matches: Matches<'_>,
    ) -> Result<Option<Bytes>, StateError> {
        let head = self.head().clone();
        if let Some(next) = self.delete_descendants(&head, from, matches, DELTA_BYTES)? {
            return Ok(Some(next));
        }
        // Entries may have arrived behind the earlier steps, and must not outlive their marker.
        if !from.is_empty() {
            return Ok(Some(Bytes::new()));
        }
        self.delete_row(head, matches)?;
        Ok(None)
    }

    /// Stops once it has written `max_bytes`, and then returns the storage key of the next row.
    fn delete_descendants(
        &mut self,
        record: &Record,
        from: &Bytes,
        matches: Matches<'_>,
        max_bytes: usize,
    ) -> Result<Option<Bytes>, StateError> {
        let before = self.saved_bytes;
        self.visit_descendants(record, from, &mut |this, descendant| {
            if this.saved_bytes - before >= max_bytes {
                return Ok(false);
            }
            this.delete_row(descendant, matches)?;
            this.seal_at(DELTA_BYTES);
            Ok(true)
        })
    }

    fn delete_row(&mut self, mut record: Record, matches: Matches<'_>) -> Result<(), StateError> {
        let is_deleted = |entry: &Entry| matches(entry) && self.is_removable(entry);
        if record.row.remove(self.dot, is_deleted) {
            self.save(&mut record)?;
        }
        Ok(())
    }

    /// Visits a row's descendants from the storage key `from` on, until `visit` returns false.
    /// Returns the storage key of that row.
    pub fn visit_descendants(
        &mut self,
        record: &Record,
        from: &Bytes,
        visit: &mut dyn FnMut(&mut Self, Record) -> Result<bool, StateError>,
    ) -> Result<Option<Bytes>, StateError> {
        if !record.row.entries.iter().any(|it| it.id.kind.is_marker()) {
            return Ok(None);
        }
        let end = keys::subtree_end(&record.key);
        let chunk_rows = self.config.chunk_rows;
        let first = Bytes::from([&record.key[..], &[0]].concat());
        let mut next = Some(first.max(from.clone()));
        while let Some(start) = next {
            let descendants;
            (descendants, next) = self.reader().table.records(&start, &end, chunk_rows)?;
            for descendant in descendants {
                self.reader().observed.add(&descendant.row);
                let key = descendant.key.clone();
                if !visit(self, descendant)? {
                    return Ok(Some(key));
                }
            }
        }
        Ok(None)
    }
}
