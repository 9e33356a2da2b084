//! Tests of the driver's own thread, and of the batching of proposals.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, channel};

use quorate_multi_raft_core::{Reply, Request, Write};

use crate::cluster::{Cluster, GROUP, Live, TIMEOUT};

fn submit_write(member: &Live) -> Receiver<Reply> {
    let (sender, receiver) = channel();
    let request = Request::Write(Write {
        session: None,
        command: "k=v".into(),
    });
    member
        .handle
        .submit(GROUP, request, move |reply| _ = sender.send(reply));
    receiver
}

/// Blocks the test's runtime until the reply arrives.
fn is_applied(reply: Receiver<Reply>) -> bool {
    matches!(reply.recv_timeout(TIMEOUT).unwrap(), Reply::Outcome { .. })
}

/// The number of WAL writes, once the driver has seen all earlier requests.
async fn log_rounds(member: &Live) -> f64 {
    // The first reply may precede the write of its own round.
    for _ in 0..2 {
        member.handle.request(GROUP, Request::StaleRead).await;
    }
    member.metric("log_rounds_total")
}

#[tokio::test]
async fn groups_replicate_while_the_workload_s_runtime_is_blocked() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.form(GROUP).await;
    let started = std::time::Instant::now();
    while !is_applied(submit_write(cluster.live(1))) {
        assert!(started.elapsed() < TIMEOUT, "no write was applied");
    }
}

#[tokio::test]
async fn a_proposal_waits_for_those_in_flight_and_a_read_does_not() {
    let cluster = Cluster::start(1, |options| {
        options.batch_delay = 10 * TIMEOUT;
        options.core.request_timeout = TIMEOUT;
    })
    .await;
    cluster.form(GROUP).await;
    let member = cluster.live(0);
    member.put(GROUP, "warm", "1").await;
    member.gauges.hold_syncs.store(true, Ordering::Relaxed);
    let mut replies = Vec::new();
    let mut writes = Vec::new();
    for _ in 0..8 {
        let before = log_rounds(member).await;
        replies.push(submit_write(member));
        writes.push(log_rounds(member).await - before);
    }
    replies.push(submit_write(member));
    member.gauges.hold_syncs.store(false, Ordering::Relaxed);
    assert_eq!(writes, [1.0, 1.0, 1.0, 1.0, 0.0, 0.0, 0.0, 1.0]);
    assert!(replies.into_iter().all(is_applied));
}
