//! The figures of the Redis listener that `INFO` reports.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

#[derive(Default)]
pub struct Stats {
    pub connected: Gauge,
    pub blocked: Gauge,
    pub max_clients: AtomicU64,
    pub connections: AtomicU64,
    pub commands: AtomicU64,
    /// Subscribers that were disconnected because they fell behind.
    pub overflows: AtomicU64,
}

/// The number of its [`Counted`] guards.
#[derive(Default)]
pub struct Gauge(Counted);

pub type Counted = Arc<()>;

impl Gauge {
    pub fn enter(&self) -> Counted {
        Arc::clone(&self.0)
    }

    pub fn get(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}
