//! Tests of the broker's admin APIs that Kafka's tools use.

use super::groups::{heartbeat, join};
use super::*;
use crate::settings::RETENTION_CHECK_INTERVAL;

fn commit(lab: &mut Harness, client: ClientId, group: &str, offset: Offset) {
    let partition = CommitPartition {
        offset,
        ..CommitPartition::default()
    };
    let topic = CommitTopic {
        name: "t".into(),
        partitions: vec![partition],
    };
    let request = OffsetCommitRequest {
        group: group.into(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    let response = lab.request(client, 8, &request);
    assert_eq!(response.topics[0].partitions[0].error, ErrorCode::NONE);
}

fn committed(lab: &mut Harness, client: ClientId, group: &str) -> Vec<Offset> {
    let request = OffsetFetchRequest {
        group: group.into(),
        topics: None,
        ..OffsetFetchRequest::default()
    };
    let response = lab.request(client, 7, &request);
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.offset).collect()
}

fn groups(lab: &mut Harness, client: ClientId) -> Vec<(String, String)> {
    let response = lab.request(client, 5, &ListGroupsRequest::default());
    assert_eq!(response.error, ErrorCode::NONE);
    let groups = response.groups.into_iter();
    groups.map(|group| (group.group, group.state)).collect()
}

#[test]
fn groups_are_listed_described_and_deleted_durably() {
    let (mut lab, client) = Harness::with_groups();
    for group in ["a", "b"] {
        commit(&mut lab, client, group, 3);
    }
    let member = lab.broker.connect_from(
        Identity {
            user: None,
            alias: None,
            is_broker: false,
            host: "there".into(),
        },
        false,
    );
    join(&mut lab, member);
    lab.advance(100);
    let joined = lab.next_response::<JoinGroupRequest>(member, 7).unwrap();
    // Partition 1 of `t`.
    let part = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x01");
    let sync = SyncGroupRequest {
        group: "g".into(),
        generation: joined.generation,
        member: joined.member.clone(),
        assignments: vec![Assignment {
            member: joined.member.clone(),
            assignment: part.clone(),
        }],
        ..SyncGroupRequest::default()
    };
    lab.request(member, 5, &sync);
    assert_eq!(
        groups(&mut lab, client),
        [("g", "Stable"), ("a", "Empty"), ("b", "Empty")].map(|(a, b)| (a.into(), b.into()))
    );
    let request = DescribeGroupsRequest {
        groups: vec!["g".into(), "a".into(), "nobody".into()],
        include_authorized_operations: false,
    };
    let described = lab.request(client, 5, &request).groups;
    let states: Vec<_> = described.iter().map(|group| group.state.as_str()).collect();
    assert_eq!(states, ["Stable", "Empty", "Dead"]);
    let only = &described[0].members[0];
    assert_eq!((only.client.as_str(), only.host.as_str()), ("me", "there"));
    assert_eq!((&only.member, &only.assignment), (&joined.member, &part));

    // Partition 0 is unassigned.
    let heartbeats = |lab: &mut Harness| {
        for _ in 0..120 {
            lab.advance(900);
            assert_eq!(heartbeat(lab, member, &joined), ErrorCode::NONE);
        }
        lab.broker
            .unassigned_partitions(lab.now)
            .1
            .map(|(_, topic, index)| (topic.to_owned(), index))
    };
    assert_eq!(lab.broker.unassigned_partitions(lab.now), (0, None));
    assert_eq!(heartbeats(&mut lab), Some(("t".into(), 0)));

    let delete = DeleteGroupsRequest {
        groups: ["nobody", "a", "g"].map(Into::into).into(),
    };
    let response = lab.request(client, 2, &delete);
    let errors: Vec<_> = response.groups.iter().map(|group| group.error).collect();
    assert_eq!(
        errors,
        [
            ErrorCode::GROUP_ID_NOT_FOUND,
            ErrorCode::NONE,
            ErrorCode::NON_EMPTY_GROUP
        ]
    );
    lab.disk.kill();
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    assert_eq!(
        groups(&mut lab, client),
        [("g", "Stable"), ("b", "Empty")].map(|(a, b)| (a.into(), b.into()))
    );
    assert_eq!(committed(&mut lab, client, "b"), [3]);
}

#[test]
fn offset_delete_rejects_subscribed_topics() {
    let (mut lab, client) = Harness::with_groups();
    commit(&mut lab, client, "g", 3);
    let topic = TopicPartitions {
        name: "t".into(),
        partitions: vec![0, 1],
    };
    let request = OffsetDeleteRequest {
        group: "g".into(),
        topics: vec![topic],
    };
    let member = lab.broker.connect();
    join(&mut lab, member);
    let errors = |response: OffsetDeleteResponse| {
        let partitions = response.topics[0].partitions.iter();
        partitions.map(|one| one.error).collect::<Vec<_>>()
    };
    let refused = errors(lab.request(client, 0, &request));
    assert_eq!(refused, [ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC; 2]);
    lab.advance(100);
    // The member's session expires.
    lab.advance(1000);
    assert_eq!(committed(&mut lab, client, "g"), [3]);
    assert_eq!(
        errors(lab.request(client, 0, &request)),
        [ErrorCode::NONE; 2]
    );
    assert!(committed(&mut lab, client, "g").is_empty());
    let error = lab.request(client, 0, &request).error;
    assert_eq!(error, ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn a_recreated_topic_has_no_committed_offsets() {
    let (mut lab, client) = Harness::with_groups();
    commit(&mut lab, client, "g", 3);
    let delete = DeleteTopicsRequest {
        names: vec!["t".into()],
        ..DeleteTopicsRequest::default()
    };
    lab.request(client, 5, &delete);
    let topics = vec![MetadataRequestTopic::named("t")];
    let request = MetadataRequest {
        topics: Some(topics),
        ..MetadataRequest::default()
    };
    lab.request(client, 9, &request);
    assert!(committed(&mut lab, client, "g").is_empty());
    lab.flush();
    lab.disk.kill();
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    assert!(committed(&mut lab, client, "g").is_empty());
}

#[test]
fn offsets_expire_a_week_after_the_last_commit() {
    const DAY: Millis = 24 * 3600 * 1000;
    let (mut lab, client) = Harness::with_groups();
    for group in ["a", "b"] {
        commit(&mut lab, client, group, 3);
    }
    lab.advance(RETENTION_CHECK_INTERVAL);
    lab.advance(6 * DAY);
    commit(&mut lab, client, "b", 4);
    lab.advance(2 * DAY);
    lab.flush();
    assert_eq!(groups(&mut lab, client), [("b".into(), "Empty".into())]);
    lab.disk.kill();
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    assert!(committed(&mut lab, client, "a").is_empty());
    assert_eq!(committed(&mut lab, client, "b"), [4]);
}

#[test]
fn topic_configs_change_at_runtime() {
    let (mut lab, client) = Harness::with_topic();
    let change = |name: &str, config_op, value: &str| AlterConfigOp {
        name: name.into(),
        operation: config_op,
        value: Some(value.into()),
    };
    let mut alter = |settings: Vec<AlterConfigOp>, validate_only| {
        let resource = IncrementalAlterResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings,
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only,
        };
        let response = lab.request(client, 1, &request).resources.remove(0);
        let describe = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                kind: ResourceKind::TOPIC,
                name: "t".into(),
                settings: None,
            }],
            ..DescribeConfigsRequest::default()
        };
        let described = lab.request(client, 4, &describe).resources.remove(0);
        let own = described
            .settings
            .iter()
            .filter(|one| one.source == ConfigSource::TOPIC);
        let own = own.map(|one| format!("{}={}", one.name, one.value.as_ref().unwrap()));
        (response.error, own.collect::<Vec<_>>().join(" "))
    };
    let compact = || vec![change("cleanup.policy", AlterConfigOp::APPEND, "compact")];
    assert_eq!(alter(compact(), true), (ErrorCode::NONE, String::new()));
    let both = "cleanup.policy=compact,delete";
    assert_eq!(alter(compact(), false), (ErrorCode::NONE, both.into()));
    let wrong = vec![change("retention.ms", AlterConfigOp::SET, "long")];
    assert_eq!(
        alter(wrong, false),
        (ErrorCode::INVALID_CONFIG, both.into())
    );
    let back = vec![
        change("cleanup.policy", AlterConfigOp::DELETE, ""),
        change("max.message.bytes", AlterConfigOp::SET, "70"),
    ];
    let small = "max.message.bytes=70";
    assert_eq!(alter(back, false), (ErrorCode::NONE, small.into()));
    let response = lab.request(client, 9, &produce("more than that", ProducerStamp::NONE));
    assert_eq!(outcome(&response).0, ErrorCode::MESSAGE_TOO_LARGE);
}

#[test]
fn a_topic_gets_more_partitions_and_never_fewer() {
    let (mut lab, client) = Harness::with_topic();
    for (partitions, expected) in [
        (3, ErrorCode::NONE),
        (2, ErrorCode::INVALID_PARTITIONS),
        (51, ErrorCode::INVALID_PARTITIONS),
    ] {
        let topic = CreatePartitionsTopic {
            name: "t".into(),
            partitions,
            assignments: None,
        };
        let request = CreatePartitionsRequest {
            topics: vec![topic],
            ..CreatePartitionsRequest::default()
        };
        assert_eq!(lab.request(client, 3, &request).topics[0].error, expected);
    }
    assert_eq!(lab.broker.size(), (1, 3));
}

#[test]
fn records_are_deleted_up_to_an_offset() {
    let (mut lab, client) = Harness::with_topic();
    for text in ["a", "b", "c"] {
        lab.request(client, 9, &produce(text, ProducerStamp::NONE));
    }
    for (offset, expected) in [
        (1, (1, ErrorCode::NONE)),
        (9, (-1, ErrorCode::OFFSET_OUT_OF_RANGE)),
        (-1, (3, ErrorCode::NONE)),
    ] {
        let topic = DeleteRecordsTopic {
            name: "t".into(),
            partitions: vec![DeleteRecordsPartition { index: 0, offset }],
        };
        let request = DeleteRecordsRequest {
            topics: vec![topic],
            timeout_ms: 100,
        };
        let response = lab.request(client, 2, &request);
        let result = &response.topics[0].partitions[0];
        assert_eq!((result.low_watermark, result.error), expected);
    }
    assert_eq!(lab.fetch(client, 2).error, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(lab.fetch(client, 3).error, ErrorCode::NONE);
}

#[test]
fn a_compacted_topic_reports_records_without_a_key() {
    let (mut lab, client) = Harness::with_topic();
    let compact = AlterConfigOp {
        name: "cleanup.policy".into(),
        operation: AlterConfigOp::SET,
        value: Some("compact".into()),
    };
    let resource = IncrementalAlterResource {
        kind: ResourceKind::TOPIC,
        name: "t".into(),
        settings: vec![compact],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: false,
    };
    lab.request(client, 1, &request);
    let key = Some(&b"k"[..]);
    let records = [key, None, key, None].map(|key| NewRecord {
        timestamp: 3,
        key,
        value: None,
    });
    let mut request = produce("", ProducerStamp::NONE);
    request.topics[0].partitions[0].records =
        Some(build_batch(&records, ProducerStamp::NONE).into());
    let response = lab.request(client, 9, &request);
    let refused = &response.topics[0].partitions[0];
    let invalid: Vec<_> = refused.record_errors.iter().map(|one| one.index).collect();
    let expected = (ErrorCode::INVALID_RECORD, vec![1, 3]);
    assert_eq!((refused.error, invalid), expected);
}

#[test]
fn logs_are_created_in_steps_that_survive_a_crash() {
    let mut lab = Harness::new();
    let client = lab.broker.connect();
    let topic = NewTopic {
        name: "t".into(),
        partitions: 50,
        replicas: 1,
        ..NewTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        ..CreateTopicsRequest::default()
    };
    assert_eq!(lab.request(client, 5, &request).topics[0].partitions, 50);
    assert!(lab.broker.size().1 < 50);
    let response = lab.request(client, 9, &produce("a", ProducerStamp::NONE));
    assert_eq!(outcome(&response), (ErrorCode::NONE, 0));
    lab.disk.crash(&mut fastrand::Rng::with_seed(1));
    let mut lab = lab.restart();
    while lab.broker.tick(lab.now) == lab.now {}
    assert_eq!(
        (lab.broker.size().1, lab.broker.offline_replicas().count()),
        (50, 0)
    );
    let client = lab.broker.connect();
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()), ["a"]);
}

#[test]
fn a_topic_name_too_long_for_the_metadata_log_is_refused() {
    let (mut lab, _) = Harness::with_topic();
    let name = "t".repeat(65_537);
    let errors = [
        lab.error(&create_topic(&name, &[&[7]])),
        lab.error(&metadata_of(&name)),
    ];
    assert_eq!(errors, [ErrorCode::INVALID_TOPIC; 2]);
}

#[test]
fn a_config_too_long_for_the_metadata_log_is_refused() {
    let (mut lab, client) = Harness::with_topic();
    let longest = i16::MAX as usize;
    for (length, error) in [
        (longest + 1, ErrorCode::INVALID_CONFIG),
        (longest, ErrorCode::NONE),
    ] {
        // Leading zeros make it a valid number of any length.
        let settings = vec![ConfigEntry {
            name: "retention.ms".into(),
            value: Some("0".repeat(length - 4) + "1000"),
        }];
        let create = CreateTopicsRequest {
            topics: vec![NewTopic {
                name: "long".into(),
                partitions: 1,
                replicas: 1,
                settings: settings.clone(),
                ..NewTopic::default()
            }],
            ..CreateTopicsRequest::default()
        };
        assert_eq!(lab.request(client, 5, &create).topics[0].error, error);
        let mut alter = AlterConfigsRequest::default();
        alter.resources.push(AlterConfigsResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings,
        });
        assert_eq!(lab.request(client, 2, &alter).resources[0].error, error);
    }
}

#[test]
fn a_partition_that_lost_its_only_replica_is_offline_until_an_unclean_election() {
    let agreed = MemFs::default();
    let mut lab = Harness::with(&MemFs::default(), &agreed, Harness::settings(), 0);
    let client = lab.broker.connect();
    let topic = NewTopic {
        name: "t".into(),
        partitions: 1,
        replicas: 1,
        ..NewTopic::default()
    };
    let create = CreateTopicsRequest {
        topics: vec![topic],
        ..CreateTopicsRequest::default()
    };
    lab.request(client, 5, &create);
    lab.request(client, 9, &produce("lost", ProducerStamp::NONE));
    assert_eq!(lab.broker.leaderless(), []);

    let empty = MemFs::default();
    // The harness derives the incarnation from the bytes written to the disk.
    empty
        .create(Path::new("other"))
        .unwrap()
        .write_at(0, b"x")
        .unwrap();
    let mut lab = Harness::with(&empty, &agreed, Harness::settings(), 0);
    let client = lab.broker.connect();
    assert_eq!(lab.broker.leaderless(), [("t", 0)]);
    assert_eq!(
        lab.broker.non_preferred_leader_partitions(),
        0,
        "an upgrade must not wait for it"
    );
    let topic = TopicPartitions {
        name: "t".into(),
        partitions: vec![0],
    };
    let elect = ElectLeadersRequest {
        kind: ElectLeadersRequest::UNCLEAN,
        topics: Some(vec![topic]),
        timeout_ms: 0,
    };
    for expected in [ErrorCode::NONE, ErrorCode::ELECTION_NOT_NEEDED] {
        assert_eq!(
            lab.request(client, 2, &elect).topics[0].partitions[0].error,
            expected
        );
        let is_reported = lab.broker.take_unclean_election();
        assert_eq!(is_reported, expected == ErrorCode::NONE);
    }
    assert_eq!(lab.broker.leaderless(), []);
    let response = lab.request(client, 9, &produce("new", ProducerStamp::NONE));
    assert_eq!(outcome(&response), (ErrorCode::NONE, 0));
}

#[test]
fn a_replica_can_be_placed_only_in_the_described_log_dir() {
    let (mut lab, client) = Harness::with_topic();
    let own = lab
        .request(client, 4, &DescribeLogDirsRequest::default())
        .dirs
        .remove(0)
        .path;
    for (path, index, expected) in [
        (&*own, 0, ErrorCode::NONE),
        (&*own, 9, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("/other", 0, ErrorCode::LOG_DIR_NOT_FOUND),
    ] {
        let topics = vec![TopicPartitions {
            name: "t".into(),
            partitions: vec![index],
        }];
        let dirs = vec![ReplicaLogDir {
            path: path.into(),
            topics,
        }];
        let response = lab.request(client, 2, &AlterReplicaLogDirsRequest { dirs });
        assert_eq!(response.topics[0].partitions[0].error, expected);
    }
}
