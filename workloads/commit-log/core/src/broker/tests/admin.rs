//! The admin APIs that Kafka's tools use.

use super::groups::{heartbeat, join};
use super::*;

fn commit(lab: &mut Lab, client: ClientId, group: &str, offset: Offset) {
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
    let answer = lab.ask(client, 8, &request);
    assert_eq!(answer.topics[0].partitions[0].error, ErrorCode::NONE);
}

fn committed(lab: &mut Lab, client: ClientId, group: &str) -> Vec<Offset> {
    let request = OffsetFetchRequest {
        group: group.into(),
        topics: None,
        ..OffsetFetchRequest::default()
    };
    let answer = lab.ask(client, 7, &request);
    let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.offset).collect()
}

fn groups(lab: &mut Lab, client: ClientId) -> Vec<(String, String)> {
    let answer = lab.ask(client, 5, &ListGroupsRequest::default());
    assert_eq!(answer.error, ErrorCode::NONE);
    let groups = answer.groups.into_iter();
    groups.map(|group| (group.group, group.state)).collect()
}

#[test]
fn groups_are_told_of_and_forgotten_for_good() {
    let (mut lab, client) = Lab::with_groups();
    for group in ["a", "b"] {
        commit(&mut lab, client, group, 3);
    }
    let member = lab.broker.connect_from("there".into());
    join(&mut lab, member);
    lab.wait(100);
    let joined = lab.answer::<JoinGroupRequest>(member, 7).unwrap();
    // Partition 1 of `t`.
    let part = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x01");
    let sync = SyncGroupRequest {
        group: "g".into(),
        generation: joined.generation,
        member: joined.member.clone(),
        assignments: vec![Assignment {
            member: joined.member.clone(),
            part: part.clone(),
        }],
        ..SyncGroupRequest::default()
    };
    lab.ask(member, 5, &sync);
    assert_eq!(
        groups(&mut lab, client),
        [("g", "Stable"), ("a", "Empty"), ("b", "Empty")].map(|(a, b)| (a.into(), b.into()))
    );
    let request = DescribeGroupsRequest {
        groups: vec!["g".into(), "a".into(), "nobody".into()],
        wants_rights: false,
    };
    let told = lab.ask(client, 5, &request).groups;
    let states: Vec<_> = told.iter().map(|group| group.state.as_str()).collect();
    assert_eq!(states, ["Stable", "Empty", "Dead"]);
    let only = &told[0].members[0];
    assert_eq!((only.client.as_str(), only.host.as_str()), ("me", "there"));
    assert_eq!((&only.member, &only.part), (&joined.member, &part));

    // Partition 0 is unassigned.
    let heartbeats = |lab: &mut Lab| {
        for _ in 0..120 {
            lab.wait(900);
            assert_eq!(heartbeat(lab, member, &joined), ErrorCode::NONE);
        }
        lab.broker
            .unread(lab.now)
            .1
            .map(|(_, topic, index)| (topic.to_owned(), index))
    };
    assert_eq!(lab.broker.unread(lab.now), (0, None));
    assert_eq!(heartbeats(&mut lab), Some(("t".into(), 0)));

    let delete = DeleteGroupsRequest {
        groups: ["nobody", "a", "g"].map(Into::into).into(),
    };
    let answer = lab.ask(client, 2, &delete);
    let errors: Vec<_> = answer.groups.iter().map(|group| group.error).collect();
    assert_eq!(
        errors,
        [
            ErrorCode::GROUP_ID_NOT_FOUND,
            ErrorCode::NONE,
            ErrorCode::NON_EMPTY_GROUP
        ]
    );
    lab.disk.kill();
    let mut lab = lab.again();
    let client = lab.broker.connect();
    assert_eq!(
        groups(&mut lab, client),
        [("g", "Stable"), ("b", "Empty")].map(|(a, b)| (a.into(), b.into()))
    );
    assert_eq!(committed(&mut lab, client, "b"), [3]);
}

#[test]
fn a_group_forgets_some_partitions_but_none_that_it_reads() {
    let (mut lab, client) = Lab::with_groups();
    commit(&mut lab, client, "g", 3);
    let topic = OffsetTopic {
        name: "t".into(),
        partitions: vec![0, 1],
    };
    let request = OffsetDeleteRequest {
        group: "g".into(),
        topics: vec![topic],
    };
    let member = lab.broker.connect();
    join(&mut lab, member);
    let errors = |answer: OffsetDeleteAnswer| {
        let partitions = answer.topics[0].partitions.iter();
        partitions.map(|one| one.error).collect::<Vec<_>>()
    };
    let refused = errors(lab.ask(client, 0, &request));
    assert_eq!(refused, [ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC; 2]);
    lab.wait(100);
    // The member's session expires.
    lab.wait(1000);
    assert_eq!(committed(&mut lab, client, "g"), [3]);
    assert_eq!(errors(lab.ask(client, 0, &request)), [ErrorCode::NONE; 2]);
    assert!(committed(&mut lab, client, "g").is_empty());
    let error = lab.ask(client, 0, &request).error;
    assert_eq!(error, ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn groups_begin_anew_with_a_topic_that_is_made_anew() {
    let (mut lab, client) = Lab::with_groups();
    commit(&mut lab, client, "g", 3);
    let delete = DeleteTopicsRequest {
        names: vec!["t".into()],
        ..DeleteTopicsRequest::default()
    };
    lab.ask(client, 5, &delete);
    let topics = vec![MetadataRequestTopic::named("t")];
    let request = MetadataRequest {
        topics: Some(topics),
        ..MetadataRequest::default()
    };
    lab.ask(client, 9, &request);
    assert!(committed(&mut lab, client, "g").is_empty());
    lab.flush();
    lab.disk.kill();
    let mut lab = lab.again();
    let client = lab.broker.connect();
    assert!(committed(&mut lab, client, "g").is_empty());
}

#[test]
fn a_group_is_forgotten_a_week_after_its_last_word() {
    const DAY: Millis = 24 * 3600 * 1000;
    let (mut lab, client) = Lab::with_groups();
    for group in ["a", "b"] {
        commit(&mut lab, client, group, 3);
    }
    lab.wait(RETAIN_EVERY);
    lab.wait(6 * DAY);
    commit(&mut lab, client, "b", 4);
    lab.wait(2 * DAY);
    lab.flush();
    assert_eq!(groups(&mut lab, client), [("b".into(), "Empty".into())]);
    lab.disk.kill();
    let mut lab = lab.again();
    let client = lab.broker.connect();
    assert!(committed(&mut lab, client, "a").is_empty());
    assert_eq!(committed(&mut lab, client, "b"), [4]);
}

#[test]
fn settings_change_while_all_is_served() {
    let (mut lab, client) = Lab::with_topic();
    let change = |name: &str, how, value: &str| ChangedSetting {
        name: name.into(),
        how,
        value: Some(value.into()),
    };
    let mut alter = |settings: Vec<ChangedSetting>, only_validates| {
        let resource = ChangedResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings,
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            only_validates,
        };
        let answer = lab.ask(client, 1, &request).resources.remove(0);
        let describe = DescribeConfigsRequest {
            resources: vec![AskedResource {
                kind: ResourceKind::TOPIC,
                name: "t".into(),
                settings: None,
            }],
            ..DescribeConfigsRequest::default()
        };
        let told = lab.ask(client, 4, &describe).resources.remove(0);
        let own = told
            .settings
            .iter()
            .filter(|one| one.source == Source::TOPIC);
        let own = own.map(|one| format!("{}={}", one.name, one.value.as_ref().unwrap()));
        (answer.error, own.collect::<Vec<_>>().join(" "))
    };
    let compact = || vec![change("cleanup.policy", ChangedSetting::APPEND, "compact")];
    assert_eq!(alter(compact(), true), (ErrorCode::NONE, String::new()));
    let both = "cleanup.policy=compact,delete";
    assert_eq!(alter(compact(), false), (ErrorCode::NONE, both.into()));
    let wrong = vec![change("retention.ms", ChangedSetting::SET, "long")];
    assert_eq!(
        alter(wrong, false),
        (ErrorCode::INVALID_CONFIG, both.into())
    );
    let back = vec![
        change("cleanup.policy", ChangedSetting::DELETE, ""),
        change("max.message.bytes", ChangedSetting::SET, "70"),
    ];
    let small = "max.message.bytes=70";
    assert_eq!(alter(back, false), (ErrorCode::NONE, small.into()));
    let answer = lab.ask(client, 9, &produce("more than that", Stamp::NONE));
    assert_eq!(outcome(&answer).0, ErrorCode::MESSAGE_TOO_LARGE);
}

#[test]
fn a_topic_gets_more_partitions_and_never_fewer() {
    let (mut lab, client) = Lab::with_topic();
    for (partitions, expected) in [
        (3, ErrorCode::NONE),
        (2, ErrorCode::INVALID_PARTITIONS),
        (51, ErrorCode::INVALID_PARTITIONS),
    ] {
        let topic = GrowingTopic {
            name: "t".into(),
            partitions,
            assignments: None,
        };
        let request = CreatePartitionsRequest {
            topics: vec![topic],
            ..CreatePartitionsRequest::default()
        };
        assert_eq!(lab.ask(client, 3, &request).topics[0].error, expected);
    }
    assert_eq!(lab.broker.size(), (1, 3));
}

#[test]
fn records_are_deleted_up_to_an_offset() {
    let (mut lab, client) = Lab::with_topic();
    for text in ["a", "b", "c"] {
        lab.ask(client, 9, &produce(text, Stamp::NONE));
    }
    for (offset, expected) in [
        (1, (1, ErrorCode::NONE)),
        (9, (-1, ErrorCode::OFFSET_OUT_OF_RANGE)),
        (-1, (3, ErrorCode::NONE)),
    ] {
        let topic = CutTopic {
            name: "t".into(),
            partitions: vec![CutPartition { index: 0, offset }],
        };
        let request = DeleteRecordsRequest {
            topics: vec![topic],
            timeout_ms: 100,
        };
        let answer = lab.ask(client, 2, &request);
        let became = &answer.topics[0].partitions[0];
        assert_eq!((became.start, became.error), expected);
    }
    assert_eq!(lab.fetch(client, 2).error, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(lab.fetch(client, 3).error, ErrorCode::NONE);
}

#[test]
fn a_table_names_the_records_that_it_cannot_take() {
    let (mut lab, client) = Lab::with_topic();
    let compact = ChangedSetting {
        name: "cleanup.policy".into(),
        how: ChangedSetting::SET,
        value: Some("compact".into()),
    };
    let resource = ChangedResource {
        kind: ResourceKind::TOPIC,
        name: "t".into(),
        settings: vec![compact],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        only_validates: false,
    };
    lab.ask(client, 1, &request);
    let key = Some(&b"k"[..]);
    let records = [key, None, key, None].map(|key| NewRecord {
        timestamp: 3,
        key,
        value: None,
    });
    let mut request = produce("", Stamp::NONE);
    request.topics[0].partitions[0].records = Some(batch_of(&records, Stamp::NONE).into());
    let answer = lab.ask(client, 9, &request);
    let refused = &answer.topics[0].partitions[0];
    let blamed: Vec<_> = refused.record_errors.iter().map(|one| one.index).collect();
    let expected = (ErrorCode::INVALID_RECORD, vec![1, 3]);
    assert_eq!((refused.error, blamed), expected);
}

#[test]
fn many_partitions_are_made_a_few_at_a_time_and_a_crash_in_between_harms_none() {
    let mut lab = Lab::new();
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
    assert_eq!(lab.ask(client, 5, &request).topics[0].partitions, 50);
    assert!(lab.broker.size().1 < 50);
    let answer = lab.ask(client, 9, &produce("a", Stamp::NONE));
    assert_eq!(outcome(&answer), (ErrorCode::NONE, 0));
    lab.disk.crash(&mut fastrand::Rng::with_seed(1));
    let mut lab = lab.again();
    while lab.broker.tick(lab.now) == lab.now {}
    assert_eq!((lab.broker.size().1, lab.broker.faults().count()), (50, 0));
    let client = lab.broker.connect();
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()), ["a"]);
}

#[test]
fn a_config_too_long_for_the_metadata_log_is_refused() {
    let (mut lab, client) = Lab::with_topic();
    let longest = i16::MAX as usize;
    for (length, error) in [
        (longest + 1, ErrorCode::INVALID_CONFIG),
        (longest, ErrorCode::NONE),
    ] {
        // Leading zeros make it a valid number of any length.
        let settings = vec![NewSetting {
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
        assert_eq!(lab.ask(client, 5, &create).topics[0].error, error);
        let mut alter = AlterConfigsRequest::default();
        alter.resources.push(ReplacedResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings,
        });
        assert_eq!(lab.ask(client, 2, &alter).resources[0].error, error);
    }
}

#[test]
fn a_partition_that_lost_its_only_replica_is_offline_until_an_unclean_election() {
    let agreed = MemFs::default();
    let mut lab = Lab::with(&MemFs::default(), &agreed, Lab::settings(), 0);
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
    lab.ask(client, 5, &create);
    lab.ask(client, 9, &produce("lost", Stamp::NONE));
    assert_eq!(lab.broker.leaderless(), []);

    let empty = MemFs::default();
    // The harness derives the incarnation from the bytes written to the disk.
    empty
        .create(Path::new("other"))
        .unwrap()
        .write_at(0, b"x")
        .unwrap();
    let mut lab = Lab::with(&empty, &agreed, Lab::settings(), 0);
    let client = lab.broker.connect();
    assert_eq!(lab.broker.leaderless(), [("t", 0)]);
    assert_eq!(
        lab.broker.displaced_in(),
        0,
        "an upgrade must not wait for it"
    );
    let topic = OffsetTopic {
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
            lab.ask(client, 2, &elect).topics[0].partitions[0].error,
            expected
        );
    }
    assert_eq!(lab.broker.leaderless(), []);
    let answer = lab.ask(client, 9, &produce("new", Stamp::NONE));
    assert_eq!(outcome(&answer), (ErrorCode::NONE, 0));
}
