//! Applies the batches of a [restore](crate::restore) to the last range.

use bytes::Bytes;

use super::layout::{Result, STATE, encode};
use super::request::RestoreBatch;
use super::response::Outcome;
use super::state::{Descriptor, Entry, RangeState, RestoreState};
use super::writer::RangeWriter;
use crate::planted::planted;
use crate::{changelog, keys};

impl RangeWriter<'_, '_, '_> {
    pub fn restore(&mut self, batch: RestoreBatch) -> Result<Outcome> {
        let Some(mut restore) = self.state.restore.clone() else {
            return Ok(Outcome::Done(()));
        };
        if planted!(RestoreRepeatsBatch) && batch.start < batch.end.key {
            restore.position.key = batch.start.clone();
        }
        if batch.start != restore.position.key || batch.end.key <= batch.start {
            return Ok(Outcome::Restoring(restore));
        }
        for Entry { key, mut record } in batch.entries {
            record.version = self.state.version;
            self.set(&key, None, record, self.state.backup_epoch)?;
        }
        self.state.restore = None;
        if batch.end.key == keys::MAX {
            return Ok(Outcome::Done(()));
        }
        restore.position = batch.end;
        if self.state.bytes >= restore.range_bytes
            && self.state.descriptor.id < restore.last_id
            && !changelog::is_in_tail(&restore.position.key)
        {
            self.start_next_range(restore.clone())?;
        } else {
            self.state.restore = Some(restore.clone());
        }
        Ok(Outcome::Restoring(restore))
    }

    /// Splits at the restore's position. No row lies beyond it, so none has to move.
    fn start_next_range(&mut self, restore: RestoreState) -> Result<()> {
        let left = &mut self.state;
        let id = left.descriptor.id + 1;
        left.descriptor.end = restore.position.key.clone();
        left.descriptor.generation += 1;
        left.next = Some(id);
        let right = RangeState {
            descriptor: Descriptor {
                id,
                start: left.descriptor.end.clone(),
                end: keys::MAX,
                generation: left.descriptor.generation,
            },
            version: left.version,
            restore: Some(restore),
            ..RangeState::default()
        };
        let rows = vec![(Bytes::from_static(STATE), encode(&right))];
        self.txn.create_group(id, rows)
    }
}
