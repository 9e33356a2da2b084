//! The key-value store (RaftCluster) in the Raft simulation: its clients and the linearizability checker.

mod audit;
mod client;
pub(super) mod model;
pub(super) mod state;
