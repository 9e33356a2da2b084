//! The metrics of snapshots.

use prometheus::{Gauge, IntCounter};
use quorate_server_base::metrics::{Registry, register};

pub struct SnapshotMetrics {
    pub failures: IntCounter,
    pub last_success: Gauge,
    pub duration: Gauge,
}

impl SnapshotMetrics {
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let gauge = |name: &str, help: &str| register(registry, Gauge::new(name, help));
        Ok(Self {
            failures: register(
                registry,
                IntCounter::new(
                    "quorate_cache_snapshot_failures_total",
                    "Snapshots that failed",
                ),
            )?,
            last_success: gauge(
                "quorate_cache_snapshot_timestamp_seconds",
                "When the latest complete snapshot began",
            )?,
            duration: gauge(
                "quorate_cache_snapshot_duration_seconds",
                "How long the latest complete snapshot took",
            )?,
        })
    }
}
