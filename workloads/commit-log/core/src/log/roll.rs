//! Segment rolls. Appends switch to the new file at once, and the next flush *seals* the old segment off the event loop: it
//! syncs the segment, writes its summary and records the new one in the bounds. Until then a power loss may tear it.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_store::{Disk, File, LogError};

use super::bounds::Bounds;
use super::tail::Summary;
use super::{Log, io_error, is_full, segment};
use crate::Offset;

/// Each unsealed segment holds a file descriptor. At this many, a roll waits for the disk.
const MAX_UNSEALED_SEGMENTS: usize = 16;

/// The job that seals one segment. It runs once, on the first thread that needs it done.
#[derive(Clone)]
pub struct Seal(Arc<Mutex<State>>);

enum State {
    Pending(Box<Unsealed>),
    Done,
    Failed,
}

struct Unsealed {
    disk: Disk,
    dir: PathBuf,
    file: Box<dyn File>,
    base: Offset,
    summary: Summary,
    bounds: Bounds,
}

/// A log's seal jobs, oldest first. Dropping them cancels them, because another log may reuse the directory.
#[derive(Default)]
pub struct Seals(pub Vec<Seal>);

impl Drop for Seals {
    fn drop(&mut self) {
        self.0.iter().for_each(|seal| *seal.lock() = State::Done);
    }
}

impl Seals {
    /// Removes the jobs that a flush has run.
    pub fn remove(&mut self, done: &[Seal]) {
        self.0
            .retain(|seal| !done.iter().any(|done| Arc::ptr_eq(&seal.0, &done.0)));
    }
}

impl Seal {
    /// Seals the segment unless that is done. Blocks.
    pub fn run(&self) -> Result<(), LogError> {
        let mut state = self.lock();
        match std::mem::replace(&mut *state, State::Failed) {
            State::Pending(mut segment) => segment.seal()?,
            State::Done => {}
            State::Failed => return Err(LogError::Poisoned),
        }
        *state = State::Done;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Unsealed {
    fn seal(&mut self) -> Result<(), LogError> {
        let (disk, dir) = (&*self.disk, &self.dir);
        let synced = self.file.sync().and_then(|()| disk.sync_dir(dir));
        synced.map_err(|source| io_error(&segment::path(dir, self.base), source))?;
        let written = self.summary.write(disk, dir, self.base);
        match written.and_then(|()| self.bounds.write(disk, dir)) {
            // The records are durable, and recovery scans the segment instead.
            Err(error) if is_full(&error) => Ok(()),
            written => written,
        }
    }
}

impl Log {
    /// Whether a rolled segment waits for a flush.
    pub fn has_unsealed_segments(&self) -> bool {
        !self.seals.0.is_empty()
    }

    /// Rolls a new segment. If the disk is full, appends fail until the roll succeeds.
    pub(super) fn roll(&mut self) -> Result<(), LogError> {
        if self.seals.0.len() >= MAX_UNSEALED_SEGMENTS {
            self.seal_now()?;
        }
        let started = self.begin_segment();
        self.has_failed |= started.as_ref().is_err_and(|error| !is_full(error));
        self.needs_roll = started.is_err();
        started
    }

    /// Seals all rolled segments on this thread.
    pub(super) fn seal_now(&mut self) -> Result<(), LogError> {
        let sealed = self.seals.0.iter().try_for_each(Seal::run);
        self.has_failed |= sealed.is_err();
        sealed.map(|()| self.seals.0.clear())
    }

    fn begin_segment(&mut self) -> Result<(), LogError> {
        let path = segment::path(&self.dir, self.tail.end);
        let file = match self.disk.create(&path) {
            // Left over from an earlier attempt.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => self.disk.open(&path),
            created => created,
        };
        let twice = file.and_then(|file| Ok((file, self.disk.open(&path)?)));
        let (file, to_flush) = twice.map_err(|source| io_error(&path, source))?;
        let unsealed = Box::new(Unsealed {
            disk: Disk::clone(&self.disk),
            dir: self.dir.clone(),
            file: std::mem::replace(&mut self.file, file),
            base: self.tail.segment.base,
            summary: self.tail.summary(),
            bounds: self.bounds(self.start, self.tail.end),
        });
        self.seals
            .0
            .push(Seal(Arc::new(Mutex::new(State::Pending(unsealed)))));
        self.to_flush = Some(to_flush);
        self.closed.push_back(Arc::new(self.tail.roll()));
        Ok(())
    }
}
