//! The log of a partition: batches as they came, in segments.
//!
//! What is appended is durable when a [`Flush`] has reached it. That waits for the disk, and so is apart from the log: one round
//! of them serves all partitions of a broker while these go on.
//!
//! # What a restart can tell, and what it cannot
//! A crash tears what no flush covered, and nothing else. A segment that another follows was flushed whole, so any damage in it is
//! **corruption**, and so is damage in the last one before what `synced` says was durable. The log says which file and byte, and
//! is not opened: nothing is cut that anybody may rely on. All other damage at the very end is a torn tail and is cut. `synced` is
//! exact when the process died, and may be some seconds old after a power loss: damage of another kind to just these seconds is
//! taken for a torn tail. So after a power loss no log is trusted before it was held against others: see [`crate::cluster`].
//! Where there are none that have it all, a flush **vouches**: it syncs the note too, after the records, and that is exact then.
//!
//! Batches have checksums of their own, which leave out offset and epoch: those are held against their neighbours whenever a batch
//! is read.

mod bounds;
mod clean;
mod cut;
mod epochs;
mod fetch;
mod index;
mod max_timestamp;
mod producers;
mod read;
mod recover;
mod retain;
mod scrub;
mod segment;
mod tail;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_kafka::{Batch, BatchHead, ErrorCode};
use quorate_store::{Disk, File, LogError, Position};

use crate::{Millis, Offset};
use bounds::Bounds;
use segment::Segment;
use tail::Tail;
use witness::Witness;

pub use clean::{Clean, Compaction, MOST_UNPACKED};
pub use fetch::Fetched;
pub use read::Found;
pub use retain::Retention;
pub use scrub::Scrub;

/// A larger batch is not copied for its first bytes: to write twice costs less.
const SMALL: usize = 4 << 10;

/// A log, and whoever writes it.
pub struct Log {
    disk: Disk,
    dir: PathBuf,
    segment_bytes: u64,
    /// The oldest offset that is read.
    start: Offset,
    /// The segments that are finished, the oldest first.
    finished: VecDeque<Segment>,
    tail: Tail,
    /// The last segment.
    file: Box<dyn File>,
    /// The same file once more; a [`Flush`] has it while it is under way.
    to_flush: Option<Box<dyn File>>,
    /// Everything below is durable.
    flushed: Offset,
    /// The same in bytes, and of which segment.
    flushed_bytes: (Offset, u64),
    /// Below it no damage is taken for a torn tail, even after a power loss.
    vouched: Offset,
    witness: Witness,
    /// See [`Bounds`].
    cleaned: Offset,
    /// See [`Bounds`].
    forgotten: Offset,
    /// The last segment is to be followed by another, and the disk had no room for that.
    is_finished: bool,
    has_failed: bool,
    /// What [`Flush`]es are known by: one that was begun before the log was cut says nothing of it.
    life: Arc<()>,
}

/// Makes a log durable up to where it was when this was begun.
pub struct Flush {
    life: Arc<()>,
    file: Box<dyn File>,
    segment: Offset,
    bytes: u64,
    end: Offset,
    /// If it vouches.
    witness: Option<Witness>,
}

impl Flush {
    /// Waits for the disk.
    ///
    /// # Errors
    /// The disk refused, and nobody knows what it has.
    pub fn run(&mut self) -> io::Result<()> {
        self.file.sync()?;
        let Some(witness) = &self.witness else {
            return Ok(());
        };
        match witness.vouch(position(self.segment, self.bytes)) {
            // It will have room again, and another flush vouches then.
            Err(error) if is_full(&error) => {
                self.witness = None;
                Ok(())
            }
            vouched => vouched.map_err(io::Error::other),
        }
    }
}

impl Log {
    /// Makes an empty log in a folder of its own, durably; its first record will have the offset `first`.
    ///
    /// # Errors
    /// The disk refused.
    pub fn create(disk: &Disk, dir: &Path, first: Offset) -> Result<(), LogError> {
        let made = disk.create_dir_all(dir);
        let made = made.and_then(|()| disk.create(&segment::path(dir, first)));
        made.map_err(|source| failed(dir, source))?;
        let bounds = Bounds {
            start: first,
            newest: first,
            cleaned: first,
            forgotten: 0,
        };
        bounds.write(&**disk, dir)
    }

    /// Opens a log that was created, and says how many bytes of a torn tail were cut. All that it holds is durable, and vouched for.
    ///
    /// # Errors
    /// The disk refused, or what it holds is damaged.
    pub fn open(
        disk: Disk,
        dir: PathBuf,
        segment_bytes: u64,
        now: Millis,
    ) -> Result<(Self, u64), LogError> {
        recover::open(disk, dir, segment_bytes, now)
    }

    /// From now on segments are that large.
    pub fn divide(&mut self, segment_bytes: u64) {
        self.segment_bytes = segment_bytes;
    }

    /// The oldest offset that is read.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The offset of the next record.
    pub fn end(&self) -> Offset {
        self.tail.end
    }

    /// Everything below is durable.
    pub fn flushed(&self) -> Offset {
        self.flushed
    }

    /// Everything below is durable, and a restart would tell any damage to it.
    pub fn vouched(&self) -> Offset {
        self.vouched
    }

    /// How much is not durable.
    pub fn unflushed_bytes(&self) -> u64 {
        let ((base, flushed), last) = (self.flushed_bytes, &self.tail.segment);
        last.bytes - if base == last.base { flushed } else { 0 }
    }

    /// Whether it can go on.
    pub fn is_usable(&self) -> bool {
        !self.has_failed
    }

    /// The bytes of all segments.
    pub fn bytes(&self) -> u64 {
        self.segments().map(|segment| segment.bytes).sum()
    }

    /// Judges a batch by what its producer sent before. If it is here already: the offset of its last record.
    ///
    /// # Errors
    /// The batch is older than it may be, or others are missing before it.
    pub fn check_sequence(&self, head: &BatchHead) -> Result<Option<Offset>, ErrorCode> {
        self.tail.producers.check(head)
    }

    /// The epoch of the last record; none: there was never one.
    pub fn last_epoch(&self) -> Option<i32> {
        self.tail.epochs.0.last().map(|last| last.epoch)
    }

    /// The end of an epoch; see [`epochs::Epochs::end_of`].
    pub fn end_of_epoch(&self, epoch: i32) -> Option<(i32, Offset)> {
        self.tail.epochs.end_of(epoch, self.tail.end)
    }

    /// Appends a batch that a client sent to the leader of this epoch. Answers the offset of its first record.
    ///
    /// # Errors
    /// The disk refused. Where it was only full, the log can go on.
    pub fn append(
        &mut self,
        batch: &Batch<'_>,
        epoch: i32,
        now: Millis,
    ) -> Result<Offset, LogError> {
        self.live()?;
        let bytes = self.tail.segment.bytes;
        let fits = bytes == 0 || bytes + batch.bytes.len() as u64 <= self.segment_bytes;
        if self.is_finished || !fits {
            self.next_segment()?;
        }
        let head = batch.head.at(self.tail.end, epoch);
        let at = self.tail.segment.bytes;
        let written = write_placed(&mut *self.file, at, &head.placed(), batch.bytes);
        if let Err(error) = written {
            // What was written in part must not be there when a shorter batch follows.
            let cut = self.file.set_len(at);
            self.has_failed |= error.kind() != ErrorKind::StorageFull || cut.is_err();
            return Err(self.failed(error));
        }
        self.tail.learn(&head, now);
        Ok(head.base_offset)
    }

    /// Begins to make all that was appended durable, and to vouch for it if that is asked; nothing if that is so, or under way.
    pub fn begin_flush(&mut self, vouches: bool) -> Option<Flush> {
        let done = if vouches { self.vouched } else { self.flushed };
        if self.has_failed || done == self.tail.end {
            return None;
        }
        Some(Flush {
            life: Arc::clone(&self.life),
            file: self.to_flush.take()?,
            segment: self.tail.segment.base,
            bytes: self.tail.segment.bytes,
            end: self.tail.end,
            witness: vouches.then(|| self.witness.clone()),
        })
    }

    /// Takes a flush back, and what became of it.
    ///
    /// # Errors
    /// It failed: the log cannot go on.
    pub fn end_flush(&mut self, flush: Flush, became: io::Result<()>) -> Result<(), LogError> {
        if !Arc::ptr_eq(&flush.life, &self.life) {
            return Ok(());
        }
        self.check(became)?;
        if flush.witness.is_some() {
            self.vouched = flush.end;
        }
        // Of an older segment all was flushed when the next one began.
        if flush.segment == self.tail.segment.base {
            self.to_flush = Some(flush.file);
            self.flushed = self.flushed.max(flush.end);
            self.note_synced(flush.bytes);
        }
        Ok(())
    }

    /// Ends the log so that the next start need not read it.
    ///
    /// # Errors
    /// The disk refused.
    pub fn close(mut self) -> Result<(), LogError> {
        self.live()?;
        self.flush_here()?;
        // Durably: nobody is asked after such an end whether something is missing.
        let last = &self.tail.segment;
        self.witness.vouch(position(last.base, last.bytes))?;
        self.tail.summarize(&*self.disk, &self.dir)
    }

    /// Finishes the last segment and begins another. Where the disk is full, nothing is appended until that can be done.
    fn next_segment(&mut self) -> Result<(), LogError> {
        self.flush_here()?;
        self.is_finished = true;
        let begun = self.begin_segment();
        self.has_failed |= begun.as_ref().is_err_and(|error| !is_full(error));
        self.is_finished = begun.is_err();
        begun
    }

    fn begin_segment(&mut self) -> Result<(), LogError> {
        self.tail.summarize(&*self.disk, &self.dir)?;
        let path = segment::path(&self.dir, self.tail.end);
        let file = match self.disk.create(&path) {
            // From the last time that this was tried.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => self.disk.open(&path),
            created => created,
        };
        let twice = file.and_then(|file| Ok((file, self.disk.open(&path)?)));
        let (file, to_flush) = twice.map_err(|source| failed(&path, source))?;
        self.bounds(self.start, self.tail.end)?;
        (self.file, self.to_flush) = (file, Some(to_flush));
        self.finished.push_back(self.tail.next_segment());
        Ok(())
    }

    fn flush_here(&mut self) -> Result<(), LogError> {
        if self.flushed < self.tail.end {
            let synced = self.file.sync();
            self.check(synced)?;
            self.flushed = self.tail.end;
            self.note_synced(self.tail.segment.bytes);
        }
        Ok(())
    }

    fn note_synced(&mut self, bytes: u64) {
        self.flushed_bytes = (self.tail.segment.base, bytes);
        if self.vouched < self.flushed {
            self.witness.note(position(self.tail.segment.base, bytes));
        }
    }

    fn bounds(&self, start: Offset, newest: Offset) -> Result<(), LogError> {
        let bounds = Bounds {
            start,
            newest,
            cleaned: self.cleaned,
            forgotten: self.forgotten,
        };
        bounds.write(&*self.disk, &self.dir)
    }

    /// All segments, the oldest first.
    fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.finished.iter().chain([&self.tail.segment])
    }

    /// Nobody knows what a failed write or sync has left: whoever fails once is opened again, or never.
    fn live(&self) -> Result<(), LogError> {
        match self.has_failed {
            true => Err(LogError::Poisoned),
            false => Ok(()),
        }
    }

    fn check<T>(&mut self, result: io::Result<T>) -> Result<T, LogError> {
        self.has_failed |= result.is_err();
        result.map_err(|source| self.failed(source))
    }

    fn failed(&self, source: io::Error) -> LogError {
        failed(&segment::path(&self.dir, self.tail.segment.base), source)
    }
}

/// Writes a batch with another beginning.
fn write_placed(file: &mut dyn File, at: u64, placed: &[u8], batch: &[u8]) -> io::Result<()> {
    let rest = &batch[placed.len()..];
    if rest.len() < SMALL {
        return file.write_at(at, &[placed, rest].concat());
    }
    file.write_at(at, placed)?;
    file.write_at(at + placed.len() as u64, rest)
}

fn position(segment: Offset, offset: u64) -> Position {
    let segment = segment as u64;
    Position { segment, offset }
}

fn is_full(error: &LogError) -> bool {
    matches!(error, LogError::Io { source, .. } if source.kind() == ErrorKind::StorageFull)
}

fn failed(path: &Path, source: io::Error) -> LogError {
    LogError::Io {
        file: path.display().to_string(),
        source,
    }
}

fn corrupt(path: &Path, offset: u64, why: impl Into<String>) -> LogError {
    LogError::Corrupt {
        file: path.display().to_string(),
        offset,
        why: why.into(),
    }
}
