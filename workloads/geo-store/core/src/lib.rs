//! The GeoStore core: CRDTs and their replication, without I/O.
//!
//! Keys hash to a fixed number of partitions, by their hash tag if they have one. Each region places every partition on some of its members by a consistent-hash
//! ring, and each of those replicas accepts writes.
//!
//! | module | contents |
//! |---|---|
//! | [`api`] | client requests and responses |
//! | [`proto`] | their protobuf form, for gRPC clients and for forwarding |
//! | [`causal`] | dots, version vectors and causal dependencies |
//! | [`token`] | session tokens and register contexts, as clients see them |
//! | [`replica`] | the CRDTs on a state store: operations, merging and pruning |
//! | [`redis`] | Redis commands, transactions and scripts |
//! | [`ring`] | the consistent-hash ring, and the hash of a key |
//! | [`node`] | replication: routing, quorums, deltas, anti-entropy and causal stability |
//! | [`write_back`] | the write-back cache and its redo log, above a state store |
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod api;
pub mod causal;
pub mod database;
pub mod node;
mod partition_set;
mod pipeline;
mod planted;
pub mod proto;
pub mod redis;
pub mod replica;
pub mod ring;
pub mod token;
pub mod write_back;

#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
