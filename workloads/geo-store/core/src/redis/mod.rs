//! Redis commands, transactions and scripts. Only their effects are replicated, as deltas.
//!
//! The listener sends a [`Pipeline`] to the first replica of its first key, which runs it within
//! one step on a `LocalKeyspace`. If a command needs a key of another member, it is undone there.
//! The listener then runs it on a [`RemoteKeyspace`], which makes one request per key, or refuses it.

mod blocking;
mod call;
mod commands;
mod conditional;
mod cursors;
mod executor;
mod failure;
mod hashes;
mod hyperloglog;
mod keys;
mod lists;
mod local;
mod pipeline;
mod pop_positions;
mod remote;
mod scan;
mod script_limits;
mod scripts;
mod sets;
mod shared;
mod sorted_sets;
mod strings;

pub use crate::database;
pub use crate::pipeline::{Pipeline, Publication, Replies, Watch};
pub use blocking::blocking_timeout;
pub use executor::Spec;
pub(crate) use executor::execute;
pub use failure::{Failure, quoted};
pub(crate) use local::LocalKeyspace;
pub use quorate_lua::NO_SCRIPT;
pub use remote::RemoteKeyspace;
pub use script_limits::ScriptLimits;
pub use scripts::{REDIS_VERSION, check_script, script_sha};
pub(crate) use shared::SLOW_STEP;
pub use shared::Shared;
