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
//! | `client`, `operator` | requests; scaling |
//! | `stall` | commands that block a node, and the time that a failover takes |
//! | `op` | a client's operation and its reply |
//! | `commands` | random commands of every data type, and bulk data |
//! | `oracle`, `invariants` | the written values; safety checks |
//! | `liveness` | recovery checks after the faults end |

mod client;
mod commands;
mod config;
mod invariants;
mod kind;
mod liveness;
mod op;
mod operator;
mod oracle;
mod parameters;
mod persistence;
mod plan;
mod process;
mod stall;
mod state;
mod store;
#[cfg(test)]
mod tests;

pub use state::Cache;
