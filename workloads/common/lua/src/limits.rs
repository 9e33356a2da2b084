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
    /// The heap, a reply or the writes are too large.
    #[error("OOM Script exceeded its memory limit. Its writes were undone.")]
    Memory,
    /// Some member could not apply one of its writes.
    #[error(
        "TRYAGAIN This script needs a higher feature level, which starts once all members are upgraded and ready"
    )]
    FeatureLevel,
}

#[derive(Debug)]
pub(super) struct Limits {
    pub stopwatch: Stopwatch,
    pub max_bytes: usize,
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

    /// Checks the size of a buffer outside the Lua heap.
    pub fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes > self.max_bytes {
            Err(self.abort(Abort::Memory))
        } else {
            Ok(())
        }
    }
}
