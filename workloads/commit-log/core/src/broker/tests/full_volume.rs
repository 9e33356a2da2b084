//! Tests of how a broker gets out of a full volume.

use super::*;

fn with_record() -> Harness {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce(&"a".repeat(1000), ProducerStamp::NONE));
    lab
}

#[test]
fn deleting_all_records_frees_the_active_segment() {
    let mut lab = with_record();
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    partition.advance_start_offset(1);
    assert_eq!(partition.log().unwrap().bytes(), 0);
    assert_eq!(lab.restart().broker.committed_range("t", 0), Some(1..1));
}

#[test]
fn a_recovery_without_space_fails_the_start_and_keeps_the_log() {
    let lab = with_record();
    lab.disk.fail_after(Some(0));
    let opened = Broker::open(Arc::new(lab.disk.clone()), Harness::settings(), 0);
    assert!(opened.is_err_and(|error| crate::log::is_full(&error)));
    lab.disk.fail_after(None);
    assert_eq!(lab.restart().broker.committed_range("t", 0), Some(0..1));
}

#[test]
fn a_sole_replica_is_created_once_the_volume_has_room() {
    let mut failures = 0;
    // The disk fails at each step of the creation, and some brokers restart before it recovers.
    for (room, failed_syncs, restarts) in (0..400)
        .step_by(7)
        .map(|room| (Some(room), 0))
        .chain((1..8).map(|syncs| (None, syncs)))
        .flat_map(|(room, syncs)| [false, true].map(|restarts| (room, syncs, restarts)))
    {
        let (disk, agreed) = (MemFs::default(), MemFs::default());
        let start = || Harness::with(&disk, &agreed, Harness::settings(), 0);
        let mut lab = start();
        let client = lab.broker.connect();
        disk.fail_after(room);
        disk.fail_syncs(failed_syncs);
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic::named("t")]),
            ..MetadataRequest::default()
        };
        lab.request(client, 9, &request);
        failures += lab.broker.offline_replicas().count();
        if !restarts {
            lab.advance(100);
        }
        disk.fail_after(None);
        disk.fail_syncs(0);
        if restarts {
            lab = start();
        }
        lab.advance(100);
        assert_eq!(
            lab.broker.offline_replicas().count(),
            0,
            "{room:?} {failed_syncs} {restarts}"
        );
        let client = lab.broker.connect();
        let response = lab.request(client, 9, &produce("a", ProducerStamp::NONE));
        assert_eq!(outcome(&response), (ErrorCode::NONE, 0));
        disk.crash(&mut fastrand::Rng::with_seed(1));
        assert_eq!(start().broker.committed_range("t", 0), Some(0..1));
    }
    assert!(failures > 0);
}

#[test]
fn a_full_leader_hands_over_only_to_an_isr_that_has_its_records_and_can_accept_more() {
    for (replicas, has_uncopied_record, leader) in [
        (&[7, 8, 9][..], false, 8),
        (&[7, 8, 9], true, 7),
        (&[7], false, 7),
    ] {
        let mut lab = Harness::with_peers(&[replicas]);
        let request = edited(produce("a", ProducerStamp::NONE), |it| it.acks = 1);
        if has_uncopied_record {
            lab.succeed(&request);
        }
        lab.disk.set_available(0);
        lab.advance(1);
        assert_eq!(lab.error(&request), ErrorCode::KAFKA_STORAGE_ERROR);
        (0..2).for_each(|_| lab.advance(100));
        let state = &lab.broker.cluster_metadata().topics["t"].partitions[0];
        assert_eq!(state.leader, leader);
    }
}
