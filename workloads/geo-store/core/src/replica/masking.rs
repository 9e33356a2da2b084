//! Masks: how a write recreates an expired key without deleting its old contents.
//!
//! Another replica may have renewed the expiry, so the write only hides the contents. It adds a
//! mask entry to the head row, with the expiry time and the hidden dots. A renewal that arrives
//! later lifts the mask. Once the mask is causally stable no renewal can still arrive, and
//! maintenance deletes what it hides.
//!
//! The deletion of a large key uses a mask too. It has the time 0, which no renewal precedes.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::Entry;
use super::expiry::Role;
use super::mask::Mask;
use super::row::Row;
use super::table::Record;
use super::transaction::Transaction;
use crate::causal::VersionVector;
use crate::planted::planted;

/// The time of a deletion's mask.
const DELETED: u64 = 0;

impl Entry {
    /// Whether it is the mask of a deletion, which is never lifted.
    pub fn is_deletion_mask(&self) -> bool {
        self.role() == Some(Role::Mask) && self.time == DELETED
    }
}

impl Mask {
    /// The mask of the key with this head row.
    pub fn of(head: &Row) -> Self {
        let mut union = Self::default();
        for mask in head
            .expiries(Role::Mask)
            .filter(|mask| !is_lifted(head, mask))
        {
            union.add(mask);
        }
        union
    }

    /// The part of a key's mask that its deletions have added.
    pub fn of_deletions(head: &Row) -> Self {
        let mut union = Self::default();
        for mask in head.expiries(Role::Mask).filter(|it| it.is_deletion_mask()) {
            union.add(mask);
        }
        union
    }
}

/// The expiries that were set before a mask's time, and end after it.
fn renewals<'a>(head: &'a Row, mask: &'a Entry) -> impl Iterator<Item = &'a Entry> {
    let expiries = head.expiries(Role::Explicit);
    expiries.filter(|expiry| expiry.since_ms() < mask.time && mask.time < expiry.time)
}

/// Whether a renewal kept the key alive up to its latest write.
fn is_lifted(head: &Row, mask: &Entry) -> bool {
    renewals(head, mask).any(|renewal| {
        let mut writes = head.expirable().filter(|it| it.id.kind.has_update_time());
        writes.all(|write| write.time < renewal.time)
    })
}

impl Row {
    /// Whether a head row has mask entries, lifted or not.
    pub fn has_masks(&self) -> bool {
        self.expiries(Role::Mask).next().is_some()
    }

    /// Whether a head row has masks, and every update that could lift one has arrived.
    pub fn has_stable_masks(&self, frontier: &VersionVector) -> bool {
        let is_stable = |entry: &Entry| frontier.covers(entry.dot());
        self.has_masks()
            && self.expiries(Role::Mask).all(|mask| {
                // A replica that lacks the write after a lapsed renewal may have renewed once more.
                let has_lapsed = renewals(self, mask).next().is_some() && !is_lifted(self, mask);
                is_stable(mask) && (!has_lapsed || self.expirable().all(is_stable))
            })
    }
}

impl<S: Read> Transaction<'_, S> {
    /// Hides the contents of a key that expired at `time`, and removes its expiry.
    pub fn hide_expired(&mut self, time: u64) -> Result<(), StateError> {
        if planted!(DeletesExpiredOnWrite) {
            return self.delete_key();
        }
        // After an earlier change, it was this request that expired the key.
        if !self.uses_masks || self.has_changes() {
            return self.delete_key();
        }
        if self.head().row.expiries(Role::Mask).count() >= self.config.max_masks {
            self.table.limit_counts.expiries_at_max_masks += 1;
            let mask = self.head().row.mask.clone();
            let is_deleted = self.try_delete_matching(&|entry| {
                !(mask.hides(entry)
                    || entry.id.kind.is_marker()
                    || entry.role() == Some(Role::Mask))
            })?;
            if is_deleted {
                return Ok(());
            }
            // One more mask is small beside contents of this size.
            self.seal_at(0);
        }
        let mut head = self.head().clone();
        head.row.remove_expiry(self.dot);
        let mut dots = VersionVector::default();
        self.visit_subtree(&head, &mut |row| {
            for entry in row.expirable() {
                dots.advance(entry.dot());
            }
        })?;
        self.add_mask(head, time, &dots)
    }

    /// Hides what is left of a key that is too large to delete at once. `dots` covers the entries
    /// below the head row.
    pub fn hide_deleted(&mut self, mut dots: VersionVector) -> Result<(), StateError> {
        // The mask must not list the dot of the request's later writes.
        self.seal_at(0);
        let mut head = self.head().clone();
        head.row.remove(self.dot, |entry| {
            !entry.id.kind.is_marker() && self.is_removable(entry)
        });
        for marker in head.row.expirable().filter(|it| self.is_removable(it)) {
            dots.advance(marker.dot());
        }
        self.add_mask(head, DELETED, &dots)
    }

    fn add_mask(
        &mut self,
        mut head: Record,
        time: u64,
        dots: &VersionVector,
    ) -> Result<(), StateError> {
        let mut mask = self.expiry_entry(Role::Mask, time, dots);
        mask.id = head.row.free_id(mask.id);
        head.row.put(mask);
        self.save(&mut head)?;
        Ok(())
    }

    /// Deletes what stable masks hide, by [`Transaction::delete_step`]. The masks are removed only
    /// when that deletion is stable, because a replica may receive the head row before the others.
    pub fn purge_hidden(
        &mut self,
        frontier: &VersionVector,
        from: &Bytes,
    ) -> Result<Option<Bytes>, StateError> {
        let mut head = self.head().clone();
        let mask = head.row.mask.clone();
        let mut is_purged = from.is_empty();
        if is_purged {
            self.visit_subtree(&head, &mut |row| {
                let mut hidden = row.entries.iter().filter(|entry| mask.hides(entry));
                is_purged &=
                    hidden.all(|it| !it.is_live() && it.dots().all(|dot| frontier.covers(dot)));
            })?;
        }
        if !is_purged {
            return self.delete_step(from, &|entry| mask.hides(entry));
        }
        head.row
            .remove(self.dot, |entry| entry.role() == Some(Role::Mask));
        self.save(&mut head)?;
        Ok(None)
    }
}
