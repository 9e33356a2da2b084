//! A JobQueue's client, fault test workload and stored-data fixture.

mod checker;
mod client;
pub(crate) mod fixture;
mod workload;

pub use client::Client;
pub use workload::JobWorkload;
