//! The Redis-compatible cache, without I/O.
//!
//! [`Engine`] executes Redis commands within one memory budget. It takes the time and request bytes, and returns replies and a
//! journal of changes ([`change`]) for replicas. [`slot`] maps keys to hash slots, and [`cluster`] assigns slots to nodes.
//!
//! The layers, from the bottom up: `memory` (slab pages), `eviction`, `keyspace`, `session`, [`command`], `engine`, [`cluster`].
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod change;
pub mod cluster;
pub mod command;
mod config;
mod engine;
mod eviction;
mod hot_keys;
mod keyspace;
mod memory;
mod planted;
mod session;
mod settings;
pub mod slot;
mod slow_log;

pub use change::{CorruptFrame, Journal};
pub use command::Wait;
pub use engine::{Engine, Outcome, Prefetcher, Section, Snapshot};
pub use eviction::Eviction;
pub use hot_keys::HotKey;
pub use keyspace::{DATABASES, MemoryUsage, Statistics};
pub use memory::Kind;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use session::Session;
pub use settings::Settings;
pub use slot::{SLOTS, Slots};

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = u64;
