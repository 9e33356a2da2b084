//! A leader whose disk has stopped to answer: it still hears and is heard, and must not wait for its disk to say so.

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_group_core::Ailment;

use crate::cluster::{Cluster, GROUP, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_fsync_does_not_return_hands_over_and_is_not_ready() {
    let cluster = Cluster::start(3, |options| {
        options.core.still_after = Duration::from_millis(500);
    })
    .await;
    cluster.form(GROUP).await;
    let leader = cluster.leader(GROUP).await;
    let (sick, well) = (cluster.live(leader), cluster.live((leader + 1) % 3));
    sick.gauges.hold_syncs.store(true, Ordering::Relaxed);
    well.put(GROUP, "k", "1").await;
    eventually("another leads", || {
        let led_by = cluster.group((leader + 1) % 3, GROUP)?.leader?;
        (led_by != sick.id.to_string()).then_some(())
    })
    .await;
    well.put(GROUP, "k", "2").await;
    eventually("it says so", || {
        let status = cluster.status(leader);
        (status.ailment == Some(Ailment::Still) && status.left_behind && !status.ready)
            .then_some(())
    })
    .await;
    assert!(sick.metric("handovers_total") >= 1.0);
    eventually("both names of the gauge are set", || {
        (sick.metric("degraded") == 1.0 && sick.metric("ailing") == 1.0).then_some(())
    })
    .await;
    sick.gauges.hold_syncs.store(false, Ordering::Relaxed);
    eventually("it is well again", || {
        cluster.status(leader).ready.then_some(())
    })
    .await;
    assert_eq!(sick.get(GROUP, "k").await.as_deref(), Some("2"));
}
