//! The log of a topic partition: record batches, stored as received, in segment files.
//!
//! Appended records are durable once a [`Flush`] covers them. A flush runs without holding the log, so one round of fsyncs serves
//! all partitions of a broker while appends continue.
//!
//! # Torn writes and corruption
//! A crash can tear only what no flush covered. A sealed segment was flushed completely, so any damage in it is **corruption**.
//! So is damage in a later segment before the **recovery point** in the `synced` file. Recovery then reports the file and byte
//! and does not open the log: it never truncates records that may have been acknowledged. Damage after the recovery point is a
//! torn tail and is truncated.
//!
//! The recovery point is exact after a process crash, but may be a few seconds old after a power loss. Corruption within those
//! seconds looks like a torn tail. After a power loss a log is therefore compared with other replicas before it is trusted (see
//! [`crate::cluster`]). A sole in-sync replica has no such peer, so its flushes **checkpoint**: they sync the recovery point
//! after the records.
//!
//! Recovery scans only what no summary covers. Reads and scrubs find corruption in the rest.
//!
//! The batch checksum excludes the offset and leader epoch. Every read validates them against the adjacent batches.

mod audit;
mod bounds;
mod cleaner;
mod discarded;
mod epochs;
mod fetch;
mod index;
mod isolation;
mod last_epoch;
mod max_timestamp;
mod memory;
mod partial_summary;
mod producers;
mod quarantine;
mod read;
mod reader;
mod recent;
mod recover;
mod recovery_point;
mod retention;
mod roll;
mod salvage;
mod scrub;
mod segment;
mod tail;
#[cfg(test)]
mod tests;
mod transactions;
mod truncate;

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_kafka::{Batch, BatchHeader, ErrorCode, Marker};
use quorate_store::{Disk, File, LogError, Position};

use crate::{Millis, Offset};
use bounds::Bounds;
use partial_summary::{PartialSummary, Summarized};
use recent::RecentAppends;
use recovery_point::RecoveryPoint;
use roll::{Seal, Seals};
use segment::Segment;
use tail::Tail;

pub use cleaner::{CleanJob, Compaction, MAX_DECOMPRESSED_BYTES};
pub use discarded::delete_discarded;
pub use fetch::Fetched;
pub(crate) use quarantine::QuarantinedLog;
pub use read::TimestampAndOffset;
pub use reader::{LogReader, LogSnapshot};
pub use retention::{MAX_DELETED_BYTES, Retention};
pub use scrub::Scrub;

/// A smaller batch is copied to patch its header. For a larger one, two writes cost less.
const COPY_THRESHOLD_BYTES: usize = 4 << 10;

/// A partition's log and its writer.
pub struct Log {
    disk: Disk,
    dir: PathBuf,
    segment_bytes: u64,
    /// The log start offset.
    start: Offset,
    /// The closed segments, oldest first.
    closed: VecDeque<Arc<Segment>>,
    seals: Seals,
    recent: RecentAppends,
    /// Replaced whenever a segment file is rewritten or deleted; see [`LogSnapshot`].
    layout: Arc<()>,
    tail: Tail,
    /// The last leader epoch of a log that had no records when it was opened.
    deleted_epoch: Option<i32>,
    /// The position of the active segment's last batch, unless it came from a summary.
    last_position: Option<u64>,
    summarized: Summarized,
    summary_interval: u64,
    /// The active segment.
    file: Box<dyn File>,
    /// A second handle to the active segment. An in-flight [`Flush`] holds it.
    to_flush: Option<Box<dyn File>>,
    is_flushing: bool,
    /// Records below this offset are durable.
    flushed: Offset,
    /// The base offset and byte length of the flushed part of a segment.
    flushed_bytes: (Offset, u64),
    /// The durable recovery point. Damage below it is never taken for a torn tail, even after a power loss.
    checkpointed: Offset,
    recovery_point: RecoveryPoint,
    /// The cleaner checkpoint; see [`Bounds`].
    cleaned: Offset,
    /// The tombstone horizon; see [`Bounds`].
    tombstone_horizon: Offset,
    /// A segment roll failed because the disk was full, and must be retried before the next append.
    needs_roll: bool,
    has_failed: bool,
    /// Identifies this opening of the log. A [`Flush`] that started before a truncation is ignored.
    generation: Arc<()>,
}

/// An fsync job for the records that were appended when it started.
pub struct Flush {
    seals: Vec<Seal>,
    generation: Arc<()>,
    file: Box<dyn File>,
    segment: Offset,
    bytes: u64,
    end: Offset,
    /// Set if the flush also checkpoints the recovery point.
    recovery_point: Option<RecoveryPoint>,
    partial_summary: Option<Box<PartialSummary>>,
}

impl Flush {
    /// Syncs the segment. Blocks.
    ///
    /// # Errors
    /// The sync failed, and the file's contents are unknown.
    pub fn run(&mut self) -> io::Result<()> {
        self.seals
            .iter()
            .try_for_each(Seal::run)
            .map_err(io::Error::other)?;
        self.file.sync()?;
        let Some(recovery_point) = &self.recovery_point else {
            return Ok(());
        };
        match recovery_point.checkpoint(position(self.segment, self.bytes)) {
            // A later flush checkpoints once the disk has space.
            Err(error) if is_full(&error) => {
                self.recovery_point = None;
                Ok(())
            }
            checkpointed => checkpointed.map_err(io::Error::other),
        }
    }
}

impl Log {
    /// Durably creates an empty log in its own directory, starting at offset `first`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn create(disk: &Disk, dir: &Path, first: Offset) -> Result<(), LogError> {
        let create_result = disk.create_dir_all(dir);
        let create_result = create_result.and_then(|()| disk.create(&segment::path(dir, first)));
        create_result.map_err(|source| io_error(dir, source))?;
        let bounds = Bounds {
            start: first,
            newest: first,
            cleaned: first,
            tombstone_horizon: 0,
        };
        bounds.write(&**disk, dir)
    }

    /// Recovers a log. Also returns the bytes truncated as a torn tail. All remaining records are durable and checkpointed.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn open(
        disk: Disk,
        dir: PathBuf,
        segment_bytes: u64,
        now: Millis,
    ) -> Result<(Self, u64), LogError> {
        recover::open(disk, dir, segment_bytes, now)
    }

    /// Whether the log in `dir` has ever had a record, even if it can no longer be opened.
    ///
    /// # Errors
    /// An I/O error.
    pub fn was_used(disk: &Disk, dir: &Path) -> io::Result<bool> {
        for name in disk.list(dir)? {
            if let Some(base) = segment::base_of(&name)
                && (base > 0 || !disk.open(&dir.join(name))?.is_empty()?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sets `segment.bytes`.
    pub fn set_segment_bytes(&mut self, segment_bytes: u64) {
        self.segment_bytes = segment_bytes;
    }

    pub fn start_offset(&self) -> Offset {
        self.start
    }

    /// The log end offset: the offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.tail.end
    }

    /// Records below this offset are durable.
    pub fn flushed(&self) -> Offset {
        self.flushed
    }

    /// Records below this offset are durable, and recovery would report any damage to them as corruption.
    pub fn checkpointed(&self) -> Offset {
        self.checkpointed
    }

    /// The bytes that are not yet durable.
    pub fn unflushed_bytes(&self) -> u64 {
        let ((base, flushed), last) = (self.flushed_bytes, &self.tail.segment);
        last.bytes - if base == last.base { flushed } else { 0 }
    }

    /// Whether the log still accepts operations.
    pub fn is_usable(&self) -> bool {
        !self.has_failed
    }

    /// The bytes of all segments.
    pub fn bytes(&self) -> u64 {
        self.segments().map(|segment| segment.bytes).sum()
    }

    /// Checks an idempotent producer's sequence. For a duplicate batch, returns the last offset of the original.
    ///
    /// # Errors
    /// The producer epoch is fenced, or the sequence is out of order.
    pub fn check_sequence(&self, header: &BatchHeader) -> Result<Option<Offset>, ErrorCode> {
        self.tail.producers.check(header)
    }

    /// Whether the log has state for this idempotent producer.
    pub fn has_producer(&self, id: i64) -> bool {
        self.tail.producers.get(id).is_some()
    }

    /// Notes that the batch just appended was committed earlier, and is only being copied.
    pub fn backdate_producer(&mut self, header: &BatchHeader, now: Millis) {
        self.tail.producers.backdate(header, now);
    }

    /// Like [`Self::last_epoch`], and also if that record was deleted before the log was opened.
    pub fn last_epoch_ever(&self) -> Option<i32> {
        self.last_epoch().or(self.deleted_epoch)
    }

    /// The leader epoch of the last record; `None` if there was none since the log was opened.
    pub fn last_epoch(&self) -> Option<i32> {
        self.tail.epochs.0.last().map(|last| last.epoch)
    }

    /// The leader epoch of a record; `None` past the log end.
    pub fn epoch_at(&self, offset: Offset) -> Option<i32> {
        self.tail
            .epochs
            .at(offset)
            .filter(|_| offset < self.tail.end)
    }

    /// The log is compacted below this offset.
    pub fn cleaned(&self) -> Offset {
        self.cleaned
    }

    /// The end offset of an epoch; see [`epochs::LeaderEpochCache::end_offset_for`].
    pub fn end_of_epoch(&self, epoch: i32) -> Option<(i32, Offset)> {
        self.tail.epochs.end_offset_for(epoch, self.tail.end)
    }

    /// Appends a batch in this leader epoch and returns its base offset.
    ///
    /// # Errors
    /// An I/O error. The log stays usable if the disk was only full.
    pub fn append(
        &mut self,
        batch: &Batch<'_>,
        epoch: i32,
        now: Millis,
    ) -> Result<Offset, LogError> {
        self.ensure_usable()?;
        let bytes = self.tail.segment.bytes;
        let fits = bytes == 0 || bytes + batch.bytes.len() as u64 <= self.segment_bytes;
        if self.needs_roll || !fits {
            self.roll()?;
        }
        let header = batch.header.at(self.tail.end, epoch);
        let at = self.tail.segment.bytes;
        let written = write_with_prefix(&mut *self.file, at, &header.encoded_prefix(), batch.bytes);
        if let Err(error) = written {
            // A partial write must not remain behind a shorter batch that is appended later.
            let cut = self.file.set_len(at);
            self.has_failed |= error.kind() != ErrorKind::StorageFull || cut.is_err();
            return Err(self.io_error(error));
        }
        self.tail.append(&header, Marker::of(batch), now);
        self.last_position = Some(at);
        self.recent.record(&header, now);
        Ok(header.base_offset)
    }

    /// Starts a flush of all appended records, optionally with a checkpoint. Returns `None` if none is needed or one is in
    /// flight.
    pub fn begin_flush(&mut self, checkpoints: bool) -> Option<Flush> {
        let done = if checkpoints {
            self.checkpointed
        } else {
            self.flushed
        };
        if self.has_failed
            || self.is_flushing
            || done == self.tail.end && !self.has_unsealed_segments()
        {
            return None;
        }
        self.is_flushing = true;
        Some(Flush {
            seals: self.seals.0.clone(),
            generation: Arc::clone(&self.generation),
            file: self.to_flush.take()?,
            segment: self.tail.segment.base,
            bytes: self.tail.segment.bytes,
            end: self.tail.end,
            recovery_point: checkpoints.then(|| self.recovery_point.clone()),
            partial_summary: self.due_partial_summary(),
        })
    }

    /// Applies the result of a flush.
    ///
    /// # Errors
    /// The flush failed. The log is unusable afterwards.
    pub fn end_flush(&mut self, flush: Flush, result: io::Result<()>) -> Result<(), LogError> {
        if !Arc::ptr_eq(&flush.generation, &self.generation) {
            return Ok(());
        }
        self.poison_on_error(result)?;
        self.is_flushing = false;
        self.seals.remove(&flush.seals);
        if flush.recovery_point.is_some() {
            self.checkpointed = flush.end;
        }
        if flush.segment == self.tail.segment.base {
            self.to_flush = Some(flush.file);
        }
        self.flushed = flush.end;
        assert!(
            self.checkpointed <= self.flushed && self.flushed <= self.tail.end,
            "records are appended, then flushed, then checkpointed"
        );
        self.record_synced(flush.segment, flush.bytes);
        if let Some(partial) = flush.partial_summary {
            self.write_partial_summary(&partial);
        }
        Ok(())
    }

    /// Closes the log cleanly, so that the next start need not scan it.
    ///
    /// # Errors
    /// An I/O error.
    pub fn close(mut self) -> Result<(), LogError> {
        self.ensure_usable()?;
        self.flush_now()?;
        // Checkpoint durably: after a clean shutdown the log is not compared with other replicas.
        let last = &self.tail.segment;
        self.recovery_point
            .checkpoint(position(last.base, last.bytes))?;
        self.tail.write_summary(&*self.disk, &self.dir)
    }

    fn flush_now(&mut self) -> Result<(), LogError> {
        self.seal_now()?;
        if self.flushed < self.tail.end {
            let synced = self.file.sync();
            self.poison_on_error(synced)?;
            self.flushed = self.tail.end;
            self.record_synced(self.tail.segment.base, self.tail.segment.bytes);
        }
        Ok(())
    }

    fn record_synced(&mut self, base: Offset, bytes: u64) {
        self.flushed_bytes = (base, bytes);
        if self.checkpointed < self.flushed {
            self.recovery_point.record(position(base, bytes));
        }
    }

    fn bounds(&self, start: Offset, newest: Offset) -> Bounds {
        Bounds {
            start,
            newest,
            cleaned: self.cleaned,
            tombstone_horizon: self.tombstone_horizon,
        }
    }

    fn write_bounds(&mut self, start: Offset, newest: Offset) -> Result<(), LogError> {
        // A pending seal would overwrite the file with older bounds.
        self.seal_now()?;
        self.bounds(start, newest).write(&*self.disk, &self.dir)
    }

    /// All segments, the oldest first.
    fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.reader().segments()
    }

    /// Fails after any failed write or sync, because the file's state is unknown until the log is reopened.
    fn ensure_usable(&self) -> Result<(), LogError> {
        match self.has_failed {
            true => Err(LogError::Poisoned),
            false => Ok(()),
        }
    }

    fn poison_on_error<T>(&mut self, result: io::Result<T>) -> Result<T, LogError> {
        self.has_failed |= result.is_err();
        result.map_err(|source| self.io_error(source))
    }

    fn io_error(&self, source: io::Error) -> LogError {
        io_error(&segment::path(&self.dir, self.tail.segment.base), source)
    }
}

/// Writes a batch with its header prefix replaced.
fn write_with_prefix(file: &mut dyn File, at: u64, placed: &[u8], batch: &[u8]) -> io::Result<()> {
    let rest = &batch[placed.len()..];
    if rest.len() < COPY_THRESHOLD_BYTES {
        return file.write_at(at, &[placed, rest].concat());
    }
    file.write_at(at, placed)?;
    file.write_at(at + placed.len() as u64, rest)
}

fn position(segment: Offset, offset: u64) -> Position {
    let segment = segment as u64;
    Position { segment, offset }
}

/// Whether the disk had no space.
pub(crate) fn is_full(error: &LogError) -> bool {
    matches!(error, LogError::Io { source, .. } if source.kind() == ErrorKind::StorageFull)
}

fn io_error(path: &Path, source: io::Error) -> LogError {
    LogError::Io {
        file: path.display().to_string(),
        source,
    }
}

fn corrupt(path: &Path, offset: u64, reason: impl Into<String>) -> LogError {
    LogError::Corrupt {
        file: path.display().to_string(),
        offset,
        why: reason.into(),
    }
}
