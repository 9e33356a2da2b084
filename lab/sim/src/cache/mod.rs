//! Deterministic simulation of a Cache cluster under injected faults. It runs the production nodes, storage engines and
//! controllers (`quorate_cache_core::cluster`), with the slot map in a real Raft group.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | the random configuration of a run |
//! | `kind` | the connection to the harness |
//! | `process`, `store` | a node's I/O; its storage engine |
//! | `client`, `operator` | requests; scaling |
//! | `commands` | random commands of every data type, and bulk data |
//! | `oracle`, `liveness` | safety checks; recovery checks after the faults end |

mod client;
mod commands;
mod kind;
mod liveness;
mod operator;
mod oracle;
mod parameters;
mod process;
mod store;
#[cfg(test)]
mod tests;

pub use kind::Cache;

type World = crate::harness::World<Cache>;
