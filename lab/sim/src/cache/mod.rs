//! Simulates a cache cluster: the real nodes, engines and controllers (`quorate_cache_core::cluster`), with the slot map in
//! a real Raft group.
//!
//! | module | contents |
//! |---|---|
//! | `swarm` | the faults and sizes of a seed |
//! | `kind` | the connection to the harness |
//! | `process`, `store` | a node's driver; its engine |
//! | `client`, `operator` | requests; scaling |
//! | `oracle`, `liveness` | safety checks; recovery checks after the faults end |

mod client;
mod kind;
mod liveness;
mod operator;
mod oracle;
mod process;
mod store;
mod swarm;
#[cfg(test)]
mod tests;

pub use kind::Cache;

type World = crate::harness::World<Cache>;
