//! Which error a request gets while replicas are missing, and when.

use super::*;

#[test]
fn a_request_fails_at_once_if_too_few_replicas_are_up_for_its_level() {
    let mut cluster = Cluster::start();
    cluster.isolated = vec![2];
    cluster.wait(20_000);
    assert_eq!(cluster.status(0).unreachable, [cluster.id(2)]);
    for (at, write, read, reason) in [
        (0, WriteLevel::All, ReadLevel::One, "only 2 of 3 are up"),
        (2, WriteLevel::Quorum, ReadLevel::One, "only 1 of 3 are up"),
        (2, WriteLevel::One, ReadLevel::Quorum, "needs 2 replicas"),
    ] {
        assert_unavailable(
            cluster.send(
                at,
                Request {
                    write,
                    read,
                    ..request(set("v"))
                },
            ),
            reason,
            0,
        );
        assert!(!cluster.has_key(at));
    }
    cluster.write(0, WriteLevel::Quorum, set("v"));
    cluster.write(2, WriteLevel::One, set("v"));
}

#[test]
fn requests_wait_in_order_for_a_replica_that_is_reconnecting() {
    let mut cluster = Cluster::start();
    cluster.step(0, Input::Disconnected(cluster.id(2)));
    cluster.step(
        0,
        Input::Request(
            1,
            Request {
                write: WriteLevel::All,
                ..request(set("v"))
            },
        ),
    );
    assert_eq!(cluster.status(0).hint_bytes, 0);
    assert!(cluster.has_key(0));
}

#[test]
fn an_unconfirmed_write_times_out_and_an_unconfirmed_read_is_unavailable() {
    let mut cluster = Cluster::start();
    cluster.is_lost = |_, it| matches!(it, Message::Read(_));
    assert_unavailable(
        cluster.send(0, request(Delete)),
        "could not be read in time",
        2000,
    );
    assert_eq!(
        cluster.lost.len(),
        2 * 5,
        "both replicas are asked every 400 ms"
    );
    cluster.is_lost = |_, it| matches!(it, Message::DeltasAck(_));
    assert!(matches!(
        cluster.send(0, request(set("v"))),
        (Err(Error::Timeout(_)), 2000)
    ));
}

#[test]
fn a_full_disk_takes_deletes_and_little_data_until_it_has_room() {
    let mut cluster = Cluster::start();
    cluster.step(2, Input::DiskFull(true));
    assert_unavailable(cluster.send(2, request(set("v"))), "disk is full", 0);
    cluster.write(0, WriteLevel::All, set("v"));
    cluster.write(2, WriteLevel::All, Operation::Delete);
    assert!(!cluster.has_key(0));

    // After more data than the member takes, anti-entropy still brings a delete.
    let large: &str = "v".repeat(100 << 10).leak();
    for _ in 0..25 {
        cluster.write(0, WriteLevel::Quorum, set(large));
    }
    assert!(cluster.has_key(2));
    cluster.lose_deltas_to_member_2();
    cluster.write(0, WriteLevel::Quorum, Operation::Delete);
    cluster.wait(35_000);
    assert!(!cluster.has_key(2));

    cluster.is_lost = |_, _| false;
    cluster.write(0, WriteLevel::Quorum, set("v"));
    cluster.read(0, ReadLevel::Quorum, Describe);
    for (is_full, wait_ms) in [(true, 35_000), (false, 2000)] {
        cluster.step(2, Input::DiskFull(is_full));
        cluster.wait(wait_ms);
        assert_eq!(cluster.has_key(2), !is_full);
    }
}

#[test]
fn a_session_waits_for_its_updates_in_another_region() {
    let mut cluster = Cluster::two_regions();
    cluster.isolated = vec![1];
    let write = Request {
        session: Some(Default::default()),
        ..request(add("x"))
    };
    let read = Request {
        session: cluster.send(0, write).0.unwrap().session,
        ..request(Count(DataType::OrSet))
    };
    assert_eq!(
        cluster.send(1, read.clone()),
        (Err(Error::SessionTimeout), 1000)
    );
    cluster.isolated.clear();
    assert_eq!(
        cluster.send(1, read).0.unwrap().outcomes,
        [Outcome::Count(1)]
    );
}

#[test]
fn a_session_gives_up_a_lost_update_only_when_every_member_has_reported() {
    for (uptime, isolated, error) in [
        (0, vec![], Some(Error::SessionTimeout)),
        (30_000, vec![1], Some(Error::SessionTimeout)),
        (30_000, vec![], None),
    ] {
        let mut cluster = Cluster::two_regions();
        cluster.wait(uptime);
        cluster.isolated = isolated;
        let mut read = request(Describe);
        read.session
            .get_or_insert_default()
            .add(0, crate::causal::Dot { actor: 77, seq: 1 });
        assert_eq!(cluster.send(0, read.clone()).0.err(), error);
        // A second session need not find it lost again.
        assert_eq!(cluster.send(0, read).1 == 0, error.is_none());
    }
}

#[test]
fn a_restarted_replica_serves_only_after_it_has_caught_up() {
    let mut cluster = Cluster::start();
    cluster.is_lost =
        |to, it| to == 2 && matches!(it, Message::Deltas(_) | Message::TreeResponse(_));
    cluster.write(0, WriteLevel::Quorum, set("v"));
    cluster.restart(2);
    for recovering in [1, 0] {
        cluster.wait(3000);
        assert!(cluster.has_key(2));
        let status = cluster.status(2);
        assert_eq!(
            (status.recovering_partitions, status.recovered.is_empty()),
            (recovering, recovering == 1)
        );
        assert_eq!(status.counters.forwarded_requests, 1);
        cluster.lose_deltas_to_member_2();
    }
}
