//! Deletes expired values and old tombstones.

use bytes::Bytes;

use super::layout::{Result, Space, split_numbered};
use super::state::Record;
use super::writer::RangeWriter;

/// Bounds the work of one command.
const MAX_DELETIONS: usize = 1_000;

impl RangeWriter<'_, '_, '_> {
    pub fn expire(&mut self) -> Result<()> {
        let before_ms = self.now_ms.saturating_add(1);
        let (keys, next) = self.due(Space::Expiry, self.state.next_expiry_ms, before_ms)?;
        self.state.next_expiry_ms = next;
        self.state.version += 1;
        for key in keys {
            let old = self.record(&key)?.expect("an indexed record exists");
            // With a higher stamp, the expiry would supersede a later write that is still pending.
            let tombstone = Record {
                version: self.state.version,
                stamp: old.stamp,
                ..Record::default()
            };
            self.set(&key, Some(old), tombstone, self.state.backup_epoch)?;
        }
        Ok(())
    }

    pub fn purge(&mut self, before_ms: u64) -> Result<()> {
        let (keys, next) = self.due(Space::Tombstone, self.state.oldest_tombstone_ms, before_ms)?;
        self.state.oldest_tombstone_ms = next;
        for key in keys {
            let old = self.record(&key)?.expect("an indexed record exists");
            self.state.stamp_floor = self.state.stamp_floor.max(old.stamp);
            self.remove(&key, &old);
        }
        Ok(())
    }

    /// The unlocked keys of an index that are due, and the earliest time among the others.
    fn due(
        &self,
        index: Space,
        from_ms: Option<u64>,
        before_ms: u64,
    ) -> Result<(Vec<Bytes>, Option<u64>)> {
        let (mut keys, mut next) = (Vec::new(), None);
        let Some(from_ms) = from_ms else {
            return Ok((keys, next));
        };
        let mut rows = Vec::new();
        // Starting at `from_ms` skips the deleted rows that RocksDB has not compacted yet.
        self.txn.scan(
            &index.numbered(from_ms, b""),
            Some(&index.end()),
            &mut |row, _| {
                let (time, key) = split_numbered(row);
                let is_due = time < before_ms && rows.len() < MAX_DELETIONS;
                rows.push((time, Bytes::copy_from_slice(key), is_due));
                is_due
            },
        )?;
        for (time, key, is_due) in rows {
            if is_due && self.intent(&key)?.is_none() {
                keys.push(key);
            } else {
                next.get_or_insert(time);
            }
        }
        Ok((keys, next))
    }
}
