//! Prometheus metrics of the key-value store.

use prometheus::{IntCounter, IntGauge, IntGaugeVec};
use quorate_etcd_proto::AlarmType;
use quorate_raft_cluster_core::View;
use quorate_server_base::metrics::{Registrar, Registry};
use quorate_store::StateError;

/// The collectors.
pub struct StoreMetrics {
    pub(super) hash_checks: IntCounter,
    alarm: IntGaugeVec,
    revision: IntGauge,
    compact_revision: IntGauge,
    history_bytes: IntGauge,
    store_bytes: IntGauge,
    leases: IntGauge,
}

impl StoreMetrics {
    /// Registers all of them.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let add = Registrar::new(registry, "quorate_raft_cluster");
        let gauge = |name, help| add.gauge(name, help);
        Ok(Self {
            hash_checks: add
                .counter("hash_checks_total", "Hashes that this member has reported")?,
            alarm: add.gauges(
                "alarm",
                "Whether an alarm is active in the cluster",
                &["alarm"],
            )?,
            revision: gauge("revision", "The store's revision")?,
            compact_revision: gauge("compact_revision", "The oldest readable revision")?,
            history_bytes: gauge("history_bytes", "Size of the history before compression")?,
            store_bytes: gauge("store_bytes", "Size of the store's files and write buffers")?,
            leases: gauge("leases", "Leases, including those of keys with a TTL")?,
        })
    }

    pub(super) fn update(&self, view: &View<'_>, store_bytes: u64) -> Result<(), StateError> {
        let (header, alarms) = (view.header()?, view.alarms()?);
        for (label, kind) in [
            ("corrupt", AlarmType::Corrupt),
            ("nospace", AlarmType::Nospace),
        ] {
            let is_active = alarms.iter().any(|it| it.alarm() == kind);
            self.alarm.with_label_values(&[label]).set(is_active.into());
        }
        self.revision.set(header.revision.cast_signed());
        self.compact_revision.set(header.compacted.cast_signed());
        self.history_bytes.set(header.history_bytes.cast_signed());
        self.store_bytes.set(store_bytes.cast_signed());
        self.leases.set(header.leases.cast_signed());
        Ok(())
    }
}
