//! Tests of how topics are validated, created, grown and deleted.

use super::*;
use crate::internal_topics::TRANSACTION_STATE;
use crate::{SCHEMAS_TOPIC, offsets_topic};

fn replicas(lab: &mut Harness, topic: &str) -> Vec<Vec<i32>> {
    let found = lab.succeed(&metadata_of(topic)).topics.remove(0).partitions;
    found.into_iter().map(|it| it.replicas).collect()
}

#[test]
fn validate_only_checks_a_new_topic_and_creates_nothing() {
    let mut lab = Harness::with_peers(&[&[7]]);
    #[rustfmt::skip]
    let cases: &[(Edit<NewTopic>, _)] = &[
        (|it| it.name = "a".repeat(249), ErrorCode::NONE),
        (|it| it.name = "a".repeat(250), ErrorCode::INVALID_TOPIC),
        (|it| it.name = "A.9_-".into(), ErrorCode::NONE),
        (|it| it.name.clear(), ErrorCode::INVALID_TOPIC),
        (|it| it.name = ".".into(), ErrorCode::INVALID_TOPIC),
        (|it| it.name = "..".into(), ErrorCode::INVALID_TOPIC),
        (|it| it.name = "t".into(), ErrorCode::TOPIC_ALREADY_EXISTS),
        (|it| it.name = TRANSACTION_STATE.into(), ErrorCode::INVALID_REQUEST),
        (|it| it.name = offsets_topic::NAME.into(), ErrorCode::INVALID_PARTITIONS),
        (|it| it.partitions = 2, ErrorCode::INVALID_REQUEST),
        (|it| it.replicas = 1, ErrorCode::INVALID_REQUEST),
        (|it| it.assignments[1].partition = 2, ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (|it| it.assignments[1].brokers = vec![7, 8], ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (|it| it.assignments[1].brokers = vec![1], ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (|it| (it.assignments, it.replicas) = (vec![], 0), ErrorCode::INVALID_REPLICATION_FACTOR),
        (|it| (it.assignments, it.replicas) = (vec![], 3), ErrorCode::NONE),
        (|it| (it.assignments, it.replicas) = (vec![], 4), ErrorCode::INVALID_REPLICATION_FACTOR),
        (|it| (it.assignments, it.partitions) = (vec![], 0), ErrorCode::INVALID_PARTITIONS),
        (|it| (it.assignments, it.partitions) = (vec![], 49), ErrorCode::NONE),
        (|it| (it.assignments, it.partitions) = (vec![], 50), ErrorCode::INVALID_PARTITIONS),
        (|it| it.settings = entries("max.message.bytes=4194304"), ErrorCode::NONE),
        (|it| it.settings = entries("max.message.bytes=4194305"), ErrorCode::INVALID_CONFIG),
        (|it| it.settings = entries("unknown=1"), ErrorCode::INVALID_CONFIG),
    ];
    for (edit, expected) in cases {
        let mut request = create_topic("u", &[&[7], &[8]]);
        request.validate_only = true;
        edit(&mut request.topics[0]);
        let result = lab.call(7, &request).topics.remove(0);
        assert_eq!((result.error, result.id), (*expected, 0), "{request:?}");
    }
    assert_eq!(lab.broker.size().0, 1);
}

#[test]
fn internal_topics_are_created_at_the_partition_limit() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.broker.settings.max_partitions = 0;
    for kind in [
        FindCoordinatorRequest::GROUP,
        FindCoordinatorRequest::TRANSACTION,
    ] {
        let request = FindCoordinatorRequest {
            key: "id".into(),
            kind,
            ..FindCoordinatorRequest::default()
        };
        assert_eq!(lab.call(3, &request).error, ErrorCode::NONE);
    }
    lab.succeed(&create_topic(SCHEMAS_TOPIC, &[&[7]]));
    lab.broker.take_response_errors();
    let refused = lab.call(7, &create_topic("u", &[&[7]])).topics.remove(0);
    assert_eq!(refused.error, ErrorCode::INVALID_PARTITIONS);
    assert_eq!(
        lab.broker.take_response_errors(),
        [(refused.error, 1)].into()
    );
}

#[test]
fn a_failed_auto_creation_names_the_partition_limit() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.broker.settings.max_partitions = 0;
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("new")]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let error = lab.call(9, &request).topics[0].error;
    assert_eq!(error, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let reason = lab.broker.take_partition_limit_refusal().unwrap();
    assert!(reason.contains("limits.partitionsPerBroker"), "{reason}");
    assert_eq!(lab.broker.take_partition_limit_refusal(), None);
}

#[test]
fn partitions_get_the_replicas_that_the_request_assigns() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.broker.settings.max_partitions = 2;
    lab.succeed(&edited(create_topic("u", &[&[9], &[8]]), |it| {
        it.topics[0].assignments.reverse()
    }));
    #[rustfmt::skip]
    let cases = [
        (3, vec![], true, ErrorCode::NONE),
        (2, vec![], false, ErrorCode::INVALID_PARTITIONS),
        (4, vec![vec![9]], false, ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (3, vec![vec![8, 9]], false, ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (4, vec![vec![9], vec![9]], false, ErrorCode::INVALID_PARTITIONS),
        (3, vec![vec![9]], false, ErrorCode::NONE),
    ];
    for (count, assigned, validate_only, expected) in cases {
        let mut request = create_partitions("u", count);
        request.validate_only = validate_only;
        request.topics[0].assignments = Some(
            assigned
                .into_iter()
                .map(|brokers| CreatePartitionsAssignment { brokers })
                .collect(),
        );
        assert_eq!(lab.error(&request), expected, "{request:?}");
    }
    assert_eq!(replicas(&mut lab, "u"), [[9], [8], [9]]);
    assert_eq!(
        lab.error(&create_partitions("v", 3)),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}

#[test]
fn auto_creation_gives_internal_topics_their_own_settings() {
    let mut lab = Harness::new();
    for (name, count, compacts) in [
        ("t", 2, false),
        (SCHEMAS_TOPIC, 1, true),
        (offsets_topic::NAME, 8, true),
    ] {
        assert_eq!(replicas(&mut lab, name).len(), count);
        let settings = &lab.broker.cluster_metadata().topics[name].settings;
        assert_eq!(
            settings.starts_with(&entries("cleanup.policy=compact")),
            compacts
        );
    }
    for (name, creates, expected) in [
        ("u", false, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (
            TRANSACTION_STATE,
            true,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        ("a b", true, ErrorCode::INVALID_TOPIC),
    ] {
        assert_eq!(
            lab.error(&edited(metadata_of(name), |it| it
                .allow_auto_topic_creation =
                creates)),
            expected
        );
    }
    let none = MetadataRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(
        [0, 1].map(|version| lab.call(version, &none).topics.len()),
        [3, 0]
    );
}

#[test]
fn clients_cannot_change_internal_topics() {
    let (mut lab, _) = Harness::with_topic();
    lab.init("a");
    for name in [offsets_topic::NAME, TRANSACTION_STATE] {
        assert_eq!(
            lab.error(&create_partitions(name, 9)),
            ErrorCode::INVALID_PARTITIONS
        );
        assert_eq!(
            lab.error(&delete_records(name, 0)),
            ErrorCode::POLICY_VIOLATION
        );
        assert_eq!(
            lab.error(&ProduceRequest::single(name, 0, produce::at(3), 100)),
            ErrorCode::INVALID_TOPIC
        );
    }
    for (name, id, expected) in [
        (TRANSACTION_STATE, 0, ErrorCode::POLICY_VIOLATION),
        ("t", 1, ErrorCode::INVALID_REQUEST),
        ("t", 0, ErrorCode::NONE),
    ] {
        let topics = vec![DeleteTopic {
            name: Some(name.into()),
            id,
        }];
        assert_eq!(
            lab.error(&DeleteTopicsRequest {
                topics,
                ..Default::default()
            }),
            expected
        );
    }
}

#[test]
fn a_request_and_the_metadata_have_size_limits() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.broker.settings.max_partitions = 1000;
    let long = ConfigEntry {
        name: "leader.replication.throttled.replicas".into(),
        value: Some(vec!["0:1"; 8000].join(",")),
    };
    let mut create = |prefix: usize, count: usize| {
        let mut request = create_topic("u", &[&[8]]);
        let topic = request.topics.remove(0);
        request.topics.extend((0..count).map(|at| NewTopic {
            name: format!("u{prefix}-{at}"),
            settings: vec![long.clone()],
            ..topic.clone()
        }));
        let result = lab.call(7, &request).topics.remove(0);
        (result.error, result.message.unwrap_or_default())
    };
    let (error, message) = create(0, 34);
    assert!(error == ErrorCode::POLICY_VIOLATION && message.contains("split"));
    for prefix in 0..5 {
        assert_eq!(create(prefix, 30), (ErrorCode::NONE, String::new()));
    }
    let (error, message) = create(5, 1);
    assert!(error == ErrorCode::POLICY_VIOLATION && message.contains("4 MiB"));
    assert_eq!(lab.broker.forwarded_bytes, 0);
}

#[test]
fn acls_count_towards_the_size_of_the_metadata() {
    let mut lab = Harness::with_peers(&[&[7]]);
    lab.publish(|it| {
        let bindings = (0..5000).map(|at| (format!("{at:01000}"), Default::default()));
        Arc::make_mut(&mut it.acls).by_name.extend(bindings);
    });
    let mut request = create_topic("u", &[&[8]]);
    request.topics[0].settings = vec![ConfigEntry {
        name: "leader.replication.throttled.replicas".into(),
        value: Some(vec!["0:1"; 8000].join(",")),
    }];
    let result = lab.call(7, &request).topics.remove(0);
    assert!(result.message.unwrap().contains("4 MiB"));
}
