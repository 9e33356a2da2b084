//! A write-ahead log (WAL) of opaque records in checksummed segments.
//!
//! A batch of records is one frame ([`frame`]), written with one call. [`SegmentLog::sync`] makes all earlier frames
//! durable. Segments are preallocated files. Each begins with the caller's checkpoint, so that earlier segments can be
//! dropped. A segment gets its final name only after its header, its checkpoint and the whole previous segment are durable.
//!
//! # Corruption and torn tails
//! A crash can only tear data that was not synced. Recovery therefore reports **corruption**, with file and offset, for
//! damage
//!
//! - in a header, in a checkpoint, or anywhere in a segment that is not the last,
//! - in the last segment, if a later intact frame shows that the log was synced beyond the damage (each frame records
//!   how far its segment was durable when it was written),
//! - that makes the log end before the position in [`recovery_point`].
//!
//! Any other damage in the last segment is a **torn tail** and is truncated. One case is indistinguishable from a torn
//! tail: damage to the last synced frames, if nothing was written after them and a power loss also lost the latest
//! [`recovery_point`]. [`SegmentLog::confirmed_durable`] is that boundary, and [`SegmentLog::close`] moves it to the end. Lost
//! trailing segments are detected, because [`newest`] names the last one. The loss of the whole directory must be detected
//! by the caller, from its identity file and state store.

mod damaged_tail;
mod frame;
mod intact_prefix;
mod newest;
mod recover;
mod recovery_point;
mod segment;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use rustix::io::Errno;

use crate::fs::{Disk, File};

pub use damaged_tail::DamagedTail;
pub use intact_prefix::read_intact_prefix;
pub use newest::NEWEST;
pub use recovery_point::RecoveryPointFile;

/// Options of a [`SegmentLog`].
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// The preallocated size of a segment in bytes. A larger batch enlarges its segment.
    pub segment_bytes: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        LogOptions {
            segment_bytes: 64 << 20,
        }
    }
}

/// A byte position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The segment number. In a [`SegmentLog`] they are consecutive from 1.
    pub segment: u64,
    /// The byte offset in the segment.
    pub offset: u64,
}

/// A log failure. After any failure the log is poisoned. The caller must end the process and reopen the log, because the
/// disk contents after a failed write or sync are unknown (fsyncgate, 2018).
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// An I/O error.
    #[error("log {file}: {source}")]
    Io {
        /// The file or folder.
        file: String,
        /// The underlying error.
        source: io::Error,
    },
    /// Durable data is unreadable. The member must be replaced.
    #[error("log {file} is damaged at byte {offset}: {why}")]
    Corrupt {
        file: String,
        /// The byte offset of the damage.
        offset: u64,
        /// The failed check.
        why: String,
    },
    /// The batch is larger than a frame can be (4 GiB).
    #[error("a batch of {0} bytes is too large for the log")]
    TooLarge(usize),
    /// An earlier write or sync failed.
    #[error("the log has failed before and must be opened again")]
    Poisoned,
}

impl LogError {
    /// Whether the disk lost data: either our checks failed, or it reports an unreadable sector or a file system checksum
    /// failure.
    pub fn is_damage(&self) -> bool {
        match self {
            LogError::Corrupt { .. } => true,
            LogError::Io { source, .. } => matches!(
                Errno::from_io_error(source),
                Some(Errno::IO | Errno::BADMSG | Errno::UCLEAN)
            ),
            LogError::TooLarge(_) | LogError::Poisoned => false,
        }
    }
}

/// What [`SegmentLog::open`] found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// How many records were visited.
    pub records: u64,
    /// The torn tail that was truncated, if any.
    pub torn: Option<TornTail>,
}

/// A torn tail that recovery truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// Where the log ends now.
    pub at: Position,
    /// Bytes from there to the last one that was not zero.
    pub bytes: u64,
    /// The number of intact batches in the tail. A disk may write out of order.
    pub intact_batches: u64,
}

/// Receives each record with its segment number during recovery. An error rejects the record as corrupt.
pub type Visit<'a> = dyn FnMut(u64, &[u8]) -> Result<(), String> + 'a;

/// A segmented write-ahead log with a single writer.
pub struct SegmentLog {
    disk: Disk,
    dir: PathBuf,
    options: LogOptions,
    file: Box<dyn File>,
    current: u64,
    /// Where the next frame goes.
    end: u64,
    /// Where the checkpoint ends.
    first: u64,
    /// The preallocated size of the current segment.
    allocated: u64,
    /// Up to here the current segment is durable.
    durable: u64,
    /// The durable offset recorded in the last frame written. It becomes `confirmed_durable` when that frame is synced.
    recorded_durable: u64,
    confirmed_durable: u64,
    /// Bytes in each segment.
    sizes: BTreeMap<u64, u64>,
    recovery_point: recovery_point::RecoveryPointFile,
    poisoned: bool,
    buffer: Vec<u8>,
}

impl SegmentLog {
    /// Opens or creates the log in `dir`, and passes every record in order to `visit`. A record that `visit` rejects is
    /// reported as corruption. A torn tail is truncated durably, and all visited records are durable on return.
    ///
    /// A new log's first segment has an empty checkpoint.
    pub fn open(
        disk: Disk,
        dir: impl Into<PathBuf>,
        options: LogOptions,
        visit: &mut Visit<'_>,
    ) -> Result<(Self, Recovered), LogError> {
        recover::open(disk, dir.into(), options, visit)
    }

    /// Appends records as one batch with one write, and returns its segment number. If the segment is full, rolls to a new
    /// one (see [`SegmentLog::roll`]) that starts with the records from `checkpoint`. They must cover everything earlier
    /// that the caller still needs when older segments are dropped.
    pub fn append(
        &mut self,
        records: &[&[u8]],
        checkpoint: &mut dyn FnMut() -> Vec<Vec<u8>>,
    ) -> Result<u64, LogError> {
        self.check_not_poisoned()?;
        if records.is_empty() {
            return Ok(self.current);
        }
        let len = frame::frame_len(records)?;
        if self.end > self.first && self.end + len > self.allocated {
            self.roll(&checkpoint())?;
        }
        self.write_frame(records)?;
        Ok(self.current)
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> Result<(), LogError> {
        self.check_not_poisoned()?;
        if self.durable == self.end {
            return Ok(());
        }
        let synced = self.file.sync();
        self.check(synced)?;
        self.durable = self.end;
        self.confirmed_durable = self.recorded_durable;
        let recorded = self.recovery_point.record(self.position());
        self.check_log(recorded)
    }

    /// Syncs the current segment and begins a new one, durably, with these records.
    pub fn roll(&mut self, checkpoint: &[Vec<u8>]) -> Result<u64, LogError> {
        self.sync()?;
        let number = self.current + 1;
        let made = segment::create(
            &self.disk,
            &self.dir,
            &self.options,
            number,
            self.end,
            checkpoint,
        );
        let new = self.check_log(made)?;
        let named = newest::write(&*self.disk, &self.dir, number);
        self.check_log(named)?;
        self.sizes.insert(self.current, self.end);
        self.current = number;
        self.enter(new);
        Ok(number)
    }

    /// Removes all segments below `segment`, the current one excepted.
    pub fn drop_below(&mut self, segment: u64) -> Result<(), LogError> {
        self.check_not_poisoned()?;
        let old: Vec<u64> = self
            .sizes
            .range(..segment.min(self.current))
            .map(|(number, _)| *number)
            .collect();
        // Lowest first: a crash in between leaves no gap.
        for number in &old {
            let removed = self.disk.remove(&segment::path(&self.dir, *number));
            self.check(removed)?;
            self.sizes.remove(number);
        }
        if !old.is_empty() {
            let synced = self.disk.sync_dir(&self.dir);
            self.check(synced)?;
        }
        Ok(())
    }

    /// Closes the log with an empty frame, so that later corruption can be distinguished from a torn tail.
    pub fn close(mut self) -> Result<(), LogError> {
        self.sync()?;
        self.write_frame(&[])?;
        self.sync()
    }

    /// The number of the segment being written.
    pub fn segment(&self) -> u64 {
        self.current
    }

    /// The number of the oldest segment.
    pub fn first_segment(&self) -> u64 {
        self.sizes.keys().next().copied().unwrap_or(self.current)
    }

    /// Where the next batch goes.
    pub fn position(&self) -> Position {
        Position {
            segment: self.current,
            offset: self.end,
        }
    }

    /// The position up to which the disk itself records that the log was synced. Damage before it is always detected. After a
    /// power loss, later damage may be mistaken for a torn tail.
    pub fn confirmed_durable(&self) -> Position {
        Position {
            segment: self.current,
            offset: self.confirmed_durable,
        }
    }

    /// Bytes written in all segments, excluding preallocated space.
    pub fn bytes(&self) -> u64 {
        self.sizes.values().sum()
    }

    fn enter(&mut self, new: segment::Open) {
        self.file = new.file;
        self.first = new.first;
        self.allocated = new.allocated;
        self.end = new.end;
        self.durable = new.end;
        self.recorded_durable = new.recorded_durable;
        self.confirmed_durable = new.recorded_durable;
        self.sizes.insert(self.current, new.end);
    }

    fn write_frame(&mut self, records: &[&[u8]]) -> Result<(), LogError> {
        self.check_not_poisoned()?;
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        let position = Position {
            segment: self.current,
            offset: self.end,
        };
        let written = frame::encode(&mut buffer, position, self.durable, records).and_then(|()| {
            self.file
                .write_at(self.end, &buffer)
                .map_err(|source| self.io(source))
        });
        let len = buffer.len() as u64;
        self.buffer = buffer;
        self.check_log(written)?;
        self.recorded_durable = self.durable;
        self.end += len;
        self.sizes.insert(self.current, self.end);
        Ok(())
    }

    fn check_not_poisoned(&self) -> Result<(), LogError> {
        if self.poisoned {
            Err(LogError::Poisoned)
        } else {
            Ok(())
        }
    }

    fn io(&self, source: io::Error) -> LogError {
        LogError::Io {
            file: segment::path(&self.dir, self.current).display().to_string(),
            source,
        }
    }

    fn check<T>(&mut self, result: io::Result<T>) -> Result<T, LogError> {
        let result = result.map_err(|source| self.io(source));
        self.check_log(result)
    }

    fn check_log<T>(&mut self, result: Result<T, LogError>) -> Result<T, LogError> {
        self.poisoned |= result.is_err();
        result
    }
}

impl std::fmt::Debug for SegmentLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SegmentLog")
            .field("dir", &self.dir)
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}
