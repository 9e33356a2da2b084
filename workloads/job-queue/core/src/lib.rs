//! The JobQueue without I/O.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`scheduler`] | which job starts where, as a pure function |
//! | [`state`] | jobs, workflows, workers and usage in the leader's memory, and the archive of older work |
//! | [`controller`] | commits the changes of that state before it replies |
//! | [`machine`], [`storage`] | the Raft state machine, and the layout of its keys |
//! | [`agent`] | the worker's side of the lease protocol |
//! | [`replay`] | runs a trace of jobs through the scheduler in simulated time |
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod agent;
#[cfg(test)]
mod agent_tests;
pub mod api;
mod charges;
pub mod controller;
pub mod delivery;
pub mod error;
pub mod file_copies;
pub mod files;
pub mod job;
mod job_message;
pub mod log_buffer;
pub mod machine;
mod planted;
pub mod pods;
pub mod proto;
pub mod replay;
pub mod resources;
pub mod scheduler;
pub mod spec;
pub mod state;
pub mod storage;
mod task;
#[cfg(test)]
mod yaml_tests;

#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quorate_job_queue_formats::yaml;
