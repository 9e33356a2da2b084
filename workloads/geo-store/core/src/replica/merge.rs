//! Merges peers' rows into the replica, from deltas and from anti-entropy pages.
//!
//! A replica whose version vector covers an update has its entry, a later one with the same ID, or has pruned its tombstone.
//! So a covered entry that a replica lacks was deleted.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::codec::Decoder;
use super::conflicts::Merge;
use super::counter_reset::continued_counters;
use super::encoding::{decode_rows, delta_header};
use super::entry::{Entry, Kind};
use super::fold::{has_fold, skips_fold};
use super::row::Row;
use super::table::{Record, malformed};
use super::{Conflict, Delta, Replica, ReplicaError, keys};
use crate::causal::{Partition, VersionVector};
use crate::planted::planted;

/// The most conflicts that wait for [`Replica::take_conflicts`]. Further ones are only counted.
const MAX_CONFLICTS: usize = 4096;

/// A row that a merge has changed, and that is not written yet.
pub struct Merged {
    record: Record,
    conflict: Option<Box<Conflict>>,
    /// The counter entries that the merge has continued, as they were before.
    continued: Vec<Entry>,
}

/// The size of a delta, or 0 if it only removes entries or sets expiry times.
pub fn added_bytes(delta: &Delta) -> usize {
    let adds = |row: &Row| {
        row.all_live()
            .any(|it| it.id.kind != Kind::Expiry && !it.id.kind.is_marker())
    };
    match delta_header(delta).and_then(|(_, _, input)| decode_rows(input, delta)) {
        Some(rows) if !rows.iter().any(|(_, row)| adds(row)) => 0,
        _ => delta.len(),
    }
}

impl<S: Read> Replica<S> {
    pub(super) fn apply_delta(&mut self, delta: &Delta, now_ms: u64) -> Result<(), ReplicaError> {
        let partition = self.partition_of(delta)?;
        let (_, dot, input) = delta_header(delta).ok_or(ReplicaError::Malformed)?;
        let mut is_applied = self.version(partition).covers(dot);
        if planted!(ResurrectsPruned) {
            is_applied = false;
        }
        if is_applied {
            return Ok(());
        }
        let rows = self.checked_rows(partition, input, delta)?;
        for (key, row) in rows.iter().filter(|(_, row)| has_fold(row)) {
            // The delta counts as lost, so anti-entropy brings the whole row.
            if skips_fold(&self.table.get(key.clone())?.row, row, dot) {
                return Ok(());
            }
        }
        self.join_rows(partition, rows, None, now_ms)?;
        self.versions[usize::from(partition)].record(dot);
        Ok(())
    }

    /// Merges a peer's entries. An entry that they lack is left alone, unless a fold may include it.
    /// With `theirs`, each row is all that the peer had at that version.
    pub(super) fn join_rows(
        &mut self,
        partition: Partition,
        rows: Vec<(Bytes, Row)>,
        theirs: Option<&VersionVector>,
        now_ms: u64,
    ) -> Result<(), ReplicaError> {
        for (key, incoming) in rows {
            let record = self.table.get(key)?;
            let theirs = theirs.filter(|_| has_fold(&incoming));
            if let Some(merged) = self.merge_row(partition, record, &incoming, theirs, now_ms) {
                self.store_merged(merged, now_ms)?;
            }
        }
        Ok(())
    }

    /// Decodes a peer's rows, and checks that they belong to the partition.
    pub(super) fn checked_rows(
        &self,
        partition: Partition,
        input: Decoder<'_>,
        source: &Bytes,
    ) -> Result<Vec<(Bytes, Row)>, ReplicaError> {
        let layout = self.config.layout;
        let is_valid = |(key, row): &(Bytes, Row)| {
            layout.verify(key).is_some()
                && layout.split(keys::bucket_of(key)).0 == partition
                && row
                    .dependencies
                    .iter()
                    .all(|(partition, _)| partition < layout.partitions())
                && (keys::is_head(key) || (row.dependencies.is_empty() && !row.has(Kind::Expiry)))
        };
        let rows = decode_rows(input, source).filter(|rows| rows.iter().all(is_valid));
        let mut rows = rows.ok_or(ReplicaError::Malformed)?;
        if self.moved().contains(partition) {
            // The sender had not moved these keys yet. They arrive by anti-entropy once it has.
            rows.retain(|(key, _)| layout.destination_of_row(key).is_none());
        }
        Ok(rows)
    }

    /// Merges a peer's row, and returns the result if it differs. With `theirs`, the row is all that the peer had at that version.
    pub(super) fn merge_row(
        &self,
        partition: Partition,
        mut record: Record,
        incoming: &Row,
        theirs: Option<&VersionVector>,
        now_ms: u64,
    ) -> Option<Merged> {
        let version = self.version(partition);
        let local = record.row.clone();
        let row = &mut record.row;
        let theirs = if planted!(KeepsPrunedEntries) {
            None
        } else {
            theirs
        };
        if let Some(theirs) = theirs {
            row.entries.retain_mut(|entry| {
                let dot = entry.dot();
                if incoming.get(entry.id).is_some() || !theirs.covers(dot) {
                    return true;
                }
                // Until the version vector covers the update, only a tombstone keeps it from coming back.
                if entry.is_live() {
                    entry.remove(dot);
                }
                !version.covers(dot)
            });
        }
        for entry in &incoming.entries {
            row.join(entry, |dot| {
                if planted!(ResurrectsPruned) {
                    return false;
                }
                version.covers(dot)
            });
        }
        row.dependencies.join(&incoming.dependencies);
        let merge = Merge {
            key: &record.key,
            local: &local,
            incoming,
            merged: &record.row,
            version,
        };
        let conflict = merge.conflict(now_ms).map(Box::new);
        (conflict.is_some() || record.row != local).then(|| Merged {
            continued: continued_counters(&local, &record.row),
            record,
            conflict,
        })
    }

    pub(super) fn store_merged(
        &mut self,
        Merged {
            mut record,
            conflict,
            continued,
        }: Merged,
        now_ms: u64,
    ) -> Result<(), StateError> {
        let limit_ms = now_ms.saturating_add(self.config.max_clock_offset_ms);
        for entry in record.row.live(Kind::LWW) {
            self.clock.observe(entry.time, limit_ms);
        }
        if self.conflicts.len() < MAX_CONFLICTS {
            self.conflicts.extend(conflict.map(|conflict| *conflict));
        } else {
            self.unlisted_conflicts += u64::from(conflict.is_some());
        }
        self.table.put(&mut record)?;
        let key = keys::user_key(&record.key).ok_or_else(|| malformed(&record.key))?;
        self.note_changed(crate::ring::hash(key));
        self.reset_continued(record, continued, now_ms)
    }

    /// Merges the complete contents of a range: `rows` holds the peer's rows in it, in order.
    pub(super) fn merge_range(
        &mut self,
        partition: Partition,
        (start, end): (&[u8], &[u8]),
        rows: &[(Bytes, Row)],
        theirs: &VersionVector,
        now_ms: u64,
    ) -> Result<(), StateError> {
        let mut changed = Vec::new();
        let mut merge = |record, incoming: &Row| {
            changed.extend(self.merge_row(partition, record, incoming, Some(theirs), now_ms))
        };
        let mut rows = rows.iter().peekable();
        self.table.buffer.scan(start, end, &mut |key, value| {
            while let Some((earlier, row)) = rows.next_if(|(other, _)| other[..] < *key) {
                merge(Record::absent(earlier.clone()), row);
            }
            let record = Record::decode(key, value)?;
            match rows.next_if(|(other, _)| other[..] == *key) {
                Some((_, row)) if *row == record.row => {}
                Some((_, row)) => merge(record, row),
                None => merge(record, &Row::default()),
            }
            Ok(true)
        })?;
        rows.for_each(|(key, row)| merge(Record::absent(key.clone()), row));
        changed
            .into_iter()
            .try_for_each(|merged| self.store_merged(merged, now_ms))
    }
}
