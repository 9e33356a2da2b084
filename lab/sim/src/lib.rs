//! Deterministic simulation testing: whole clusters in one thread, with faults drawn from a random seed.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cache;
mod commit_log;
pub mod compare;
mod counters;
mod geo_store;
mod harness;
mod job_queue;
mod kv_store;
#[cfg(feature = "operator")]
pub mod operator;
mod plan;
mod queue;
pub mod raft;
mod raft_cluster;
mod rate_limiter;
mod registry;
mod runs;
mod seeds;
mod stream_processor;
mod trace;

pub use cache::Cache;
pub use commit_log::CommitLog;
pub use counters::Counters;
pub use geo_store::GeoStore;
pub use job_queue::JobQueue;
pub use kv_store::KvStore;
pub use plan::Simulated;
pub use raft_cluster::Mvcc;
pub use rate_limiter::RateLimiter;
pub use registry::simulate;
pub use runs::{Count, Outcome, Report, Simulation, run_seed, run_seeds};
pub use seeds::{Bug, Failure, for_each_seed};
pub use stream_processor::StreamProcessor;
