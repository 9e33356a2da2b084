//! The coordinator's timeouts.

use std::time::Duration;

/// The configuration of a [`Coordinator`](super::Coordinator).
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// After this time a transaction stops starting again, and a scan returns what it has.
    pub request_timeout: Duration,
    /// How long a range leader sees a transaction before it starts recovery, unless a member still
    /// runs it. Safety does not depend on it.
    pub transaction_timeout: Duration,
    /// How soon after a write a leader looks for expired values and open transactions.
    pub maintenance_interval: Duration,
    /// When a range stops keeping old values for a backup that no member runs.
    pub backup_timeout: Duration,
    /// The size of one prepare. It leaves room in the first command for the list of all keys.
    pub max_prepare_bytes: usize,
    /// No prepare of a transaction starts above this total, so that each one commits within its own
    /// timeout.
    pub max_bytes_in_flight: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(5),
            transaction_timeout: Duration::from_millis(1_500),
            maintenance_interval: Duration::from_millis(100),
            backup_timeout: Duration::from_secs(24 * 3_600),
            max_prepare_bytes: 1 << 20,
            max_bytes_in_flight: 4 << 20,
        }
    }
}
