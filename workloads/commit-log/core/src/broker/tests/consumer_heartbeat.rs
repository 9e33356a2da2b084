//! Tests of the fields of ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848).

use super::*;

/// A heartbeat that changes nothing.
fn heartbeat(member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: "g".into(),
        member: member.into(),
        epoch,
        ..Default::default()
    }
}

fn describe(lab: &mut Harness) -> DescribedConsumerGroup {
    lab.call(
        1,
        &ConsumerGroupDescribeRequest {
            groups: words("g"),
            ..Default::default()
        },
    )
    .groups
    .remove(0)
}

/// The epoch, the number of assigned partitions if they are sent, and the heartbeat interval.
fn summary(response: &ConsumerGroupHeartbeatResponse) -> (i32, Option<usize>, i32) {
    let count = response
        .assignment
        .0
        .as_ref()
        .map(|it| it.topics.iter().map(|topic| topic.partitions.len()).sum());
    (response.epoch, count, response.heartbeat_interval_ms)
}

#[test]
fn a_heartbeat_is_validated() {
    let (mut lab, _) = Harness::with_groups();
    #[rustfmt::skip]
    let cases: &[(Edit<ConsumerGroupHeartbeatRequest>, _)] = &[
        (|it| it.group.clear(), ErrorCode::INVALID_REQUEST),
        (|it| it.epoch = -3, ErrorCode::INVALID_REQUEST),
        (|it| it.epoch = 1, ErrorCode::UNKNOWN_MEMBER_ID),
        (|it| it.topics = None, ErrorCode::INVALID_REQUEST),
        (|it| it.rebalance_timeout_ms = -1, ErrorCode::INVALID_REQUEST),
        (|it| it.rebalance_timeout_ms = 0, ErrorCode::NONE),
        (|it| it.epoch = 9, ErrorCode::FENCED_MEMBER_EPOCH),
        (|it| it.member = "a".repeat(4096), ErrorCode::NONE),
        (|it| it.member = "a".repeat(4097), ErrorCode::INVALID_REQUEST),
        (|it| it.assignor = Some("sticky".into()), ErrorCode::UNSUPPORTED_ASSIGNOR),
        (|it| it.regex = Some("(".into()), ErrorCode::INVALID_REGULAR_EXPRESSION),
    ];
    for (row, (edit, expected)) in cases.iter().enumerate() {
        assert_eq!(
            lab.error(&edited(consumer_join("a"), edit)),
            *expected,
            "row {row}"
        );
    }
    assert_ne!(lab.call(0, &consumer_join("")).member.unwrap(), "");
}

#[test]
fn a_partition_moves_once_its_owner_has_released_it() {
    let (mut lab, _) = Harness::with_groups();
    let first = lab.succeed(&consumer_join("a"));
    assert_eq!(summary(&first), (1, Some(2), 3000));
    assert_eq!(summary(&lab.succeed(&heartbeat("a", 1))), (1, None, 3000));
    assert_eq!(
        summary(&lab.succeed(&consumer_join("b"))),
        (2, Some(0), 500)
    );
    let revoked = lab.succeed(&heartbeat("a", 1));
    assert_eq!(summary(&revoked), (1, Some(1), 3000));
    let [all, kept] = [first, revoked].map(|it| ConsumerGroupHeartbeatRequest {
        owned: it.assignment.0.map(|it| it.topics),
        ..heartbeat("a", 1)
    });
    lab.advance(999);
    assert_eq!(summary(&lab.succeed(&all)), (1, None, 3000));
    for _retry in 0..2 {
        assert_eq!(summary(&lab.succeed(&kept)), (2, Some(1), 3000));
    }
    assert_eq!(lab.error(&all), ErrorCode::FENCED_MEMBER_EPOCH);
    assert_eq!(describe(&mut lab).state, "Reconciling");
    assert_eq!(
        summary(&lab.succeed(&heartbeat("b", 2))),
        (2, Some(1), 3000)
    );
    lab.advance(1);
    assert_eq!(describe(&mut lab).state, "Stable");

    lab.succeed(&heartbeat("b", -1));
    assert_eq!(describe(&mut lab).state, "Assigning");
    assert_eq!(
        summary(&lab.succeed(&heartbeat("a", 2))),
        (3, Some(2), 3000)
    );
    // An older epoch may commit unless a partition was revoked since.
    let stale = ErrorCode::STALE_MEMBER_EPOCH;
    assert_eq!(
        [1, 2, 3, 4].map(|epoch| lab.error(&offset_commit("a", epoch))),
        [stale, ErrorCode::NONE, ErrorCode::NONE, stale]
    );
}

#[test]
fn the_assignment_follows_subscriptions_and_new_topics() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&edited(consumer_join("a"), |it| {
        it.regex = Some("u.".into())
    }));
    for (topic, expected) in [("xu1", (1, None, 3000)), ("u1", (2, Some(4), 3000))] {
        lab.succeed(&metadata_of(topic));
        assert_eq!(summary(&lab.succeed(&heartbeat("a", 1))), expected);
    }
    let subscribed = ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC;
    assert_eq!(
        ["t", "u1", "xu1"].map(|it| lab.error(&offset_delete(it))),
        [subscribed, subscribed, ErrorCode::NONE]
    );
    lab.succeed(&create_partitions("t", 3));
    assert_eq!(
        summary(&lab.succeed(&heartbeat("a", 2))),
        (3, Some(5), 3000)
    );
    let without_pattern = edited(heartbeat("a", 3), |it| it.regex = Some(String::new()));
    assert_eq!(summary(&lab.succeed(&without_pattern)), (3, Some(3), 3000));
}

#[test]
fn the_range_assignor_gives_contiguous_partitions_in_instance_order() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&create_partitions("t", 5));
    for (member, instance) in [("a", "2"), ("b", "1")] {
        lab.succeed(&edited(consumer_join(member), |it| {
            it.instance = Some(instance.into())
        }));
    }
    assert_eq!(describe(&mut lab).assignor, "uniform");
    lab.succeed(&edited(heartbeat("b", 2), |it| {
        it.assignor = Some("range".into())
    }));
    let targets = describe(&mut lab)
        .members
        .into_iter()
        .map(|mut it| it.target.topics.remove(0).partitions);
    assert_eq!(Vec::from_iter(targets), [vec![3, 4], vec![0, 1, 2]]);
    let classic = lab
        .succeed(&DescribeGroupsRequest {
            groups: words("g"),
            ..Default::default()
        })
        .groups
        .remove(0);
    assert_eq!(
        (&*classic.protocol, &*classic.members[0].client),
        ("range", "me")
    );
}

#[test]
fn a_member_holds_its_group_for_45_seconds_after_a_heartbeat() {
    let (mut lab, _) = Harness::with_groups();
    lab.succeed(&consumer_join("a"));
    lab.advance(1000);
    lab.succeed(&heartbeat("a", 1));
    lab.advance(44_999);
    assert_eq!(
        lab.error(&join_group("", "p")),
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL
    );
    assert_eq!(
        lab.error(&DeleteGroupsRequest { groups: words("g") }),
        ErrorCode::NON_EMPTY_GROUP
    );
    lab.advance(1);
    assert_eq!(describe(&mut lab).error, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(lab.restart().broker.groups().is_empty());
}
