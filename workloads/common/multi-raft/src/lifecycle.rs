//! Ties the process lifecycle to the Raft groups: liveness probing and graceful shutdown.

use std::time::Duration;

use quorate_multi_raft_core::{GroupId, Refused, Reply, Request};
use quorate_server_base::health::Heartbeat;

use crate::handle::Handle;
use crate::start::Running;

/// How often the driver is probed.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);

/// Probes the driver forever and touches `heartbeat` on each reply. `Busy` does not count, because it does not come from
/// the driver. The member need not belong to `group`.
pub async fn probe_liveness(handle: Handle, group: GroupId, heartbeat: Heartbeat) {
    loop {
        if !matches!(
            handle.request(group, Request::StaleRead).await,
            Reply::Refused(Refused::Busy(_))
        ) {
            heartbeat.touch();
        }
        tokio::time::sleep(LIVENESS_INTERVAL).await;
    }
}

/// Runs the groups until `until` completes. Then transfers leadership and stops them, within `timeout`.
///
/// # Errors
/// The groups or `until` failed.
pub async fn run_until(
    handle: &Handle,
    mut running: Running,
    until: impl Future<Output = anyhow::Result<()>>,
    timeout: Duration,
) -> anyhow::Result<()> {
    let mut ended = std::pin::pin!(running.wait());
    tokio::select! {
        result = &mut ended => {
            result?;
            anyhow::bail!("the Raft group stopped unexpectedly");
        }
        result = until => result?,
    }
    handle.shutdown(timeout).await;
    Ok(ended.await?)
}
