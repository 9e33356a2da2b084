//! Simulates a Raft group of complete members (consensus, WAL, recovery, snapshots, sessions and state) in one thread, with
//! faults drawn from a seed.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | a run's random parameters and enabled faults |
//! | `config` | the harness's configuration and the weighted faults |
//! | `state` | the state of a run, and its events |
//! | `kind`, `observer` | the connection to the harness; feeding the checkers |
//! | `admin`, `nemesis` | membership changes and repair; fault injection |
//! | `raft_cluster` | the key-value store's clients and model |
//! | `oracle`, `wal_model`, `attempts`, `check_quorum` | safety checks |
//! | `rules` | the preconditions of each step of a member |
//! | `partial_partition`, `liveness` | availability during a partition; progress after the faults end |
//! | `gray_failure` | a leader that sends heartbeats but has a bad disk |
//! | `rebuild` | the loss of a quorum or of a sole member's log, and the recovery from it |
//! | `counters` | coverage counters |

mod admin;
mod attempts;
mod check_quorum;
mod config;
mod counters;
mod gray_failure;
mod kind;
mod liveness;
mod machine;
mod nemesis;
mod observer;
mod oracle;
mod parameters;
mod partial_partition;
mod plan;
mod raft_cluster;
mod rebuild;
mod rules;
mod state;
#[cfg(test)]
mod tests;
mod wal_model;

pub use state::Raft;
