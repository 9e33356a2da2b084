//! Deterministic simulation of a cache cluster: the real nodes and controllers (`quorate_cache_core::cluster`) under seeded
//! faults. The Raft group is a model: a linearizable map with leader changes, lagging members and indeterminate proposals.
//! It is harsher than Raft in one respect: a deposed leader can still read and write, as if every request were forwarded.
//!
//! | module | contents |
//! |---|---|
//! | `swarm` | the faults and sizes of a seed |
//! | `group`, `host`, `store` | the group model; hosts with their processes; the real engine |
//! | `world` | the event loop, and the effects of nodes and controllers |
//! | `client`, `operator`, `nemesis` | requests, scaling and fault injection |
//! | `oracle` | safety checks |
//! | `liveness` | recovery checks after the faults end |

mod client;
mod group;
mod host;
mod liveness;
mod nemesis;
mod operator;
mod oracle;
mod runs;
mod store;
mod swarm;
#[cfg(test)]
mod tests;
mod world;

/// The cache cluster's [`crate::Simulation`].
#[derive(Debug)]
pub struct Cache;
