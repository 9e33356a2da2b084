//! The health of one resource, from the API server, its members and Prometheus.

pub mod certificate;
pub mod discovery;
pub mod fields;
pub mod member_row;
pub mod members;
pub mod objectives;
pub mod prometheus;
pub mod reader;
pub mod snapshot;
pub mod summary;
