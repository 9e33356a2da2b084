//! Logs and counts the errors that no client receives, or that an operator must also see.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use prometheus::{IntCounterVec, Opts};
use quorate_server_base::metrics::Registry;

use crate::mutex::lock;

/// An operation is logged at most this often, because most are retried at once.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The failures of a member, by operation.
pub struct Errors {
    count: IntCounterVec,
    logged: Mutex<HashMap<&'static str, Instant>>,
}

impl Default for Errors {
    fn default() -> Self {
        let opts = Opts::new(
            "quorate_raft_cluster_background_errors_total",
            "Failures of background work and of reading the state; the log has the cause",
        );
        Self {
            count: IntCounterVec::new(opts, &["operation"]).expect("the names are valid"),
            logged: Mutex::default(),
        }
    }
}

impl Errors {
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.count.clone()))
    }

    pub fn report(&self, operation: &'static str, error: impl Display) {
        self.count.with_label_values(&[operation]).inc();
        let mut logged = lock(&self.logged);
        if logged
            .get(operation)
            .is_none_or(|at| at.elapsed() >= LOG_INTERVAL)
        {
            logged.insert(operation, Instant::now());
            tracing::warn!(operation, %error, "an operation failed");
        }
    }
}
