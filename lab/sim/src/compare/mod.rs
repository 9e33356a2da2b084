//! Runs our Raft and models of other replication protocols under the same plan.

mod host;
mod measurement;
mod multi_master;
mod multi_paxos;
mod primary_backup;
mod protocol;
#[cfg(test)]
mod tests;
mod view_service;

pub use measurement::{DEFAULT_PLAN, MODELS, Measurement, compare};
