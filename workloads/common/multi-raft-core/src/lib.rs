//! Multi-Raft on top of `quorate-raft`: shared WAL, snapshots, client sessions and membership. The crate is sans-io, so
//! the runtime (`quorate-multi-raft`) and the simulator (`quorate-sim`) run the same code.
//!
//! # Usage
//! ```text
//! identity = open_identity(&disk, cluster, name, drawn, data)?   // before opening the state store; may quarantine data
//! Recovered { groups, log, .. } = recover(config, &identity, &disk, &store, now)?
//! groups.set_machine(machine);
//! loop {
//!     groups.step(input, now, &mut effects);                // for all available inputs (Tick when groups.deadline() is due)
//!     groups.flush(now, &mut effects);                      // once per batch: at most one Effect::Log
//!     // execute the effects, in order:
//!     //   Log            -> log.append(id, &records)?; after the batch: one log.sync()? -> an Input for step
//!     //   Send           -> when `after` is durable; encode_message(&message) -> bytes -> decode_message(bytes)
//!     //   Task           -> Input::Done { group, result: run(task, &Context { .. }) }, queued by task.queue()
//!     //   Reply          -> to the caller
//!     //   DropSegments   -> log.drop_below(below)?
//!     //   Changed        -> read status again
//! }
//! ```
//! Client reads go through [`read_state`], never through the store itself: it refuses while a snapshot is being
//! installed.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod apply;
mod batch_queue;
mod catch_up_status;
mod codec;
mod command;
mod commit_notices;
mod compaction;
mod config;
pub mod conformance;
mod group;
mod groups;
mod health;
mod identity;
mod install;
mod io;
mod keys;
mod liveness;
mod log_hold;
mod log_index;
mod log_writer;
mod machine;
mod message;
mod meta;
pub mod metadata;
mod offloaded_log;
mod overlay;
mod paced_io;
mod paths;
mod pending_requests;
mod planted;
mod proto;
mod reads;
mod record;
mod recovery;
mod replay;
mod replica;
mod request;
mod restore;
mod salvage;
mod sessions;
mod snapshot_file;
mod snapshot_receive;
mod snapshot_send;
mod step_context;
mod tasks;
#[cfg(test)]
mod testing;
mod tombstone;
mod types;
mod work;

pub use batch_queue::BatchQueue;
pub use catch_up_status::CatchUpStats;
pub use codec::{decode_message, encode_message};
pub use command::request_in;
pub use commit_notices::{Addressed, CommitNotices};
pub use config::Config;
pub use group::FIRST_LEVEL;
pub use groups::Groups;
pub use health::{Degradation, NodeHealth};
pub use identity::{BLOBS_DIR, Identity, IdentityError, open_identity, retire_identity};
pub use io::*;
pub use log_hold::AbortReason;
pub use log_writer::LogWriter;
pub use machine::{StateMachine, Txn, check_command, machine_prefix, undecodable};
pub use message::*;
pub use meta::{applied_meta, read_state};
pub use offloaded_log::Block;
pub use paths::quarantine_dir;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use proto::CodecError;
pub use record::Record;
pub use recovery::{RecoverError, Recovered, recover, recover_with_progress};
pub use replica::{ReplicaChange, ReplicaStatus};
pub use request::*;
pub use restore::{Import, Imported, MIN_INDEX_JUMP, export};
pub use salvage::apply_whole_log;
pub use tasks::{Context, run, run_with_progress};
pub use types::*;
pub use work::*;
