//! The deletion of a key or field. Every row needs a tombstone, and a collection may be larger than memory.
//!
//! So a request deletes a bounded part of a key, and hides the rest behind a mask. Maintenance
//! deletes hidden and expired contents in steps, and the head row last.
//!
//! Only a head row has masks. The removal of fields and elements is therefore limited instead.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::Entry;
use super::keys;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};
use super::{ReplicaConfig, ReplicaError};
use crate::api::Error;
use crate::causal::VersionVector;

/// A server's [`ReplicaConfig::max_deleted_bytes`] and [`ReplicaConfig::max_reset_bytes`].
pub const MAX_DELETED_BYTES: usize = 4 << 20;
/// Each further request may still write this fraction of it, because a small key is cheaper to
/// delete than to hide. Beyond twice the limit, even a small collection is only hidden.
const SMALL_KEY_DIVISOR: usize = 256;
/// One step of maintenance writes this fraction of it.
const STEP_DIVISOR: usize = 16;
/// See [`super::Replica::set_max_removed_bytes`].
pub const DEFAULT_MAX_REMOVED_BYTES: usize = 16 << 20;

type Matches<'a> = &'a dyn Fn(&Entry) -> bool;

impl ReplicaConfig {
    /// The tombstones that one step of a deletion writes in the background.
    pub(super) fn deletion_step_bytes(&self) -> usize {
        self.max_deleted_bytes.div_ceil(STEP_DIVISOR)
    }
}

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
        if next.is_none() {
            return self.delete_row(record, &|_| true);
        }
        self.table.limit_counts.hidden_deletions += 1;
        let dots = self.delete_unmaskable(&record)?;
        self.hide_deleted(dots)
    }

    /// Deletes the rows for which a mask is no substitute, as far as memory allows. Returns the dots
    /// that the mask needs for the other rows below `head`.
    fn delete_unmaskable(&mut self, head: &Record) -> Result<VersionVector, StateError> {
        let max_counter_bytes = 2 * self.config.max_deleted_bytes + self.config.max_reset_bytes;
        let max_gap_bytes = max_counter_bytes.max(self.max_removed_bytes);
        let mut dots = VersionVector::default();
        let mut has_hidden_counters = false;
        self.visit_descendants(head, &Bytes::new(), &mut |this, record| {
            let entries = || record.row.expirable().filter(|it| this.is_removable(it));
            // A concurrent increment would bring back a total that is only hidden.
            let has_counter =
                entries().any(|it| it.id.kind.is_counter() && it.id.actor != this.dot.actor);
            // A listed dot also hides the earlier updates that this replica has not observed.
            let follows_gap = entries().any(|it| !this.covers(it.dot()));
            let deleted = this.table.deleted_bytes;
            if has_counter && deleted < max_counter_bytes || follows_gap && deleted < max_gap_bytes
            {
                let before = this.saved_bytes;
                this.delete_row(record, &|_| true)?;
                this.table.deleted_bytes += this.saved_bytes - before;
                this.seal_at(DELTA_BYTES);
            } else {
                has_hidden_counters |= has_counter;
                entries().for_each(|it| dots.advance(it.dot()));
            }
            Ok(true)
        })?;
        if has_hidden_counters {
            self.table.limit_counts.deferred_resets += 1;
            let (partition, _) = self.config.layout.split(keys::bucket_of(&head.key));
            let index = &mut self.table.indexes[usize::from(partition)];
            index.resetting.insert(head.key.clone(), Bytes::new());
        }
        Ok(dots)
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
        let max_bytes = self.config.deletion_step_bytes();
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
    pub fn delete_descendants(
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
