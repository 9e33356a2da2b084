//! Writes to a range's records, which keep its size, indexes and backup up to date.
//!
//! # Invariants
//! - A key's versions increase. They come from one counter for the whole range.
//! - `state.bytes` and the index rows cover exactly the stored records.
//! - A backup's row holds a key's record from before the first write that the backup excludes.

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::Txn;
use quorate_replication::{LOGICAL_BITS, timestamp_at};

use super::layout::{self, Result, Space, decode, encode};
use super::limits::Limits;
use super::response::{ConditionFailed, Outcome};
use super::state::{Entry, Epoch, Intent, RangeState, Record};
use crate::api::{ABSENT, Batch, Mutation, Operation, Stamp};
use crate::changelog::{self, Changelog};
use crate::keys;
use crate::planted::planted;

/// A check keeps the records that it has read up to this size. The others are read again.
const MAX_CHECKED_BYTES: usize = 4 << 20;

/// A range during the apply of one command.
pub(super) struct RangeWriter<'t, 'a, 'b> {
    pub txn: &'t mut Txn<'a, 'b>,
    /// Stored after the command's last request.
    pub state: RangeState,
    pub now_ms: u64,
    pub limits: Limits,
}

/// Whether a batch may proceed. A refusal is a response, whereas an error is a storage failure.
pub(super) enum Checked {
    /// The current record of each of the leading keys.
    Passed(Vec<Option<Record>>),
    Refused(Outcome),
}

impl RangeWriter<'_, '_, '_> {
    pub fn get<M: Message + Default>(&self, row: &[u8]) -> Result<Option<M>> {
        self.txn.get(row)?.map(decode).transpose()
    }

    pub fn record(&self, key: &[u8]) -> Result<Option<Record>> {
        self.get(&Space::Data.key(key))
    }

    pub fn intent(&self, key: &[u8]) -> Result<Option<Intent>> {
        if self.state.intents == 0 {
            return Ok(None);
        }
        self.get(&Space::Intent.key(key))
    }

    pub fn rows(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let mut rows = Vec::new();
        self.txn.scan(start, Some(end), &mut |key, value| {
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            rows.len() < limit
        })?;
        Ok(rows)
    }

    pub fn all_rows(&self, space: Space) -> Result<Vec<(Bytes, Bytes)>> {
        self.rows(&space.start(), &space.end(), usize::MAX)
    }

    pub fn delete_rows(&mut self, start: &[u8], end: &[u8]) -> Result<()> {
        let mut rows = Vec::new();
        self.txn.scan(start, Some(end), &mut |row, _| {
            rows.push(Bytes::copy_from_slice(row));
            true
        })?;
        for row in rows {
            self.txn.delete(&row);
        }
        Ok(())
    }

    pub fn write(&mut self, batch: Batch) -> Result<Outcome> {
        let operations = batch.operations;
        // The first key was checked as the request's key.
        if !operations
            .iter()
            .skip(1)
            .all(|op| self.state.descriptor.contains(&op.key))
        {
            return Ok(Outcome::SpansRanges(()));
        }
        let mut records = match self.check(&operations)? {
            Checked::Passed(records) => records.into_iter(),
            Checked::Refused(outcome) => return Ok(outcome),
        };
        self.state.version += 1;
        // Each append advances the counter further.
        let version = self.state.version;
        for Operation { key, mutation, .. } in operations {
            let old = records.next().map_or_else(|| self.record(&key), Ok)?;
            if let Some(mutation) = mutation {
                let new = Record {
                    version,
                    ..self.strong_record(&key, old.as_ref(), mutation, batch.context)
                };
                self.commit(&key, old, new, self.state.backup_epoch)?;
            }
        }
        Ok(Outcome::Committed(version))
    }

    /// Requires sorted, distinct keys that no transaction has locked, at the expected versions.
    pub fn check(&self, operations: &[Operation]) -> Result<Checked> {
        if !operations.is_sorted_by(|a, b| a.key < b.key) {
            return Ok(Checked::Refused(Outcome::Rejected(())));
        }
        let mut records = Vec::with_capacity(operations.len());
        let mut bytes = 0;
        for (index, operation) in (0..).zip(operations) {
            if self.intent(&operation.key)?.is_some() {
                return Ok(Checked::Refused(Outcome::Locked(operation.key.clone())));
            }
            if let Some(refusal) = self.check_seal(index, &operation.key)? {
                return Ok(Checked::Refused(refusal));
            }
            let record = self.record(&operation.key)?;
            let live = record.as_ref().filter(|record| record.value.is_some());
            let version = live.map_or(ABSENT, |record| record.version);
            if operation
                .if_version
                .is_some_and(|expected| expected != version)
                || operation.is_behind(self.state.fence)
            {
                return Ok(Checked::Refused(Outcome::ConditionFailed(
                    ConditionFailed { index, version },
                )));
            }
            bytes += record.as_ref().map_or(0, Message::encoded_len);
            if bytes <= MAX_CHECKED_BYTES {
                records.push(record);
            }
        }
        Ok(Checked::Passed(records))
    }

    /// Refuses an append to a sealed log. It takes no lock on the seal, so appends do not queue.
    fn check_seal(&self, index: u32, key: &[u8]) -> Result<Option<Outcome>> {
        let Some(log) =
            Changelog::of(key).filter(|_| changelog::is_slot(key) && !planted!(SealIgnored))
        else {
            return Ok(None);
        };
        let seal = log.seal_key();
        if self.intent(&seal)?.is_some() {
            return Ok(Some(Outcome::Locked(seal)));
        }
        let failed =
            |Record { version, .. }| Outcome::ConditionFailed(ConditionFailed { index, version });
        Ok(self.record(&seal)?.map(failed))
    }

    /// Applies an operation of a committed batch: a put, a delete, an append or a seal.
    pub fn commit(
        &mut self,
        key: &[u8],
        old: Option<Record>,
        mut new: Record,
        epoch: Epoch,
    ) -> Result<()> {
        let Some(log) = Changelog::of(key).filter(|_| changelog::is_in_tail(key)) else {
            return self.set(key, old, new, epoch);
        };
        self.state.version += 1;
        if changelog::is_slot(key) && !planted!(AppendAtCommitVersion) {
            new.version = self.state.version;
        }
        let head_key = log.head_key();
        let old_head = self.record(&head_key)?;
        let mut head = old_head.clone().unwrap_or_default();
        let stored_key = self.advance_head(log, &mut head, key, &new);

        // A running backup can include this write after it has excluded an earlier append. It then
        // gets its own links, or a restored log would seem to have lost an entry.
        if epoch < self.state.backup_epoch
            && let Some(mut backup_head) = self.get::<Record>(&Space::Backup.key(&head_key))?
        {
            let backup_key = self.advance_head(log, &mut backup_head, key, &new);
            if backup_key != stored_key {
                self.txn
                    .put(&Space::Backup.key(&stored_key), encode(&Record::default()));
                self.txn.put(&Space::Backup.key(&backup_key), encode(&new));
            }
            self.txn
                .put(&Space::Backup.key(&head_key), encode(&backup_head));
        }
        self.set(&stored_key, old, new, epoch)?;
        self.set(&head_key, old_head, head, epoch)
    }

    /// Updates a log's head for an append or a seal, and returns the key that stores `new`.
    fn advance_head(&self, log: Changelog, head: &mut Record, key: &[u8], new: &Record) -> Bytes {
        let previous = head.value.as_deref().map_or(0, changelog::position_in);
        let (last, stored_key) = if changelog::is_slot(key) {
            (new.version, log.entry_key(new.version, previous))
        } else {
            head.expires_at_ms = new.expires_at_ms;
            (previous, Bytes::copy_from_slice(key))
        };
        head.value = Some(Bytes::copy_from_slice(&last.to_be_bytes()));
        head.version = self.state.version;
        stored_key
    }

    /// A strong write is stamped above the value that it replaces, whatever the clock says.
    pub fn strong_record(
        &self,
        key: &[u8],
        old: Option<&Record>,
        mutation: Mutation,
        context: Option<Stamp>,
    ) -> Record {
        let mut stamp = Stamp::default();
        if keys::is_mixed(key) {
            let superseded = context.into_iter().fold(self.stamp_of(old), Stamp::max);
            stamp.time = timestamp_at(self.now_ms).max(superseded.time.saturating_add(1));
        }
        Record {
            value: mutation.value,
            version: self.state.version,
            expires_at_ms: mutation.expires_at_ms,
            stamp,
        }
    }

    fn stamp_of(&self, record: Option<&Record>) -> Stamp {
        record.map_or(self.state.stamp_floor, |record| record.stamp)
    }

    /// Commits eventual writes, and counts those that a higher stamp has superseded.
    ///
    /// The higher stamp wins. An equal stamp is the same write again, so a fold can be repeated.
    pub fn fold(&mut self, entries: Vec<Entry>) -> Result<Outcome> {
        let mut superseded = 0;
        for Entry { key, mut record } in entries {
            // The range may have split since the proposal. A prepared transaction has checked a
            // locked key's version, which must therefore not change.
            if !keys::is_mixed(&key)
                || !self.state.descriptor.contains(&key)
                || self.intent(&key)?.is_some()
            {
                continue;
            }
            let old = self.record(&key)?;
            let committed = self.stamp_of(old.as_ref());
            superseded += u32::from(record.stamp < committed);
            if record.stamp > committed {
                self.state.version += 1;
                record.version = self.state.version;
                self.set(&key, old, record, self.state.backup_epoch)?;
            }
        }
        Ok(Outcome::Count(superseded))
    }

    /// Replaces `old`. Backups up to `epoch` exclude the write.
    pub fn set(
        &mut self,
        key: &[u8],
        old: Option<Record>,
        mut new: Record,
        epoch: Epoch,
    ) -> Result<()> {
        if let Some(old) = &old {
            assert!(new.version > old.version, "a key's versions increase");
            self.remove(key, old);
        }
        if self.state.backup_started_ms.is_some() && epoch == self.state.backup_epoch {
            let row = Space::Backup.key(key);
            if self.txn.get(&row)?.is_none() {
                self.txn.put(&row, encode(&old.unwrap_or_default()));
            }
        }
        if new.value.is_none() {
            // Only a key that takes eventual writes needs a tombstone, to supersede late ones.
            if !keys::is_mixed(key) {
                return Ok(());
            }
            // Purging a future stamp would raise the floor above current writes to all absent keys.
            new.expires_at_ms = Some(self.now_ms.max(new.stamp.time >> LOGICAL_BITS));
        }
        layout::account(&mut self.state, key, &new);
        if let Some(row) = layout::index_key(key, &new) {
            self.txn.put(&row, Bytes::new());
        }
        self.txn.put(&Space::Data.key(key), encode(&new));
        Ok(())
    }

    pub fn remove(&mut self, key: &[u8], old: &Record) {
        let bytes = self.state.bytes.checked_sub(layout::size(key, old));
        self.state.bytes = bytes.expect("the size includes every record");
        if let Some(row) = layout::index_key(key, old) {
            self.txn.delete(&row);
        }
        self.txn.delete(&Space::Data.key(key));
    }

    /// Makes the current records the contents of the backup, unless the range already knows it.
    pub fn begin_backup(&mut self, epoch: Epoch) -> Result<()> {
        if epoch > self.state.backup_epoch {
            self.end_backup(epoch)?;
            self.state.backup_started_ms = Some(self.now_ms);
        }
        Ok(())
    }

    pub fn end_backup(&mut self, epoch: Epoch) -> Result<()> {
        if epoch >= self.state.backup_epoch {
            self.state.backup_epoch = epoch;
            if self.state.backup_started_ms.take().is_some() {
                self.delete_rows(&Space::Backup.start(), &Space::Backup.end())?;
            }
        }
        Ok(())
    }
}
