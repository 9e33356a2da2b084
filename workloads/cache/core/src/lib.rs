//! The Redis-compatible cache, without I/O.
//!
//! [`Engine`] executes Redis commands within one memory budget. It takes the time and request bytes, and returns replies and a
//! journal of changes ([`change`]) for replicas. [`slot`] maps keys to hash slots, and [`cluster`] assigns slots to nodes.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod change;
pub mod cluster;
pub mod command;
mod engine;
mod eviction;
mod memory;
mod planted;
mod session;
pub mod slot;

pub use change::{CorruptFrame, Journal};
pub use engine::{
    DATABASES, Engine, HotKey, MemoryUsage, Outcome, Prefetcher, Section, Settings, Snapshot,
    Statistics, Wait,
};
pub use eviction::Eviction;
pub use memory::Kind;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use session::Session;
pub use slot::{SLOTS, Slots};

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = u64;
