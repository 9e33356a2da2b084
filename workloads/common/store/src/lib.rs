//! Storage building blocks: the file system abstraction, a segmented WAL, atomic files and the state store.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod atomic_file;
pub mod ballast;
mod bytes_le;
pub mod conformance;
mod fs;
mod log;
mod map;
mod mem;
mod planted;
mod read_throttle;
mod real;
mod state;

pub use fs::*;
pub use log::{
    DamagedTail, LogError, LogOptions, NEWEST, Position, Recovered, RecoveryPointFile, SegmentLog,
    TornTail, Visit, read_intact_prefix,
};
pub use map::MapStore;
pub use mem::{DiskCounters, MemFs};
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use real::RealFs;
pub use state::*;
