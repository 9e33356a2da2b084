//! Splits and merges. Both carry intents, transaction records, responses and a running backup.

use bytes::Bytes;

use super::layout::{CONTENTS, Result, STATE, Space, earliest, encode, split_numbered};
use super::request::{Merge, Split};
use super::response::Outcome;
use super::state::{Descriptor, Row};
use super::writer::RangeWriter;
use crate::changelog;
use crate::planted::planted;

/// The most that protobuf adds to a [`Row`].
const ROW_OVERHEAD_BYTES: usize = 16;

impl RangeWriter<'_, '_, '_> {
    pub fn split(&mut self, split: Split) -> Result<Outcome> {
        let Split {
            descriptor,
            key,
            child,
        } = split;
        if self.state.next == Some(child) && self.state.descriptor.end == key {
            return Ok(Outcome::Done(()));
        }
        if descriptor != self.state.descriptor
            || key <= descriptor.start
            || key >= descriptor.end
            || changelog::is_in_tail(&key)
        {
            return Ok(Outcome::Rejected(()));
        }
        let keyed = |space: Space| self.rows(&space.key(&key), &space.end(), usize::MAX);
        let numbered = |space| -> Result<_> {
            let mut rows = self.all_rows(space)?;
            rows.retain(|(row, _)| *split_numbered(row).1 >= *key);
            Ok(rows)
        };
        let (mut rows, intents, transactions) = (
            keyed(Space::Data)?,
            keyed(Space::Intent)?,
            numbered(Space::Transaction)?,
        );

        let generation = descriptor.generation + 1;
        let mut right = self.state.clone();
        right.descriptor = Descriptor {
            id: child,
            start: key.clone(),
            end: descriptor.end,
            generation,
        };
        right.bytes = rows
            .iter()
            .map(|(row, value)| (row.len() - 1 + value.len()) as u64)
            .sum();
        right.intents = intents.len() as u64;
        right.transactions = transactions.len() as u64;

        let data_rows = rows.len();
        for more in [
            intents,
            transactions,
            keyed(Space::Backup)?,
            numbered(Space::Expiry)?,
            numbered(Space::Tombstone)?,
        ] {
            rows.extend(more);
        }
        self.txn
            .delete_range(&Space::Data.key(&key), &Space::Data.end());
        for (row, _) in &rows[data_rows..] {
            self.txn.delete(row);
        }
        // A retry can arrive at either half.
        if !planted!(SplitDropsResponses) {
            rows.extend(self.all_rows(Space::Origin)?);
            rows.extend(self.all_rows(Space::Response)?);
        }
        rows.push((Bytes::from_static(STATE), encode(&right)));
        self.txn.create_group(child, rows)?;

        let left = &mut self.state;
        (left.descriptor.end, left.descriptor.generation) = (key, generation);
        left.next = Some(child);
        left.bytes -= right.bytes;
        left.intents -= right.intents;
        left.transactions -= right.transactions;
        Ok(Outcome::Done(()))
    }

    pub fn freeze(&mut self, expected: &Descriptor) -> Result<Outcome> {
        if *expected != self.state.descriptor
            || expected.start.is_empty()
            || !self.fits_in_a_command()?
        {
            return Ok(Outcome::Rejected(()));
        }
        self.state.is_frozen = true;
        self.txn.notify();
        Ok(Outcome::Done(()))
    }

    pub fn seal(&mut self, expected: &Descriptor) -> Result<Outcome> {
        if *expected != self.state.descriptor || !self.state.is_frozen {
            return Ok(Outcome::Rejected(()));
        }
        self.txn.notify();
        if self.fits_in_a_command()? {
            self.state.is_sealed = true;
            return Ok(Outcome::Sealed(()));
        }
        assert!(!self.state.is_sealed, "a sealed range does not grow");
        self.state.is_frozen = false;
        // Rejects delayed duplicates of this attempt's requests.
        self.state.descriptor.generation += 1;
        Ok(Outcome::Rejected(()))
    }

    fn fits_in_a_command(&self) -> Result<bool> {
        let mut bytes = 0;
        self.txn
            .scan(CONTENTS.0, Some(CONTENTS.1), &mut |row, value| {
                bytes += (row.len() + value.len() + ROW_OVERHEAD_BYTES) as u64;
                bytes <= self.limits.max_merge_bytes
            })?;
        Ok(bytes <= self.limits.max_merge_bytes)
    }

    pub fn merge(&mut self, merge: Merge) -> Result<Outcome> {
        let right = merge.state;
        // This range holds the keys just below `right`, so only an earlier merge can have given it
        // another neighbour. Bounds would not show that: a later split may have restored them.
        if self.state.next != Some(right.descriptor.id) {
            return Ok(Outcome::Done(()));
        }
        assert!(right.is_sealed && self.state.descriptor.end == right.descriptor.start);
        if right.backup_started_ms.is_some() {
            self.begin_backup(right.backup_epoch)?;
        } else {
            self.end_backup(right.backup_epoch)?;
        }
        let shares_backup =
            self.state.backup_started_ms.is_some() && self.state.backup_epoch == right.backup_epoch;
        // In reverse, spilled responses come before the origin that may delete them.
        for Row { key, value } in merge.rows.into_iter().rev() {
            if key.starts_with(&Space::Origin.start()) {
                self.merge_origin(&key, value)?;
            } else if shares_backup || !key.starts_with(&Space::Backup.start()) {
                self.txn.put(&key, value);
            }
        }
        let left = &mut self.state;
        left.descriptor.end = right.descriptor.end;
        left.descriptor.generation =
            left.descriptor.generation.max(right.descriptor.generation) + 1;
        left.next = right.next;
        if !planted!(MergeForgetsVersion) {
            left.version = left.version.max(right.version);
        }
        left.stamp_floor = left.stamp_floor.max(right.stamp_floor);
        left.fence = left.fence.max(right.fence);
        left.bytes += right.bytes;
        left.intents += right.intents;
        left.transactions += right.transactions;
        left.next_expiry_ms = earliest(left.next_expiry_ms, right.next_expiry_ms);
        left.oldest_tombstone_ms = earliest(left.oldest_tombstone_ms, right.oldest_tombstone_ms);
        self.txn.notify();
        Ok(Outcome::Done(()))
    }
}
