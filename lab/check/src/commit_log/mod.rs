//! Checkers for CommitLog that take observations as they happen, for the simulator and for tests
//! with third-party clients.

#[cfg(test)]
mod tests;
mod transactions;

pub use transactions::{TransactionAnomaly, TransactionChecker};

pub use crate::log::records::{Anomaly, LogChecker, RecordPosition};
