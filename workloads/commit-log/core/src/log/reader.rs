//! Read access to a partition log: borrowed on the event loop, or from a snapshot on another thread.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_store::{Disk, File, LogError};

use super::epochs::LeaderEpochCache;
use super::segment::{self, Segment};
use super::{Log, io_error};
use crate::{Millis, Offset};

/// The parts of a log that a read needs.
pub struct LogReader<'a> {
    disk: &'a Disk,
    pub(super) dir: &'a Path,
    pub(super) epochs: &'a LeaderEpochCache,
    closed: &'a VecDeque<Arc<Segment>>,
    active: &'a Segment,
    active_file: Option<&'a dyn File>,
    is_throttled: bool,
}

/// The layout of a log at one moment. Its files may change afterwards, so a read counts only if [`Log::is_current`] holds when
/// it has finished.
pub struct LogSnapshot {
    layout: Arc<()>,
    disk: Disk,
    dir: PathBuf,
    epochs: LeaderEpochCache,
    closed: VecDeque<Arc<Segment>>,
    active: Segment,
}

impl Log {
    /// A reader that borrows the log.
    pub fn reader(&self) -> LogReader<'_> {
        LogReader {
            disk: &self.disk,
            dir: &self.dir,
            epochs: &self.tail.epochs,
            closed: &self.closed,
            active: &self.tail.segment,
            active_file: Some(&*self.file),
            is_throttled: false,
        }
    }

    /// A snapshot for a read on another thread.
    pub fn snapshot(&self) -> LogSnapshot {
        LogSnapshot {
            layout: Arc::clone(&self.layout),
            disk: Disk::clone(&self.disk),
            dir: self.dir.clone(),
            epochs: self.tail.epochs.clone(),
            closed: self.closed.clone(),
            active: self.tail.segment.clone(),
        }
    }

    /// Whether no segment was truncated, compacted or deleted since the snapshot.
    pub fn is_current(&self, snapshot: &LogSnapshot) -> bool {
        Arc::ptr_eq(&self.layout, &snapshot.layout)
    }

    /// Whether a read from this offset may have to wait for the disk.
    pub fn is_cold(&self, from: Offset, now: Millis) -> bool {
        from < self.tail.end && !self.recent.contains(from, now)
    }
}

impl LogSnapshot {
    /// A reader that opens the segment files by name.
    pub fn reader(&self) -> LogReader<'_> {
        LogReader {
            disk: &self.disk,
            dir: &self.dir,
            epochs: &self.epochs,
            closed: &self.closed,
            active: &self.active,
            active_file: None,
            is_throttled: false,
        }
    }

    /// A reader that gives way to the broker's writes. Followers do not use it, because the ISR waits for them.
    pub fn throttled_reader(&self) -> LogReader<'_> {
        LogReader {
            is_throttled: true,
            ..self.reader()
        }
    }
}

impl<'a> LogReader<'a> {
    /// All segments, the oldest first.
    pub(super) fn segments(&self) -> impl DoubleEndedIterator<Item = &'a Segment> + use<'a> {
        self.closed.iter().map(Arc::as_ref).chain([self.active])
    }

    /// Calls `act` with a segment's file.
    pub(super) fn with_file<T>(
        &self,
        segment: &Segment,
        act: impl FnOnce(&dyn File) -> std::io::Result<T>,
    ) -> Result<T, LogError> {
        let path = || segment::path(self.dir, segment.base);
        let acted = match self
            .active_file
            .filter(|_| segment.base == self.active.base)
        {
            Some(file) => act(file),
            None if self.is_throttled => self
                .disk
                .open_throttled(&path())
                .and_then(|file| act(&*file)),
            None => self.disk.open(&path()).and_then(|file| act(&*file)),
        };
        acted.map_err(|source| io_error(&path(), source))
    }
}
