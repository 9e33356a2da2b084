//! Simulates RaftCluster's multi-version store: transactions, past reads,
//! compaction, leases, watches and hash checks. The `raft` simulation covers consensus itself.

mod client;
mod keys;
mod kind;
mod lease;
mod machine;
mod model;
mod process;
mod promises;
mod state;
mod watchers;

pub use state::Mvcc;
