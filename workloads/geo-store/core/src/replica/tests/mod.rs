//! Tests of the GeoStore replica, on in-memory stores and without the replication layer.

mod catalogue;
mod choices;
mod cluster;
mod conflicts;
mod counting_store;
mod edge_cases;
mod expiry;
mod expiry_specification;
mod floats;
pub mod harness;
mod hidden_deletions;
pub mod indexes;
mod large_keys;
mod maintenance;
mod malformed;
mod operations;
mod oracle;
mod properties;
mod redis;
pub mod redis_client;
mod redis_commands;
mod requests;
mod sessions;
mod specification;
mod storage;
