//! Requests to a member that has no replica of their key.

use super::*;
use crate::node::pending::Pending;

/// Two members with one copy. Returns the replica and then the other member.
fn pair() -> (Cluster, usize, usize) {
    let cluster = Cluster::of(&[("eu", 2, 1)]);
    let replica = usize::from(cluster.status(1).owned_partitions == 1);
    (cluster, replica, 1 - replica)
}

#[test]
fn a_forwarded_request_runs_once_even_if_it_is_duplicated() {
    let (mut cluster, replica, other) = pair();
    let increment = || Operation::Increment {
        data_type: None,
        by: 1,
        idempotency_key: None,
    };
    cluster.step(other, Input::Request(0, request(increment())));
    cluster.messages.extend(cluster.messages.clone());
    assert_eq!(
        cluster.await_response().0.unwrap().outcomes,
        [Outcome::Counter(1)]
    );
    assert_eq!(
        cluster.write(replica, WriteLevel::One, increment()),
        Outcome::Counter(2)
    );
    assert_eq!(
        [replica, other].map(|at| cluster.status(at).counters.forwarded_requests),
        [0, 1]
    );
}

#[test]
fn only_the_last_4096_forwards_are_remembered() {
    let mut pending = Pending::default();
    assert!((0..=4096).all(|id| pending.is_new_forward(id)));
    assert_eq!([1, 0].map(|id| pending.is_new_forward(id)), [false, true]);
}

#[test]
fn a_restarted_replica_refuses_a_request_for_its_predecessor() {
    let (mut cluster, replica, other) = pair();
    cluster.restart(replica);
    assert!(
        matches!(cluster.send(other, request(set("v"))), (Err(Error::Timeout(why)), 0) if why.contains("restarted"))
    );
    assert!(!cluster.has_key(replica));
}

#[test]
fn a_failed_connection_retries_reads_and_leaves_writes_unknown() {
    for (operation, is_retried) in [(Describe, true), (set("v"), false)] {
        let (mut cluster, replica, other) = pair();
        cluster.step(other, Input::Request(0, request(operation)));
        cluster.messages.clear();
        let id = cluster.id(replica);
        for unrelated in [
            MemberId {
                region: "us".into(),
                ..id
            },
            MemberId {
                ordinal: 9,
                ..id.clone()
            },
        ] {
            cluster.step(other, Input::Disconnected(unrelated));
        }
        assert_eq!(cluster.response, None);
        cluster.step(other, Input::Disconnected(id.clone()));
        let unknown = Error::Timeout(format!(
            "the connection to replica {id} failed; the write may have taken effect"
        ));
        assert_eq!(
            cluster.await_response().0.err(),
            (!is_retried).then_some(unknown)
        );
    }
}

#[test]
fn a_silent_replica_causes_a_timeout_and_then_gets_no_more_requests() {
    let (mut cluster, replica, other) = pair();
    cluster.isolated = vec![replica];
    // The request timeout, the session timeout and a margin.
    assert!(matches!(
        cluster.send(other, request(set("v"))),
        (Err(Error::Timeout(_)), 3500)
    ));
    assert_unavailable(
        cluster.send(other, request(set("v"))),
        "no replica of this key is reachable",
        2000,
    );
}

#[test]
fn a_forwarded_write_does_not_run_after_its_timeout() {
    // The sender waits for 3,500 ms.
    for (delay_ms, runs) in [(3300, true), (3500, false), (30_000, false)] {
        let (mut cluster, replica, other) = pair();
        cluster.step(other, Input::Request(0, request(set("v"))));
        let delayed = std::mem::take(&mut cluster.messages);
        cluster.wait(delay_ms);
        cluster.messages = delayed;
        cluster.wait(0);
        let response = cluster.response.take().unwrap();
        assert_eq!((response.is_ok(), cluster.has_key(replica)), (runs, runs));
    }
}

#[test]
fn a_forwarded_write_that_waited_for_a_quorum_read_does_not_run_after_its_timeout() {
    let mut cluster = Cluster::of(&[("eu", 3, 2)]);
    let has_no_copy = |at: &usize| cluster.status(*at).owned_partitions == 0;
    let other = (0..3).find(has_no_copy).unwrap();
    cluster.is_lost = |_, message| matches!(message, Message::ReadResponse(_));
    let first = usize::try_from(cluster.nodes[0].0.placement.replicas(0)[0]).unwrap();
    cluster.step(other, Input::Request(0, request(set("v"))));
    cluster.wait(0);
    assert_eq!(cluster.lost.len(), 1);

    // The replica is paused, and reads the response before its next tick.
    cluster.now.monotonic += Duration::from_secs(4);
    let response = cluster.lost.remove(0);
    cluster.step(first, Input::Message(response));
    assert_unavailable(cluster.await_response(), "too late", 0);
    assert!(!cluster.has_key(first));
}

#[test]
fn reports_that_waited_for_a_paused_member_do_not_shorten_its_deadlines() {
    let (mut cluster, replica, other) = pair();
    cluster.nodes[replica].0.send_reports();
    cluster.step(replica, Input::DiskFull(false));
    cluster.now.monotonic += Duration::from_secs(30);
    cluster.wait(0);
    cluster.write(other, WriteLevel::One, set("v"));
    assert!(cluster.has_key(replica));
}

#[test]
fn a_restarted_replica_has_a_new_clock() {
    let (mut cluster, replica, other) = pair();
    let mut peer = cluster.nodes[other].0.peers.remove(0);
    let (actor, report) = (peer.actor().unwrap(), peer.report.clone());
    let (now, seconds) = (cluster.now.monotonic, Duration::from_secs);
    assert_eq!(peer.id, cluster.id(replica));
    let first_report = |monotonic_ms| message::Report {
        since: 0,
        monotonic_ms,
        ..report.clone()
    };
    peer.receive(actor + 1, first_report(Some(1000)), 0, now);
    assert_eq!(peer.clock_at(now + seconds(1000)), Some(seconds(1000)));
    peer.receive(actor + 2, first_report(None), 0, now);
    assert_eq!(peer.clock_at(now), None);
}
