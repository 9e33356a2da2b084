//! The time and memory limits of a running script.

use std::cell::Cell;
use std::time::Duration;

use mlua::{Error, Result};

/// Reads a monotonic clock. A script runs within one step of a core, so its time limit needs more than `now`.
pub type Stopwatch = fn() -> Duration;

/// Why a script was aborted. The text is the Redis error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Abort {
    /// The deadline has passed.
    #[error(
        "ERR Script exceeded the execution time limit (lua-time-limit). Its writes were undone."
    )]
    Time,
    /// The heap, or a buffer beside it, is too large.
    #[error(
        "OOM Script exceeded the memory limit of its heap and buffers, which grows with the free memory. Raise memory, or handle less data at once. Its writes were undone."
    )]
    Memory,
    /// The script's reply, or that of one of its commands, is too large.
    #[error(
        "OOM Script exceeded the memory limit of a reply (limits.maxOutputBytes, and a quarter of 'maxmemory'). Raise them, or handle less data at once. Its writes were undone."
    )]
    Reply,
    /// The writes are too large.
    #[error(
        "OOM Script exceeded the memory limit of its writes (the free memory must also hold their copies for replicas and the log, each of at most 256 MiB). Raise memory, or write less at once. Its writes were undone."
    )]
    Writes,
    /// The published messages are too large.
    #[error(
        "OOM Script exceeded the memory limit of its messages (a sixteenth of 'maxmemory', at most 64 MiB). Publish less at once. Its writes were undone."
    )]
    Messages,
}

#[derive(Debug)]
pub(super) struct Limits {
    pub stopwatch: Stopwatch,
    /// The size that the heap, and each buffer beside it, may always reach.
    pub max_bytes: usize,
    /// See [`crate::Interpreter::set_spare_bytes`].
    pub spare_bytes: Cell<usize>,
    /// The offset of the script's reply in its buffer.
    pub reply_start: Cell<usize>,
    pub deadline: Cell<Duration>,
    /// Once set, it stays until the next script, so that `pcall` cannot continue this one.
    pub aborted: Cell<Option<Abort>>,
}

impl Limits {
    pub fn record(&self, why: Abort) {
        self.aborted.set(self.aborted.get().or(Some(why)));
    }

    pub fn abort(&self, why: Abort) -> Error {
        self.record(why);
        Error::runtime(why)
    }

    /// Fails if the script was aborted or is past its deadline.
    pub fn status(&self) -> std::result::Result<(), Abort> {
        let is_late = || ((self.stopwatch)() > self.deadline.get()).then_some(Abort::Time);
        self.aborted.get().or_else(is_late).map_or(Ok(()), Err)
    }

    pub fn check(&self) -> Result<()> {
        self.status().map_err(|why| self.abort(why))
    }

    pub fn max_buffer_bytes(&self) -> usize {
        self.max_bytes + self.spare_bytes.get()
    }

    /// Checks the size of a buffer outside the Lua heap.
    pub fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes > self.max_buffer_bytes() {
            Err(self.abort(Abort::Memory))
        } else {
            Ok(())
        }
    }
}
