//! The deletion of a key or field. Every row needs a tombstone, and a collection may be larger than memory.
//!
//! So a request deletes a bounded part of a key, and hides the rest behind a mask. Maintenance
//! deletes hidden and expired contents in steps, and the head row last.
//!
//! Only a head row has masks. The removal of fields and elements is therefore limited instead.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::ReplicaError;
use super::entry::Entry;
use super::keys;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};
use crate::api::Error;

/// A server's [`super::ReplicaConfig::max_deleted_bytes`].
pub const MAX_DELETED_BYTES: usize = 4 << 20;
/// Each further request may still write this fraction of it, because a small key is cheaper to
/// delete than to hide. Beyond twice the limit, even a small collection is only hidden.
const SMALL_KEY_DIVISOR: usize = 256;
/// One step of maintenance writes this fraction of it.
const STEP_DIVISOR: usize = 16;
/// See [`super::Replica::set_max_removed_bytes`].
pub const DEFAULT_MAX_REMOVED_BYTES: usize = 16 << 20;

type Matches<'a> = &'a dyn Fn(&Entry) -> bool;

impl<S: Read> Transaction<'_, S> {
    /// Removes or hides all observed updates of the key.
    pub fn delete_key(&mut self) -> Result<(), StateError> {
        let record = self.head().clone();
        self.delete_head(record)
    }

    /// Removes all observed updates of a row and its descendants. Only those of a whole key can be
    /// hidden.
    pub fn delete(&mut self, record: Record) -> Result<(), ReplicaError> {
        if record.key == self.head().key {
            return Ok(self.delete_head(record)?);
        }
        // If this stops early, the check fails.
        let left = self.max_removed_bytes.saturating_sub(self.removed_bytes());
        self.delete_descendants(&record, &Bytes::new(), &|_| true, left + 1)?;
        self.delete_row(record, &|_| true)?;
        self.check_removed_bytes()
    }

    /// Fails once the request's tombstones would not fit in memory, which undoes it.
    pub fn check_removed_bytes(&self) -> Result<(), ReplicaError> {
        if self.removed_bytes() > self.max_removed_bytes {
            let message = format!(
                "the request would remove more than {} bytes; remove the nested fields or elements in smaller requests, delete the whole key, or raise spec.resources.requests.memory",
                self.max_removed_bytes
            );
            return Err(Error::TooLarge(message).into());
        }
        Ok(())
    }

    fn delete_head(&mut self, record: Record) -> Result<(), StateError> {
        let limit = self.config.max_deleted_bytes;
        let deleted = self.table.deleted_bytes;
        let max_bytes = if deleted < 2 * limit {
            limit.saturating_sub(deleted).max(limit / SMALL_KEY_DIVISOR)
        } else {
            0
        };
        let before = self.saved_bytes;
        let next = self.delete_descendants(&record, &Bytes::new(), &|_| true, max_bytes)?;
        self.table.deleted_bytes += self.saved_bytes - before;
        match next {
            Some(_) => self.hide_deleted(),
            None => self.delete_row(record, &|_| true),
        }
    }

    /// Removes the key's entries that match. If they are too many for one request, it removes only
    /// some, and returns false.
    pub fn try_delete_matching(&mut self, matches: Matches<'_>) -> Result<bool, StateError> {
        let head = self.head().clone();
        let next =
            self.delete_descendants(&head, &Bytes::new(), matches, self.config.max_deleted_bytes)?;
        if next.is_none() {
            self.delete_row(head, matches)?;
        }
        Ok(next.is_none())
    }

    /// One step of removing the key's entries that match, from the storage key `from` on. The first
    /// step has an empty one. Returns `from` for the next step, if one is needed.
    pub fn delete_step(
        &mut self,
        from: &Bytes,
        matches: Matches<'_>,
    ) -> Result<Option<Bytes>, StateError> {
        let head = self.head().clone();
        let max_bytes = self.config.max_deleted_bytes.div_ceil(STEP_DIVISOR);
        if let Some(next) = self.delete_descendants(&head, from, matches, max_bytes)? {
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
