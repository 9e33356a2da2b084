//! Simulates a Raft group of complete members (consensus, WAL, recovery, snapshots, sessions and state) in one thread, with
//! faults drawn from a seed.
//!
//! | module | contents |
//! |---|---|
//! | `swarm` | the faults that a seed enables |
//! | `process` | members with their disks |
//! | `world`, `effects` | the event loop; executing the members' effects |
//! | `admin`, `nemesis` | membership changes and repair; fault injection |
//! | `raft_cluster` | the key-value state machine and its clients |
//! | `oracle`, `wal_model`, `attempts`, `check_quorum` | safety checks |
//! | `partial_partition`, `liveness` | availability during a partition; progress after the faults end |
//! | `gray_failure` | a leader that sends heartbeats but has a bad disk |
//! | `counters`, `runs` | coverage counters; the `Simulation` implementation |

mod admin;
mod attempts;
mod check_quorum;
mod counters;
mod effects;
mod gray_failure;
mod liveness;
mod nemesis;
mod oracle;
mod partial_partition;
mod process;
mod raft_cluster;
mod runs;
mod swarm;
#[cfg(test)]
mod tests;
mod wal_model;
mod world;

use quorate_group_core::GroupId;

pub use counters::{Counters, Reached};
use raft_cluster::{Client, KvModel, Op, RecordingMachine};

/// The Raft group simulation.
#[derive(Debug)]
pub struct Raft;

const GROUP: GroupId = 1;
const CLUSTER: &str = "simulated";
