//! Retention: deletes a partition's log segments by age and size, and advances the log start offset.

use std::sync::Arc;

use quorate_store::LogError;

use super::last_epoch::LastEpoch;
use super::segment::Segment;
use super::{Log, io_error, is_full, segment, tail};
use crate::{Millis, Offset};

/// A wholly deleted active segment is rolled if it is above one part in this many of `segment.bytes`.
const MIN_ROLLED_FRACTION: u64 = 128;

/// Unlinking takes time for each byte, so one step on the event loop stops after this many.
pub const MAX_DELETED_BYTES: u64 = 256 << 20;

/// A log's retention limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`; `None` is unlimited.
    pub age: Option<Millis>,
    /// `retention.bytes`: at least this much is kept. `None` is unlimited.
    pub bytes: Option<u64>,
}

impl Log {
    /// Closes the active segment if its first batch is older than `time`. Returns whether it did.
    ///
    /// # Errors
    /// The disk failed.
    pub fn roll_if_older(&mut self, time: Millis) -> Result<bool, LogError> {
        self.ensure_usable()?;
        let is_old = self.starts_before(&self.tail.segment, time)?;
        if is_old {
            self.roll()?;
        }
        Ok(is_old)
    }

    /// Whether the first batch of a segment is older than `time`.
    pub(super) fn starts_before(&self, segment: &Segment, time: Millis) -> Result<bool, LogError> {
        Ok(time > 0 && segment.bytes > 0 && self.first_header(segment)?.max_timestamp < time)
    }

    /// Deletes the segments that breach retention and lie entirely below `limit`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn delete_old_segments(
        &mut self,
        keep: Retention,
        limit: Offset,
        now: Millis,
    ) -> Result<(), LogError> {
        self.ensure_usable()?;
        self.tail.producers.expire(now);
        let is_old = |segment: &Segment| {
            let newest = segment.index.max_timestamp;
            keep.age.is_some_and(|age| newest < now.saturating_sub(age))
        };
        // Roll a slow or idle segment, or its first records would never expire. A roll needs space,
        // so its failure must not keep the closed segments from being deleted.
        let rolled = keep
            .age
            .map_or(Ok(false), |age| self.roll_if_older(now.saturating_sub(age)));
        if !self.is_usable() {
            return rolled.map(drop);
        }
        let (mut bytes, mut start) = (self.bytes(), self.start);
        for (segment, next) in self.closed.iter().zip(self.segments().skip(1)) {
            let is_too_much = keep
                .bytes
                .is_some_and(|retention_bytes| bytes - segment.bytes >= retention_bytes);
            if next.base > limit || !(is_too_much || is_old(segment)) {
                break;
            }
            bytes -= segment.bytes;
            start = next.base;
        }
        let deleted = self.advance_start_offset(start);
        rolled.and(deleted)
    }

    /// Advances the log start offset and deletes the segments before it.
    ///
    /// # Errors
    /// An I/O error.
    pub fn advance_start_offset(&mut self, start: Offset) -> Result<(), LogError> {
        if start <= self.start {
            return self.delete_segments_before_start();
        }
        // Only closed segments free space. A nearly empty one is not worth a roll.
        if start == self.tail.end
            && self.tail.segment.bytes > self.segment_bytes / MIN_ROLLED_FRACTION
        {
            self.roll()?;
        }
        // Persist the start offset first. After a crash, recovery deletes the remaining files.
        self.write_bounds(start, self.tail.segment.base)?;
        self.start = start;
        self.tail.epochs.truncate_from_start(start);
        self.delete_segments_before_start()?;
        self.save_last_epoch()
    }

    /// Stores the last epoch once all records are deleted. That follows the deletion, which must get
    /// the last space of a full disk. Elections also order a log without its epoch.
    fn save_last_epoch(&self) -> Result<(), LogError> {
        let end = self.tail.end;
        let Some(epoch) = self.last_epoch().filter(|_| self.start == end) else {
            return Ok(());
        };
        match (LastEpoch { epoch, end }).write(&*self.disk, &self.dir) {
            Err(error) if is_full(&error) => Ok(()),
            written => written,
        }
    }

    /// Whether a whole segment below the log start offset still has its file.
    pub fn has_segment_to_delete(&self) -> bool {
        let next = self.segments().nth(1);
        next.is_some_and(|next| next.base <= self.start)
    }

    /// The log forgets a segment only once its file is gone, so the next call continues a deletion
    /// that has failed or reached [`MAX_DELETED_BYTES`].
    fn delete_segments_before_start(&mut self) -> Result<(), LogError> {
        let mut deleted = 0;
        while deleted < MAX_DELETED_BYTES && self.has_segment_to_delete() {
            let old = &self.closed[0];
            deleted += old.bytes;
            // The summary goes first: a listed segment may lack it, but not its records.
            tail::remove_summary(&*self.disk, &self.dir, old.base)
                .and_then(|()| self.disk.remove(&segment::path(&self.dir, old.base)))
                .map_err(|source| io_error(&self.dir, source))?;
            self.closed.pop_front();
            self.layout = Arc::default();
        }
        Ok(())
    }
}
