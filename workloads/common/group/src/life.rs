//! Ties the process lifecycle to the groups: liveness probing and graceful shutdown.

use std::time::Duration;

use quorate_group_core::{GroupId, Refused, Reply, Request};
use quorate_node::faces::Faces;
use quorate_node::health::Heartbeat;
use quorate_node::shutdown::drain;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;
use crate::start::Running;

/// How often the driver is probed.
const PULSE: Duration = Duration::from_secs(1);

/// Probes the driver forever and touches `heartbeat` on each reply. `Busy` does not count, because it does not come from
/// the driver. The member need not belong to `group`.
pub async fn pulse(handle: Handle, group: GroupId, heartbeat: Heartbeat) {
    loop {
        if !matches!(
            handle.request(group, Request::StaleRead).await,
            Reply::Refused(Refused::Busy(_))
        ) {
            heartbeat.touch();
        }
        tokio::time::sleep(PULSE).await;
    }
}

/// Waits until the groups fail or `stop` is cancelled. On `stop`, transfers leadership and drains requests concurrently,
/// each within `timeout`.
pub async fn until_stopped(
    handle: Handle,
    mut running: Running,
    faces: &Faces,
    stop: &CancellationToken,
    patience: Duration,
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
        handle.shutdown(patience),
        drain("requests", patience, faces.drained())
    );
    ended.await?;
    tracing::info!("stopped");
    Ok(())
}
