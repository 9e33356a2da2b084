//! The free space metric of a member without a Raft group.

use prometheus::IntGauge;
use quorate_server_base::metrics::{Registrar, Registry};

use super::Volume;

impl Volume {
    /// Exports the free space under a Raft group's metric name, so that one alert covers every mode of a kind.
    pub fn export_free_bytes(&self, registry: &Registry) -> prometheus::Result<()> {
        let add = Registrar::new(registry, "quorate_group");
        let gauge: IntGauge = add.gauge("free_bytes", "Free bytes in the data directory")?;
        let mut free_space = self.free_space();
        free_space.mark_changed();
        tokio::spawn(async move {
            while free_space.changed().await.is_ok() {
                gauge.set(i64::try_from(free_space.borrow().bytes).unwrap_or(i64::MAX));
            }
        });
        Ok(())
    }
}
