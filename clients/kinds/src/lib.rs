//! What the `quorate` command and the demos share: a client for each kind's API, discovery of the
//! members, and text tables.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod cache;
pub mod commit_log;
pub mod credentials;
pub mod discovery;
pub mod job_queue;
pub mod kv;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod redactor;
pub mod shell;
pub mod status;
pub mod stream_processor;
pub mod table;
