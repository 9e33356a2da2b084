//! The StreamProcessor without I/O. The server and the simulator drive the same code.
//!
//! Every member runs a [`Worker`]. Members of the metadata group also run a [`Coordinator`], which
//! is active on the leader. It stores each decision in the [`Metadata`], and workers act on that.
//! `docs/internals/design/stream-processor.md` describes the protocol.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod active_node;
mod checkpoint;
mod config;
pub mod connectors;
pub mod coordinator;
pub mod embedded;
mod execution;
mod group_set;
mod io;
mod keepalive;
mod merge_queue;
mod message;
pub mod metadata;
mod planted;
mod state;
mod task;
#[cfg(test)]
mod tests;
mod worker;

pub use active_node::ActiveNode;
pub use checkpoint::savepoint;
pub use checkpoint::store::{CheckpointStore, MAX_FILE_BYTES, MemoryCheckpoints};
pub use config::Config;
pub use coordinator::Coordinator;
pub use group_set::{GroupSet, KEY_GROUPS};
pub use io::*;
pub use keepalive::{Keepalive, LastReport, Steps};
pub use message::{MAX_MESSAGE_BYTES, Report, describe_message};
pub use metadata::{FEATURE_LEVEL, MIN_FEATURE_LEVEL, Machine, Metadata};
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use state::keys as state_keys;
pub use state::write_back::{WriteBackLimits, WriteBackStore};
pub use task::{Task, TaskResult};
pub use worker::Worker;
