//! Limits on a checker's time and memory.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// What one checker may use. Beyond it the verdict is `unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Wall-clock time.
    pub time: Duration,
    /// Bytes for searches and graphs, in addition to the history.
    pub memory: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(60),
            memory: 1 << 30,
        }
    }
}

/// The part of a budget that ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exhausted {
    /// [`Budget::time`]
    Time,
    /// [`Budget::memory`]
    Memory,
}

impl fmt::Display for Exhausted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = match self {
            Self::Time => "time",
            Self::Memory => "memory",
        };
        write!(
            out,
            "the {part} budget is exhausted; raise it with `quorate lab check --{part}-limit`"
        )
    }
}

impl std::error::Error for Exhausted {}

/// A budget whose time is running.
pub(crate) struct Meter {
    budget: Budget,
    started: Instant,
    /// The bytes that the checker keeps until it ends.
    retained: AtomicUsize,
}

impl Meter {
    pub fn start(budget: Budget) -> Self {
        Self {
            budget,
            started: Instant::now(),
            retained: AtomicUsize::new(0),
        }
    }

    pub fn unlimited() -> Self {
        Self::start(Budget {
            time: Duration::MAX,
            memory: usize::MAX,
        })
    }

    /// A meter for an optional step, with a fraction of the remaining time.
    pub fn share(&self, divisor: u32) -> Self {
        let time = self.budget.time.saturating_sub(self.started.elapsed()) / divisor;
        Self::start(Budget {
            time,
            ..self.budget
        })
    }

    pub fn check_time(&self) -> Result<(), Exhausted> {
        if self.started.elapsed() >= self.budget.time {
            return Err(Exhausted::Time);
        }
        Ok(())
    }

    /// Checks the time, and that the caller may keep `count` more values until the check ends.
    pub fn retain<T>(&self, count: usize) -> Result<(), Exhausted> {
        // Vectors and maps can be half empty.
        let bytes = 2 * count * size_of::<T>();
        self.check(self.retained.fetch_add(bytes, Relaxed) + bytes)
    }

    /// Checks the time, and that the caller may hold `bytes`.
    pub fn check(&self, bytes: usize) -> Result<(), Exhausted> {
        if bytes > self.budget.memory {
            return Err(Exhausted::Memory);
        }
        self.check_time()
    }
}
