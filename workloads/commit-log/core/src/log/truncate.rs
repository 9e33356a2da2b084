//! Truncation of a partition log. The log is reopened afterwards, which rebuilds the leader epoch cache and the idempotent
//! producer state from the remaining records.

use std::ops::ControlFlow;
use std::path::PathBuf;

use quorate_store::{Disk, File, LogError, Position};

use super::discarded::discard;
use super::roll::Seals;
use super::{Log, MAX_DELETED_BYTES, io_error, position, recover, segment, tail};
use crate::{Millis, Offset};

impl Log {
    /// Truncates the batch that contains this offset and all later ones.
    ///
    /// # Errors
    /// An I/O error. The log is unusable afterwards.
    pub fn truncate_to(&mut self, from: Offset, now: Millis) -> Result<(), LogError> {
        self.ensure_usable()?;
        if from >= self.tail.end {
            return Ok(());
        }
        self.cleaned = self.cleaned.min(from);
        let cut = self
            .position_of(from)
            .and_then(|last| self.truncate_files(last));
        // Only a successful recovery makes the state match the files again.
        self.has_failed = true;
        cut?;
        let (disk, dir) = (Disk::clone(&self.disk), self.dir.clone());
        (*self, _) = recover::open(disk, dir, self.segment_bytes, now)?;
        Ok(())
    }

    /// Truncates the whole log and restarts it at offset `first`.
    ///
    /// # Errors
    /// An I/O error. The log is unusable afterwards.
    pub fn truncate_fully(&mut self, first: Offset, now: Millis) -> Result<(), LogError> {
        self.ensure_usable()?;
        self.has_failed = true;
        self.seals = Seals::default();
        let (disk, dir) = (Disk::clone(&self.disk), self.dir.clone());
        *self = Self::replace(disk, dir, first, self.segment_bytes, now)?;
        Ok(())
    }

    /// Replaces the contents of `dir` with an empty log that starts at offset `first`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn replace(
        disk: Disk,
        dir: PathBuf,
        first: Offset,
        segment_bytes: u64,
        now: Millis,
    ) -> Result<Self, LogError> {
        let removed = discard(&disk, &dir, MAX_DELETED_BYTES, now);
        removed.map_err(|source| io_error(&dir, source))?;
        Self::create(&disk, &dir, first)?;
        let (log, _) = recover::open(disk, dir, segment_bytes, now)?;
        Ok(log)
    }

    /// The file position of the batch that contains an offset.
    fn position_of(&self, offset: Offset) -> Result<Position, LogError> {
        let before = self.segments().filter(|segment| segment.base <= offset);
        let Some(segment) = before.last() else {
            return Err(super::corrupt(
                &self.dir,
                0,
                "the offset is before the first segment",
            ));
        };
        let mark = segment.index.before(offset);
        let range = mark.map_or(0, |mark| mark.position as u64)..segment.bytes;
        let scan = |file: &dyn File| {
            segment::scan(
                file,
                range,
                &mut |_, batch| match batch.header.last_offset() < offset {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(String::new()),
                },
            )
        };
        let (at, _) = self.reader().with_file(segment, scan)?;
        Ok(position(segment.base, at))
    }

    /// Lowers the bounds and the recovery point first, then deletes segments from the newest. A crash leaves a valid log prefix.
    fn truncate_files(&mut self, last: Position) -> Result<(), LogError> {
        let base = last.segment as Offset;
        self.write_bounds(self.start, base)?;
        self.recovery_point.lower(last)?;
        let mut later: Vec<_> = self.segments().map(|segment| segment.base).collect();
        later.retain(|later| *later > base);
        let removed = later
            .into_iter()
            .rev()
            .try_for_each(|later| recover::remove(&self.disk, &self.dir, later));
        // The segment may reach the same length again, and its stale summary file would then be trusted.
        let removed = removed.and_then(|()| tail::remove_summary(&*self.disk, &self.dir, base));
        removed.map_err(|source| io_error(&self.dir, source))?;
        let path = segment::path(&self.dir, base);
        let shortened = self.disk.open(&path).and_then(|mut file| {
            file.set_len(last.offset)?;
            file.sync()
        });
        shortened
            .and_then(|()| self.disk.sync_dir(&self.dir))
            .map_err(|source| io_error(&path, source))
    }
}
