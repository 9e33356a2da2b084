//! Tests of the broker's consumer groups, committed offsets and their memory limits.

use super::*;

/// Whether the coordinator holds the membership of any group, not only its offsets.
fn has_live_group(broker: &Broker) -> bool {
    broker
        .groups
        .known_groups()
        .iter()
        .any(|(_, group)| group.is_some())
}

/// Joins, and rejoins with the assigned member id.
pub(super) fn join(lab: &mut Harness, client: ClientId) -> JoinGroupRequest {
    // A subscription to `t`.
    let protocol = JoinProtocol {
        name: "range".into(),
        metadata: Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t"),
    };
    let request = JoinGroupRequest {
        group: "g".into(),
        session_timeout_ms: 1000,
        rebalance_timeout_ms: 3000,
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
        ..JoinGroupRequest::default()
    };
    let named = lab.request(client, 7, &request);
    assert_eq!(named.error, ErrorCode::MEMBER_ID_REQUIRED);
    let request = JoinGroupRequest {
        member: named.member,
        ..request
    };
    lab.send(client, 7, &request);
    request
}

pub(super) fn heartbeat(
    lab: &mut Harness,
    client: ClientId,
    joined: &JoinGroupResponse,
) -> ErrorCode {
    let request = HeartbeatRequest {
        group: "g".into(),
        generation: joined.generation,
        member: joined.member.clone(),
        instance: None,
    };
    lab.request(client, 4, &request).error
}

#[test]
fn a_group_rebalances_when_a_member_expires() {
    let (mut lab, _) = Harness::with_groups();
    let (a, b) = (lab.broker.connect(), lab.broker.connect());
    let first = join(&mut lab, a);
    join(&mut lab, b);
    lab.advance(100);
    let joined = [a, b].map(|client| lab.next_response::<JoinGroupRequest>(client, 7).unwrap());
    let leads = usize::from(joined[1].leader == joined[1].member);
    assert_eq!((joined[0].generation, joined[leads].members.len()), (1, 2));
    assert_eq!(joined[1 - leads].members, []);
    let clients = [a, b];
    for at in [1 - leads, leads] {
        let part = |joined: &JoinGroupResponse| Assignment {
            member: joined.member.clone(),
            assignment: joined.member.clone().into(),
        };
        let request = SyncGroupRequest {
            group: "g".into(),
            generation: 1,
            member: joined[at].member.clone(),
            assignments: joined.iter().filter(|_| at == leads).map(part).collect(),
            ..SyncGroupRequest::default()
        };
        lab.send(clients[at], 5, &request);
    }
    assert_eq!(
        lab.next_response::<SyncGroupRequest>(a, 5),
        None,
        "the generation is not stored yet"
    );
    lab.flush();
    for (client, joined) in clients.iter().zip(&joined) {
        let response = lab.next_response::<SyncGroupRequest>(*client, 5).unwrap();
        assert_eq!(response.assignment, joined.member.as_bytes());
        assert_eq!(heartbeat(&mut lab, *client, joined), ErrorCode::NONE);
    }
    // The second member's session expires, and the group rebalances.
    lab.advance(900);
    assert_eq!(heartbeat(&mut lab, a, &joined[0]), ErrorCode::NONE);
    lab.advance(100);
    assert_eq!(
        heartbeat(&mut lab, a, &joined[0]),
        ErrorCode::REBALANCE_IN_PROGRESS
    );
    assert_eq!(
        heartbeat(&mut lab, b, &joined[1]),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    let again = lab.request(a, 7, &first);
    assert_eq!((again.generation, again.members.len()), (2, 1));
    assert_eq!(
        heartbeat(&mut lab, a, &joined[0]),
        ErrorCode::ILLEGAL_GENERATION
    );
    let leaving = LeavingMember {
        member: again.member,
        ..LeavingMember::default()
    };
    let leave = LeaveGroupRequest {
        group: "g".into(),
        members: vec![leaving],
        ..LeaveGroupRequest::default()
    };
    assert_eq!(lab.request(a, 5, &leave).members[0].error, ErrorCode::NONE);
    commit(&mut lab, a, "g", 1, 0);
    let groups = vec!["g".into()];
    let deleted = lab.request(a, 2, &DeleteGroupsRequest { groups });
    assert_eq!(deleted.groups[0].error, ErrorCode::NONE);
    lab.advance(0);
    assert!(!has_live_group(&lab.broker));
}

#[test]
fn committed_offsets_survive_a_power_loss() {
    let (mut lab, client) = Harness::with_groups();
    let partition = CommitPartition {
        index: 1,
        offset: 42,
        metadata: Some("here".into()),
        ..CommitPartition::default()
    };
    let unknown = CommitPartition {
        index: 9,
        ..CommitPartition::default()
    };
    let topic = CommitTopic {
        name: "t".into(),
        partitions: vec![partition, unknown],
    };
    let request = OffsetCommitRequest {
        group: "g".into(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    lab.send(client, 8, &request);
    assert_eq!(
        lab.next_response::<OffsetCommitRequest>(client, 8),
        None,
        "the commit is not flushed yet"
    );
    lab.flush();
    let response = lab.next_response::<OffsetCommitRequest>(client, 8).unwrap();
    let errors = response.topics[0]
        .partitions
        .iter()
        .map(|partition| partition.error);
    assert_eq!(
        errors.collect::<Vec<_>>(),
        [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]
    );
    lab.disk.crash(&mut fastrand::Rng::with_seed(1));
    let mut lab = lab.restart();
    let client = lab.broker.connect();
    for version in [7, 8] {
        let group = OffsetFetchGroup {
            member: None,
            member_epoch: -1,
            group: "g".into(),
            topics: None,
        };
        let request = OffsetFetchRequest {
            group: "g".into(),
            groups: vec![group],
            ..OffsetFetchRequest::default()
        };
        let mut response = lab.request(client, version, &request);
        let topics = response
            .groups
            .pop()
            .map_or(response.topics, |group| group.topics);
        let found = &topics[0].partitions[0];
        assert_eq!((topics.len(), found.index, found.offset), (1, 1, 42));
        assert_eq!(found.metadata.as_deref(), Some("here"));
    }
}

/// Commits an offset for partition 0, with metadata of this length.
fn commit(
    lab: &mut Harness,
    client: ClientId,
    group: &str,
    offset: Offset,
    left: usize,
) -> ErrorCode {
    let partition = CommitPartition {
        offset,
        metadata: Some("m".repeat(left)),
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
    lab.request(client, 8, &request).topics[0].partitions[0].error
}

#[test]
fn the_offsets_topic_is_compacted() {
    let (mut lab, client) = Harness::with_groups();
    for offset in 0..300 {
        for group in ["a", "b", "c"] {
            commit(&mut lab, client, group, offset, 4000);
        }
    }
    while let Some((id, first)) = lab.broker.begin_clean(lab.now) {
        let mut next = Some(first);
        while let Some(mut clean) = next {
            let result = clean.run();
            next = lab.broker.end_clean(id, clean, result, lab.now);
        }
    }
    let kept = lab.disk.size(Path::new("topics")).unwrap();
    assert!(kept < 100_000, "{kept}");
    lab.disk.kill();
    let lab = lab.restart();
    let last = lab.broker.committed_offsets();
    let last: Vec<_> = last.map(|(.., offset)| offset).collect();
    assert_eq!(last, [299; 3]);
}

#[test]
fn existing_offsets_can_be_updated_at_the_memory_limit() {
    let (mut lab, client) = Harness::with_groups();
    let mut commits = (0..3000).map(|number| {
        let group = format!("{number:030000}");
        commit(&mut lab, client, &group, 1, 4000)
    });
    let refused = commits.position(|error| error == ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
    assert!(refused > Some(1900), "{refused:?}");
    let first = format!("{:030000}", 0);
    assert_eq!(commit(&mut lab, client, &first, 2, 4000), ErrorCode::NONE);
}

#[test]
fn new_members_are_rejected_at_the_memory_limit() {
    let (mut lab, _) = Harness::with_groups();
    let join_member = |lab: &mut Harness, number: usize| {
        let protocol = JoinProtocol {
            name: "range".into(),
            metadata: vec![0; 1 << 20].into(),
        };
        let request = JoinGroupRequest {
            group: number.to_string(),
            session_timeout_ms: 1000,
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        };
        let client = lab.broker.connect();
        lab.send(client, 3, &request);
        let refused = lab.next_response::<JoinGroupRequest>(client, 3);
        refused.map(|response| response.error)
    };
    let refused = (0..40).find_map(|number| Some((number, join_member(&mut lab, number)?)));
    assert_eq!(refused, Some((32, ErrorCode::GROUP_MAX_SIZE_REACHED)));
    lab.advance(100);
    lab.advance(1000);
    assert_eq!(join_member(&mut lab, 0), None);
}

#[test]
fn duplicate_group_entries_get_one_result() {
    let (mut lab, client) = Harness::with_groups();
    commit(&mut lab, client, "g", 1, 4000);
    let topic = TopicPartitions {
        name: "t".into(),
        partitions: vec![0; 5],
    };
    let group = OffsetFetchGroup {
        member: None,
        member_epoch: -1,
        group: "g".into(),
        topics: Some(vec![topic; 5]),
    };
    let request = OffsetFetchRequest {
        groups: vec![group; 5],
        ..OffsetFetchRequest::default()
    };
    let groups = lab.request(client, 8, &request).groups;
    let topics = groups.iter().flat_map(|group| &group.topics);
    assert_eq!(topics.flat_map(|topic| &topic.partitions).count(), 1);
    let request = DescribeGroupsRequest {
        groups: vec!["g".into(); 5],
        ..DescribeGroupsRequest::default()
    };
    assert_eq!(lab.request(client, 5, &request).groups.len(), 1);
}

#[test]
fn a_new_coordinator_continues_the_generation() {
    let (mut lab, client) = Harness::with_groups();
    let protocols = ["range", "roundrobin"].map(|name| JoinProtocol {
        name: name.into(),
        metadata: Bytes::from_static(b"topics"),
    });
    let join = JoinGroupRequest {
        group: "g".into(),
        session_timeout_ms: 1000,
        instance: Some("static".into()),
        protocol_type: "consumer".into(),
        protocols: protocols.into(),
        ..JoinGroupRequest::default()
    };
    lab.send(client, 9, &join);
    lab.advance(100);
    let first = lab.next_response::<JoinGroupRequest>(client, 9).unwrap();
    let sync = |joined: &JoinGroupResponse, part: &'static [u8]| SyncGroupRequest {
        group: "g".into(),
        generation: joined.generation,
        member: joined.member.clone(),
        assignments: vec![Assignment {
            member: joined.member.clone(),
            assignment: Bytes::from_static(part),
        }],
        ..SyncGroupRequest::default()
    };
    lab.request(client, 5, &sync(&first, b"assigned"));
    let restart = |lab: Harness| {
        lab.disk.crash(&mut fastrand::Rng::with_seed(1));
        let mut lab = lab.restart();
        let client = lab.broker.connect();
        (lab, client)
    };

    let (mut lab, client) = restart(lab);
    lab.advance(900);
    assert_eq!(heartbeat(&mut lab, client, &first), ErrorCode::NONE);
    // The static member restarts: it gets a new id, and its assignment without a rebalance.
    let second = lab.request(client, 9, &join);
    assert_eq!(
        (second.generation, second.skip_assignment),
        (first.generation, true)
    );
    assert_eq!(
        lab.request(client, 5, &sync(&second, b"")).assignment,
        "assigned"
    );

    let (mut lab, client) = restart(lab);
    assert_eq!(
        heartbeat(&mut lab, client, &first),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    assert_eq!(heartbeat(&mut lab, client, &second), ErrorCode::NONE);
    // Its session expires, and a tombstone removes the group.
    lab.advance(1000);
    lab.flush();
    assert!(!has_live_group(&restart(lab).0.broker));
}

#[test]
fn a_commit_in_flight_does_not_outlive_its_topic() {
    let (mut lab, client) = Harness::with_groups();
    let topics = vec![CommitTopic {
        name: "t".into(),
        partitions: vec![CommitPartition::default()],
    }];
    lab.send(
        client,
        8,
        &OffsetCommitRequest {
            group: "g".into(),
            topics,
            ..Default::default()
        },
    );
    let admin = lab.broker.connect();
    lab.request(
        admin,
        5,
        &DeleteTopicsRequest {
            names: vec!["t".into()],
            timeout_ms: 1000,
            ..Default::default()
        },
    );
    lab.flush();
    assert_eq!(lab.broker.committed_offsets().count(), 0);

    // The record has no tombstone, so only its topic id keeps it from a new topic of that name.
    lab.request(
        admin,
        9,
        &MetadataRequest {
            topics: Some(vec![MetadataRequestTopic::named("t")]),
            ..Default::default()
        },
    );
    let mut lab = lab.restart();
    lab.flush();
    assert!(lab.broker.cluster_metadata().topics.contains_key("t"));
    assert!(
        lab.broker
            .groups
            .has_loaded(crate::coordinator_partition("g"))
    );
    assert_eq!(lab.broker.committed_offsets().count(), 0);
}

#[test]
fn a_commit_in_flight_keeps_its_group_from_expiring() {
    let (mut lab, client) = Harness::with_groups();
    let request = |offset| OffsetCommitRequest {
        group: "g".into(),
        topics: vec![CommitTopic {
            name: "t".into(),
            partitions: vec![CommitPartition {
                offset,
                ..CommitPartition::default()
            }],
        }],
        ..OffsetCommitRequest::default()
    };
    lab.request(client, 8, &request(1));
    lab.advance(crate::RETENTION_CHECK_INTERVAL);
    lab.now += crate::OFFSETS_RETENTION;
    lab.send(client, 8, &request(2));
    lab.advance(1);
    lab.flush();
    let mut lab = lab.restart();
    lab.flush();
    assert_eq!(
        Vec::from_iter(lab.broker.committed_offsets()),
        [("g", "t", 0, 2)]
    );
}

#[test]
fn producers_reach_the_free_space_reserve_before_offset_commits_do() {
    let (mut lab, client) = Harness::with_groups();
    for (free_mib, produces, commits) in [
        (129, true, true),
        (128, false, true),
        (41, false, true),
        (40, false, false),
        (129, true, true),
    ] {
        lab.disk.set_available(free_mib << 20);
        lab.advance(1);
        let produced = lab
            .request(client, 9, &produce("a", ProducerStamp::NONE))
            .topics[0]
            .partitions[0]
            .error;
        assert_eq!(
            produced,
            if produces {
                ErrorCode::NONE
            } else {
                ErrorCode::KAFKA_STORAGE_ERROR
            }
        );
        assert_eq!(
            commit(&mut lab, client, "g", 1, 0) == ErrorCode::NONE,
            commits
        );
    }
}
