//! Tests of which broker serves a group, and of how it lists groups and offsets.

use super::*;
use crate::offsets_topic;

#[test]
fn only_a_loaded_coordinator_serves_a_group() {
    let loading = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    for (leader, expected, of_list) in [
        (7, loading, loading),
        (8, ErrorCode::NOT_COORDINATOR, ErrorCode::NONE),
    ] {
        let (mut lab, _) = Harness::with_groups();
        lab.succeed(&offset_commit("", -1));
        lab.succeed(&consumer_join("a"));
        lab.elect(offsets_topic::NAME, leader);
        let found = [
            lab.error(&join_group("", "p")),
            lab.error(&sync_group("a", 1)),
            lab.error(&consumer_join("a")),
            lab.error(&offset_commit("", -1)),
            lab.error(&offset_fetch(None)),
            lab.error(&offset_delete("t")),
            lab.error(&DeleteGroupsRequest { groups: words("g") }),
            lab.error(&DescribeGroupsRequest {
                groups: words("g"),
                ..Default::default()
            }),
            lab.error(&ConsumerGroupDescribeRequest {
                groups: words("g"),
                ..Default::default()
            }),
            lab.broker.group_overview("g").err().unwrap(),
        ];
        assert_eq!(found, [expected; 10]);
        let listed = lab.call(5, &ListGroupsRequest::default());
        assert_eq!((listed.error, listed.groups), (of_list, vec![]));
    }
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&edited(offset_commit("", -1), |it| it.group = "e".into()));
    let epoch = lab.succeed(&consumer_join("a")).epoch;
    for (states, types, expected) in [
        ("", "", "e g"),
        ("stable", "", "g"),
        ("", "Classic", "e"),
        ("Empty Stable", "consumer", "g"),
        ("Empty", "consumer", ""),
    ] {
        let listed = lab.succeed(&ListGroupsRequest {
            states: words(states),
            types: words(types),
        });
        assert_eq!(
            Vec::from_iter(listed.groups.into_iter().map(|it| it.group)),
            words(expected)
        );
        lab.succeed(&offset_commit("a", epoch));
    }
}

#[test]
fn offsets_are_validated_grouped_by_topic_and_deleted_one_by_one() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&metadata_of("u"));
    assert_eq!(
        lab.error(&offset_commit("", 0)),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    for (topic, index, bytes, expected) in [
        ("t", 0, 0, ErrorCode::NONE),
        ("t", 1, 0, ErrorCode::NONE),
        ("u", 0, 4096, ErrorCode::NONE),
        ("u", 1, 4097, ErrorCode::OFFSET_METADATA_TOO_LARGE),
    ] {
        let topic = CommitTopic {
            name: topic.into(),
            partitions: vec![CommitPartition {
                index,
                metadata: Some("m".repeat(bytes)),
                ..Default::default()
            }],
        };
        assert_eq!(
            lab.error(&edited(offset_commit("", -1), |it| it.topics = vec![topic])),
            expected
        );
    }
    for expected in [[("t", 2), ("u", 1)], [("t", 1), ("u", 1)]] {
        let topics = lab.call(7, &offset_fetch(None)).topics;
        assert_eq!(
            Vec::from_iter(topics.iter().map(|it| (&*it.name, it.partitions.len()))),
            expected
        );
        lab.succeed(&offset_delete("t"));
    }
}

#[test]
fn a_deletion_that_cannot_be_stored_keeps_the_offsets() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&offset_commit("", -1));
    lab.disk.set_available(0);
    lab.advance(1);
    let found = [
        lab.error(&offset_delete("t")),
        lab.error(&DeleteGroupsRequest { groups: words("g") }),
    ];
    assert_eq!(found, [ErrorCode::COORDINATOR_NOT_AVAILABLE; 2]);
    assert_eq!(lab.broker.committed_offsets().count(), 1);
}

#[test]
fn offset_fetch_v1_reports_a_coordinator_error_for_each_partition() {
    let (mut lab, _) = Harness::with_topic();
    let request = offset_fetch(Some(partitions("t", &[0, 1])));
    assert_eq!(
        errors(&lab.call(1, &request)),
        [ErrorCode::NOT_COORDINATOR; 2]
    );
    let newer = lab.call(2, &request);
    assert_eq!(
        (newer.error, newer.topics),
        (ErrorCode::NOT_COORDINATOR, vec![])
    );
}

#[test]
fn leave_group_reports_a_coordinator_error_for_the_whole_request() {
    let (mut lab, _) = Harness::with_topic();
    assert_eq!(
        [2, 3].map(|version| lab.call(version, &leave_group("a")).error),
        [ErrorCode::NOT_COORDINATOR; 2]
    );
}

#[test]
fn a_group_id_too_long_for_the_offsets_topic_is_refused() {
    let (mut lab, _) = Harness::with_groups();
    for (bytes, expected) in [
        (32_767, ErrorCode::NONE),
        (32_768, ErrorCode::INVALID_GROUP_ID),
    ] {
        assert_eq!(
            lab.error(&edited(offset_commit("", -1), |it| it.group = "g".repeat(bytes))),
            expected
        );
    }
}

#[test]
fn a_coordinator_move_fails_uncommitted_writes() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&offset_commit("", -1));
    let commit = lab.begin(9, &offset_commit("", -1));
    let delete = lab.begin(0, &offset_delete("t"));
    let join = lab.begin(1, &consumer_join("a"));
    let unchanged = lab.begin(1, &edited(consumer_join("a"), |it| it.epoch = 1));
    lab.elect(offsets_topic::NAME, 8);
    let found = [
        error_of(&lab.next_response::<OffsetCommitRequest>(commit, 9)),
        error_of(&lab.next_response::<OffsetDeleteRequest>(delete, 0)),
        error_of(&lab.next_response::<ConsumerGroupHeartbeatRequest>(join, 1)),
        error_of(&lab.next_response::<ConsumerGroupHeartbeatRequest>(unchanged, 1)),
    ];
    assert_eq!(found, [ErrorCode::NOT_COORDINATOR; 4]);
}

#[test]
fn offsets_do_not_expire_while_a_commit_waits() {
    let (mut lab, client) = Harness::with_groups();
    lab.succeed(&offset_commit("", -1));
    lab.advance(crate::RETENTION_CHECK_INTERVAL);
    lab.send(client, 8, &offset_commit("", -1));
    lab.advance(crate::OFFSETS_RETENTION + 1);
    assert_eq!(lab.broker.committed_offsets().count(), 1);
}

#[test]
fn offsets_are_retained_from_the_time_the_group_was_last_in_use() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&offset_commit("", -1));
    lab.advance(crate::OFFSETS_RETENTION);
    lab.succeed(&consumer_join("a"));
    // The member's session expires in the first step.
    for (time, kept) in [
        (45_000, 1),
        (crate::OFFSETS_RETENTION, 1),
        (29_999, 1),
        (1, 0),
    ] {
        lab.advance(time);
        assert_eq!(lab.broker.committed_offsets().count(), kept);
    }
}

#[test]
fn a_sync_must_name_the_protocol_of_its_group() {
    let (mut lab, client) = Harness::with_groups();
    lab.send(client, 3, &join_group("", "range"));
    lab.advance(100);
    let joined = lab.next_response::<JoinGroupRequest>(client, 3).unwrap();
    for (protocol_type, protocol, expected) in [
        ("other", "range", ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        ("connect", "sticky", ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        ("connect", "range", ErrorCode::NONE),
    ] {
        let request = SyncGroupRequest {
            protocol_type: Some(protocol_type.into()),
            protocol: Some(protocol.into()),
            ..sync_group(&joined.member, joined.generation)
        };
        assert_eq!(lab.error(&request), expected);
    }
}
