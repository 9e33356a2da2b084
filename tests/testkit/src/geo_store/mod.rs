//! The client, the load and the stored data of GeoStore tests.

mod client;
pub(crate) mod fixture;
pub(crate) mod redis_fixture;
pub(crate) mod redo_log_fixture;
mod workload;

pub use client::Client;
pub use workload::GeoWorkload;
