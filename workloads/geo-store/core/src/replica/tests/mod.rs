//! Tests of the GeoStore replica, on in-memory stores and without the replication layer.

mod catalogue;
mod choices;
mod cluster;
mod conflicts;
mod counting_store;
mod edge_cases;
mod expiry;
mod expiry_specification;
pub mod harness;
mod maintenance;
mod malformed;
mod operations;
mod oracle;
mod properties;
mod redis;
mod requests;
mod sessions;
mod specification;
mod storage;
