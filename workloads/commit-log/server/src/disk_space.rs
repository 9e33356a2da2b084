//! The broker's free disk space metric, from which alerts predict a full volume.

use prometheus::IntGauge;
use quorate_commit_log_core::PRODUCER_RESERVE;
use quorate_member_runtime::volume::FreeSpace;
use quorate_server_base::metrics::Registry;
use quorate_server_base::required_task::required;
use quorate_wire::commit_log::PRODUCER_RESERVE_BYTES;
use tokio::sync::watch::Receiver;

// The operator derives the alerts' thresholds from its own constant.
const _: () = assert!(PRODUCER_RESERVE.cast_signed() == PRODUCER_RESERVE_BYTES);

/// Producers stop up to a batch short of their reserve, and that must already count as full.
pub const RESERVE_BYTES: u64 = PRODUCER_RESERVE + (2 << 20);

/// Starts a task that keeps the metric current.
pub fn watch(mut space: Receiver<FreeSpace>, registry: &Registry) -> prometheus::Result<()> {
    let free = gauge(registry)?;
    space.mark_changed();
    tokio::spawn(required("free space", async move {
        while space.changed().await.is_ok() {
            free.set(i64::try_from(space.borrow().bytes).unwrap_or(i64::MAX));
        }
    }));
    Ok(())
}

/// Creates and registers the metric.
pub fn gauge(registry: &Registry) -> prometheus::Result<IntGauge> {
    let help = "Free bytes in the data directory";
    let free = IntGauge::new("quorate_commit_log_free_bytes", help)?;
    registry.register(Box::new(free.clone()))?;
    Ok(free)
}
