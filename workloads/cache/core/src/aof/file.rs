//! The append-only log on a disk: recovery, the sync policy and compaction. All calls block.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_store::{Disk, LogError, LogOptions, SegmentLog};

use super::batch::{Batch, Checkpoint};
use super::recovery::Replay;
use crate::planted::planted;

const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// When the log is synced, as Redis's `appendfsync`. Either way a write reaches the file before it
/// is acknowledged, so only a power loss tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendFsync {
    /// Within a second of a write.
    EverySecond,
    /// Before a write is acknowledged.
    Always,
}

/// The place and the settings of a [`LogFile`].
#[derive(Clone)]
pub struct LogFileOptions {
    pub disk: Disk,
    pub dir: PathBuf,
    pub fsync: AppendFsync,
    /// The unit of compaction. Recovery holds one segment in memory.
    pub segment_bytes: u64,
}

/// An open log. After an error it must be opened again.
#[derive(Debug)]
pub struct LogFile {
    log: SegmentLog,
    fsync: AppendFsync,
    end: Checkpoint,
    /// The last batch of each segment.
    segment_ends: BTreeMap<u64, Checkpoint>,
    sync_deadline: Option<Duration>,
}

impl LogFile {
    /// Opens or creates the log, and passes the frames after a snapshot to `replay`.
    ///
    /// # Errors
    /// The disk or `replay` fails, or the log is damaged or does not continue the snapshot.
    pub fn open(
        options: LogFileOptions,
        snapshot: Checkpoint,
        replay: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Self, LogError> {
        Self::open_with(options, &mut Replay::after(snapshot, replay))
    }

    pub(super) fn open_with(
        options: LogFileOptions,
        replay: &mut Replay<impl FnMut(&[u8]) -> Result<(), String>>,
    ) -> Result<Self, LogError> {
        let LogFileOptions {
            disk,
            dir,
            fsync,
            segment_bytes,
        } = options;
        let mut segment_ends = BTreeMap::new();
        let mut visit = |segment: u64, record: &[u8]| {
            segment_ends.insert(segment, replay.visit(record)?);
            Ok(())
        };
        let (log, _) = SegmentLog::open(disk, dir, LogOptions { segment_bytes }, &mut visit)?;
        Ok(Self {
            log,
            fsync,
            end: replay.end,
            segment_ends,
            sync_deadline: None,
        })
    }

    /// Commits batches, and syncs if that is due. It skips those that a failed attempt has written.
    pub fn append(&mut self, batches: &[Batch], now: Duration) -> Result<(), LogError> {
        for batch in batches {
            if batch.end.sequence <= self.end.sequence {
                continue;
            }
            assert_eq!(
                batch.end.sequence,
                self.end.sequence + 1,
                "the log has no gaps"
            );
            let segment = self.log.append(&[&batch.encode()], &mut Vec::new)?;
            self.segment_ends.insert(segment, batch.end);
            self.end = batch.end;
            if batch.needs_sync || self.fsync == AppendFsync::Always && !planted!(LogNotSynced) {
                self.sync_deadline = Some(now);
            }
            self.sync_deadline.get_or_insert(now + SYNC_INTERVAL);
        }
        if self
            .sync_deadline
            .take_if(|deadline| *deadline <= now)
            .is_some()
        {
            self.log.sync()?;
        }
        Ok(())
    }

    /// The latest time for the next [`Self::append`], if anything is unsynced.
    pub fn sync_deadline(&self) -> Option<Duration> {
        self.sync_deadline
    }

    /// Deletes the segments that a durable snapshot has replaced.
    pub fn compact(&mut self, snapshot: Checkpoint) -> Result<(), LogError> {
        self.compact_step(snapshot, u64::MAX).map(drop)
    }

    /// Like [`Self::compact`], for at most `max_segments`. Returns whether more remain.
    pub fn compact_step(
        &mut self,
        snapshot: Checkpoint,
        max_segments: u64,
    ) -> Result<bool, LogError> {
        self.segment_ends
            .retain(|_, last| last.index() > snapshot.index());
        let first_needed = self.segment_ends.keys().next().copied();
        let first_needed = first_needed.unwrap_or(self.log.segment());
        let limit = self.log.first_segment().saturating_add(max_segments);
        self.log.drop_below(first_needed.min(limit))?;
        Ok(limit < first_needed)
    }

    /// The end of the latest batch, or of the snapshot if that is later.
    pub fn end(&self) -> Checkpoint {
        self.end
    }

    /// The size of all segments, without preallocated space.
    pub fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Syncs and closes the log.
    pub fn close(self) -> Result<(), LogError> {
        self.log.close()
    }
}
