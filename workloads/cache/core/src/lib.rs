//! The Redis-compatible cache, without I/O.
//!
//! [`Engine`] executes Redis commands within one memory budget. It takes the time and request bytes, and returns replies and a
//! journal of changes ([`change`]) for replicas. [`slot`] maps keys to hash slots, and [`cluster`] assigns slots to nodes.
//!
//! The layers, from the bottom up: `memory` (slab pages), `collection`, `stream`, `eviction`, `keyspace`, `session`, `services` (ACL,
//! pub/sub, tracking), [`command`], `engine`, [`cluster`].
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod acl;
pub mod aof;
mod blocking;
pub mod change;
pub mod cluster;
mod collection;
pub mod command;
mod command_stats;
mod config;
mod encoding;
mod engine;
mod event_classes;
mod eviction;
mod geo;
mod hashing;
mod hot_keys;
mod hyperloglog;
mod keyspace;
mod memory;
mod origin;
mod pause;
mod planted;
mod progress;
mod pubsub;
mod push;
mod services;
mod session;
mod settings;
pub mod slot;
mod slot_filter;
mod slow_log;
mod stream;
mod table;
mod tracking;

pub use acl::AclOverlap;
pub use blocking::Block;
pub use change::{CorruptFrame, Journal};
pub use collection::NodeSizes;
pub use command::Wait;
pub use engine::{
    Engine, Io, Outcome, Prefetcher, Section, Snapshot, render_info, requested_sections,
};
pub use event_classes::EventClasses;
pub use eviction::Eviction;
pub use hot_keys::HotKey;
pub use keyspace::{
    DATABASES, DefragCursor, ExportChunk, ExportError, MemoryUsage, Statistics, Tier, TierLocation,
};
pub use memory::Kind;
pub use origin::Origin;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use progress::ProgressHook;
pub use pubsub::SWITCH_MASTER;
pub use push::{Outbox, Publication, Push};
pub use quorate_lua::Stopwatch;
pub use session::{IoMode, Session};
pub use settings::Settings;
pub use slot::{SLOTS, Slots};
pub use slot_filter::{SlotFilter, SlotFilterError};

/// Milliseconds since the epoch, by the wall clock.
pub type Millis = u64;
