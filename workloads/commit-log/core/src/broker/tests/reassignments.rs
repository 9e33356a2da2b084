//! Tests of the APIs that move replicas and leaders.

use super::*;
use crate::cluster::{Command, Message, ReplicaFetch, ReplicaPosition, TargetSize};

fn reassign(index: i32, replicas: Option<Vec<i32>>) -> AlterPartitionReassignmentsRequest {
    let topic = ReassignableTopic {
        name: "t".into(),
        partitions: vec![ReassignablePartition { index, replicas }],
    };
    AlterPartitionReassignmentsRequest {
        topics: vec![topic],
        timeout_ms: 0,
    }
}

/// The replicas, the adding and the removing ones of each move.
fn moves(lab: &mut Harness, topics: Option<Vec<TopicPartitions>>) -> Vec<[Vec<i32>; 3]> {
    let topics = lab
        .succeed(&ListPartitionReassignmentsRequest {
            topics,
            timeout_ms: 0,
        })
        .topics;
    assert!(topics.iter().all(|it| !it.partitions.is_empty()));
    topics
        .into_iter()
        .flat_map(|it| it.partitions)
        .map(|it| [it.replicas, it.adding, it.removing])
        .collect()
}

#[test]
fn moves_are_listed_until_they_are_cancelled() {
    let mut lab = Harness::with_peers(&[&[7], &[8], &[9]]);
    lab.succeed(&reassign(0, Some(vec![8])));
    lab.succeed(&reassign(1, Some(vec![8, 9])));
    let version = lab.broker.version();
    lab.succeed(&reassign(0, Some(vec![8])));
    assert_eq!(lab.broker.version(), version, "a retry changes nothing");
    let all = [
        [vec![7, 8], vec![8], vec![7]],
        [vec![8, 9], vec![9], vec![]],
    ];
    assert_eq!(moves(&mut lab, None), all);
    assert_eq!(moves(&mut lab, Some(partitions("t", &[1, 2]))), all[1..]);
    assert!(moves(&mut lab, Some(partitions("u", &[1]))).is_empty());
    lab.succeed(&reassign(1, None));
    assert_eq!(moves(&mut lab, None), all[..1]);
}

#[test]
fn a_scale_down_ends_moves_to_departing_brokers_and_is_listed() {
    let mut lab = Harness::with_peers(&[&[7], &[9]]);
    lab.succeed(&reassign(0, Some(vec![9])));
    for brokers in [0, 9] {
        lab.apply(Command::Resize(TargetSize {
            generation: 1,
            brokers,
        }));
    }
    assert_eq!(moves(&mut lab, None), [[vec![8, 9], vec![], vec![9]]]);
    assert_eq!(
        lab.error(&reassign(0, Some(vec![9]))),
        ErrorCode::INVALID_REPLICA_ASSIGNMENT
    );
}

#[test]
fn a_move_needs_a_live_target_with_room() {
    let mut lab = Harness::with_peers(&[&[7], &[8], &[9]]);
    lab.broker.settings.max_partitions = 2;
    lab.fence(9);
    #[rustfmt::skip]
    let cases = [
        (3, Some(vec![7]), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (0, None, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS),
        (0, Some(vec![9]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (2, Some(vec![8]), ErrorCode::NONE),
        (0, Some(vec![8]), ErrorCode::POLICY_VIOLATION),
        (1, Some(vec![8, 9]), ErrorCode::NONE),
        // No original replica is in sync.
        (2, None, ErrorCode::INVALID_REPLICA_ASSIGNMENT),
    ];
    for (index, target, expected) in cases {
        assert_eq!(
            lab.error(&reassign(index, target.clone())),
            expected,
            "{index} {target:?}"
        );
    }
}

#[test]
fn dropping_a_replica_lowers_min_isr_and_deletes_its_log() {
    let mut lab = Harness::with_peers(&[&[7, 8], &[7, 8]]);
    lab.succeed(&reassign(0, Some(vec![8])));
    let topic = &lab.broker.cluster_metadata().topics["t"];
    assert_eq!(
        (topic.replicas, topic.min_isr, topic.partitions[0].leader),
        (1, 1, 8)
    );
    assert_eq!(
        lab.disk
            .list(&crate::log_dirs::topic_dir(topic.id))
            .unwrap(),
        ["1", "kept"]
    );
    lab.succeed(&reassign(1, Some(vec![8])));
    assert!(lab.disk.list(Path::new("topics")).unwrap().is_empty());
}

#[test]
fn an_election_of_all_partitions_reports_only_those_that_need_one() {
    let mut lab = Harness::with_peers(&[&[7, 8], &[7, 8], &[9, 8]]);
    lab.succeed(&create_topic("u", &[&[7]]));
    lab.succeed(&reassign(1, Some(vec![8, 7])));
    lab.fence(9);
    #[rustfmt::skip]
    let cases = [
        (None, [(1, ErrorCode::NONE), (2, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)]),
        (Some(partitions("t", &[3, 1])), [(3, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), (1, ErrorCode::ELECTION_NOT_NEEDED)]),
    ];
    for (topics, expected) in cases {
        let topics = lab
            .call(
                2,
                &ElectLeadersRequest {
                    topics,
                    ..Default::default()
                },
            )
            .topics;
        assert_eq!(topics.len(), 1);
        assert_eq!(
            Vec::from_iter(topics[0].partitions.iter().map(|it| (it.index, it.error))),
            expected
        );
    }
    assert_eq!(
        lab.error(&ElectLeadersRequest {
            kind: 2,
            ..Default::default()
        }),
        ErrorCode::INVALID_REQUEST
    );
}

#[test]
fn a_move_is_copied_at_the_configured_rate() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.succeed(&produce(&"a".repeat(10_000), ProducerStamp::NONE));
    lab.succeed(&reassign(0, Some(vec![8])));
    let topic = &lab.broker.cluster_metadata().topics["t"];
    let position = ReplicaPosition {
        topic: topic.id,
        epoch: topic.partitions[0].epoch,
        last_epoch: -1,
        ..Default::default()
    };
    // The batch takes 10 ms at 1 MiB/s.
    for (time, expected) in [(0, vec![8]), (9, vec![]), (1, vec![8])] {
        lab.advance(time);
        let fetch = ReplicaFetch {
            request: 1,
            positions: vec![position.clone()],
        };
        lab.broker
            .replicas
            .handle_replica_fetch(8, 1, fetch, lab.now);
        assert!(lab.broker.take_messages().is_empty());
        while let Some(mut job) = lab.broker.begin_read(lab.now) {
            job.run();
            lab.broker.end_read(job, lab.now);
        }
        assert_eq!(
            lab.recipients(|it| matches!(it, Message::ReplicaFetchResponse(_))),
            expected
        );
    }
}
