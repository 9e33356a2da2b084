//! Ties the process lifecycle to the Raft groups: liveness probing and graceful shutdown.

use std::time::Duration;

use quorate_group_core::{GroupId, Refused, Reply, Request};
use quorate_node::health::Heartbeat;
use quorate_node::http_listeners::HttpListeners;
use quorate_node::shutdown::drain;
use tokio_util::sync::CancellationToken;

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

/// Waits until the groups fail or `stop` is cancelled. On `stop`, transfers leadership and drains requests concurrently,
/// each within `timeout`.
pub async fn until_stopped(
    handle: Handle,
    mut running: Running,
    listeners: &HttpListeners,
    stop: &CancellationToken,
    timeout: Duration,
) -> anyhow::Result<()> {
    let mut ended = std::pin::pin!(running.wait());
    tokio::select! {
        result = &mut ended => {
            result?;
            anyhow::bail!("the group stopped unexpectedly");
        }
        () = stop.cancelled() => {}
    }
    tokio::join!(
        handle.shutdown(timeout),
        drain("requests", timeout, listeners.drained())
    );
    ended.await?;
    tracing::info!("stopped");
    Ok(())
}
