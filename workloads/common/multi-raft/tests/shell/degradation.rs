//! Tests that a Raft leader with a stalled disk, which still sends heartbeats, transfers leadership without waiting for the disk.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_multi_raft_core::Degradation;

use crate::cluster::{Cluster, GROUP, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_stalled_fsync_transfers_and_is_not_ready() {
    let cluster = Cluster::start(3, |options| {
        options.core.stall_threshold = Duration::from_millis(500);
    })
    .await;
    cluster.form(GROUP).await;
    let leader = cluster.leader(GROUP).await;
    let (stalled, healthy) = (cluster.live(leader), cluster.live((leader + 1) % 3));
    stalled.gauges.hold_syncs.store(true, Ordering::Relaxed);
    healthy.put(GROUP, "k", "1").await;
    eventually("another leads", || {
        let led_by = cluster.group((leader + 1) % 3, GROUP)?.leader?;
        (led_by != stalled.id.to_string()).then_some(())
    })
    .await;
    healthy.put(GROUP, "k", "2").await;
    eventually("it reports the stall", || {
        let status = cluster.status(leader);
        (status.degradation == Some(Degradation::Stalled) && status.left_behind && !status.ready)
            .then_some(())
    })
    .await;
    assert!(stalled.metric("handovers_total") >= 1.0);
    eventually("both names of the gauge are set", || {
        (stalled.metric("degraded") == 1.0).then_some(())
    })
    .await;
    stalled.gauges.hold_syncs.store(false, Ordering::Relaxed);
    eventually("it is ready again", || {
        cluster.status(leader).ready.then_some(())
    })
    .await;
    assert_eq!(stalled.get(GROUP, "k").await.as_deref(), Some("2"));
}
