//! The metrics of snapshots and of the append-only log.

use prometheus::{Gauge, IntCounter};
use quorate_server_base::metrics::{Registry, register};

pub struct PersistenceMetrics {
    pub failures: IntCounter,
    pub last_success: Gauge,
    pub duration: Gauge,
    pub log_failures: IntCounter,
    pub log_bytes: Gauge,
    pub repairs: IntCounter,
}

impl PersistenceMetrics {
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
            log_failures: register(
                registry,
                IntCounter::new(
                    "quorate_cache_log_failures_total",
                    "Attempts to write or sync the append-only log that failed",
                ),
            )?,
            repairs: register(
                registry,
                IntCounter::new(
                    "quorate_cache_volume_repairs_total",
                    "Damaged logs and snapshots that were cut, or deleted for a copy from the primary",
                ),
            )?,
            log_bytes: gauge("quorate_cache_log_bytes", "The size of the append-only log")?,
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
