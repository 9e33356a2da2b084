//! Deterministic simulation of a Cache cluster under injected faults. It runs the production nodes, storage engines and
//! controllers (`quorate_cache_core::cluster`), with the slot map in a real Raft group.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | the random configuration of a run |
//! | `config` | the harness's configuration and the weighted faults |
//! | `state` | the state of a run, and its events |
//! | `kind` | the connection to the harness |
//! | `process`, `store` | a node's I/O; its storage engine |
//! | `persistence` | a node's log and snapshots |
//! | `damage` | lost volumes and damaged logs, and their repair |
//! | `client`, `operator` | requests; scaling |
//! | `stall` | commands that block a node, and the time that a failover takes |
//! | `op` | a client's operation and its reply |
//! | `commands`, `companions` | random commands of every data type; their execution |
//! | `large_values` | results that exceed one replication frame |
//! | `libraries` | checks the replication of functions |
//! | `watcher` | checks `WATCH` and client-side caching |
//! | `oracle` | the written values, and the truth about each epoch |
//! | `invariants`, `proposals` | check replies and map changes; messages and proposals |
//! | `leases`, `replication`, `migration`, `recovery` | check each step of these protocols |
//! | `transfers` | checks that a copy survives silence, and bounds its cost |
//! | `promises`, `replays` | check that what a node has sent to others stays true; that old replies change nothing |
//! | `liveness` | recovery checks after the faults end |

mod client;
mod commands;
mod companions;
mod config;
mod damage;
mod invariants;
mod kind;
mod large_values;
mod leases;
mod libraries;
mod liveness;
mod migration;
mod op;
mod operator;
mod oracle;
mod parameters;
mod persistence;
mod plan;
mod process;
mod promises;
mod proposals;
mod recovery;
mod replays;
mod replication;
mod stall;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod transfers;
mod watcher;

pub use state::Cache;
