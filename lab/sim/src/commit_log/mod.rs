//! Deterministic simulation of a CommitLog cluster. It runs the real brokers and controllers (`quorate_commit_log_core`) on one
//! thread, with Kafka clients, disks that lose unsynced writes, and faults drawn from a seed. The metadata raft group is a model:
//! its leader changes, its members lag, and it may apply a proposal without responding.
//!
//! | module | contents |
//! |---|---|
//! | `swarm` | the faults and sizes of a seed |
//! | `group`, `process` | the raft model; a broker with its disk |
//! | `world` | the event loop, which executes the effects of brokers and controllers |
//! | `client` | producers, consumers and an offset committer |
//! | `nemesis` | fault injection |
//! | `oracle` | the safety invariants |
//! | `liveness` | the recovery check after faults end |

mod client;
mod group;
mod liveness;
mod nemesis;
mod oracle;
mod process;
mod runs;
mod swarm;
#[cfg(test)]
mod tests;
mod world;

/// The CommitLog [`Simulation`](crate::Simulation).
#[derive(Debug)]
pub struct Logs;
