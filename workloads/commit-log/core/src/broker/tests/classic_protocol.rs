//! Tests of the classic group protocol's validation, timeouts and delayed responses.

use super::*;

/// A group in generation 1 that awaits its assignment. The members' ids start with the leader's.
fn completing<const N: usize>(protocols: [&str; N]) -> (Harness, [String; N]) {
    let (mut lab, _) = Harness::with_groups();
    let clients = protocols.map(|it| lab.begin(3, &join_group("", it)));
    lab.advance(99);
    assert_eq!(describe(&mut lab).state, "PreparingRebalance");
    lab.advance(1);
    let mut joined = clients.map(|it| lab.next_response::<JoinGroupRequest>(it, 3).unwrap());
    joined.sort_by_key(|it| it.member != it.leader);
    (lab, joined.map(|it| it.member))
}

fn describe(lab: &mut Harness) -> DescribedGroup {
    lab.succeed(&DescribeGroupsRequest {
        groups: words("g"),
        ..Default::default()
    })
    .groups
    .remove(0)
}

fn delayed<R: Request<Response: std::fmt::Debug>>(
    lab: &mut Harness,
    client: ClientId,
) -> Option<ErrorCode> {
    lab.next_response::<R>(client, 3).as_ref().map(error_of)
}

#[test]
fn a_join_is_validated_against_the_group() {
    let (mut lab, _) = completing(["p q", "p"]);
    #[rustfmt::skip]
    let cases: &[(Edit<JoinGroupRequest>, _)] = &[
        (|it| it.group.clear(), ErrorCode::INVALID_GROUP_ID),
        (|it| it.session_timeout_ms = 0, ErrorCode::INVALID_SESSION_TIMEOUT),
        (|it| it.session_timeout_ms = 1_800_000, ErrorCode::MEMBER_ID_REQUIRED),
        (|it| it.session_timeout_ms = 1_800_001, ErrorCode::INVALID_SESSION_TIMEOUT),
        (|it| it.member = "other".into(), ErrorCode::UNKNOWN_MEMBER_ID),
        (|it| it.protocol_type = "other".into(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (|it| it.protocols[0].name = "q".into(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (|it| (it.group, it.protocols) = ("new".into(), vec![]), ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
    ];
    for (row, (edit, expected)) in cases.iter().enumerate() {
        assert_eq!(
            lab.call(4, &edited(join_group("", "p"), edit)).error,
            *expected,
            "row {row}"
        );
    }
    assert_eq!(
        lab.error(&consumer_join("a")),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
}

#[test]
fn the_common_protocol_with_most_votes_is_described_once_the_group_is_stable() {
    for (protocols, expected) in [(["p q", "p q", "q p"], "p"), (["p q", "p q", "q"], "q")] {
        let (mut lab, [leader, ..]) = completing(protocols);
        for expected in ["", expected] {
            let group = describe(&mut lab);
            assert_eq!((&*group.kind, &*group.protocol), ("connect", expected));
            assert_eq!(group.members[0].metadata, expected);
            lab.succeed(&sync_group(&leader, 1));
        }
    }
}

#[test]
fn a_rejoin_rebalances_only_for_new_protocols_or_the_leader_of_a_stable_group() {
    for (is_stable, member, protocols, expected) in [
        (false, 0, "p", "CompletingRebalance"),
        (false, 1, "p q", "PreparingRebalance"),
        (true, 1, "p", "Stable"),
        (true, 1, "p q", "PreparingRebalance"),
        (true, 0, "p", "PreparingRebalance"),
    ] {
        let (mut lab, members) = completing(["p"; 2]);
        if is_stable {
            lab.succeed(&sync_group(&members[0], 1));
        }
        lab.begin(3, &join_group(&members[member], protocols));
        assert_eq!(describe(&mut lab).state, expected);
    }
}

#[test]
fn a_rebalance_fails_syncs_and_drops_members_that_do_not_rejoin_in_time() {
    let (mut lab, [a, b]) = completing(["p"; 2]);
    let sync = lab.begin(3, &sync_group(&b, 1));
    let [first, second] = [(); 2].map(|()| lab.begin(3, &join_group(&a, "p q")));
    let found = [
        delayed::<SyncGroupRequest>(&mut lab, sync),
        delayed::<JoinGroupRequest>(&mut lab, first),
        Some(lab.error(&sync_group(&b, 1))),
    ];
    assert_eq!(found, [Some(ErrorCode::REBALANCE_IN_PROGRESS); 3]);
    lab.succeed(&offset_commit(&b, 1));
    for (time, expected) in [(999, None), (1, Some(ErrorCode::NONE))] {
        lab.advance(time);
        assert_eq!(delayed::<JoinGroupRequest>(&mut lab, second), expected);
    }
    for (member, generation, expected) in [
        (&*a, 2, ErrorCode::REBALANCE_IN_PROGRESS),
        (&*a, 1, ErrorCode::ILLEGAL_GENERATION),
        (&*b, 2, ErrorCode::UNKNOWN_MEMBER_ID),
        ("", -1, ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        assert_eq!(lab.error(&offset_commit(member, generation)), expected);
    }
}

#[test]
fn a_rebalance_waits_for_a_pending_member_until_it_leaves_or_expires() {
    for leaves in [true, false] {
        let (mut lab, [a]) = completing(["p"]);
        let pending = lab
            .call(
                4,
                &edited(join_group("", "p"), |it| it.session_timeout_ms = 500),
            )
            .member;
        let client = lab.begin(3, &join_group(&a, "q"));
        lab.advance(499);
        assert_eq!(delayed::<JoinGroupRequest>(&mut lab, client), None);
        match leaves {
            true => assert_eq!(lab.call(2, &leave_group(&pending)).error, ErrorCode::NONE),
            false => lab.advance(1),
        }
        assert_eq!(
            delayed::<JoinGroupRequest>(&mut lab, client),
            Some(ErrorCode::NONE)
        );
        assert_eq!(
            lab.call(2, &leave_group(&pending)).error,
            ErrorCode::UNKNOWN_MEMBER_ID
        );
        let batched = lab.call(3, &leave_group(&pending));
        assert_eq!(
            (batched.error, errors(&batched)),
            (ErrorCode::NONE, vec![ErrorCode::UNKNOWN_MEMBER_ID])
        );
    }
}

#[test]
fn another_member_id_cannot_use_a_static_members_instance_id() {
    let (mut lab, _) = Harness::with_groups();
    let join = |member: &str| edited(join_group(member, "p"), |it| it.instance = Some("i".into()));
    let leave = |member: &str| {
        edited(leave_group(member), |it| {
            it.members[0].instance = Some("i".into())
        })
    };
    lab.begin(5, &join(""));
    lab.advance(100);
    assert_eq!(
        [lab.error(&join("other")), lab.error(&leave("other"))],
        [ErrorCode::FENCED_INSTANCE_ID; 2]
    );
    let own = describe(&mut lab).members.remove(0).member;
    lab.succeed(&join(&own));
    lab.succeed(&leave(&own));
    assert_eq!(describe(&mut lab).state, "Empty");
}

#[test]
fn a_coordinator_move_fails_delayed_syncs() {
    for member in 0..2 {
        let (mut lab, members) = completing(["p"; 2]);
        let client = lab.begin(3, &sync_group(&members[member], 1));
        lab.elect(crate::offsets_topic::NAME, 8);
        assert_eq!(
            delayed::<SyncGroupRequest>(&mut lab, client),
            Some(ErrorCode::NOT_COORDINATOR)
        );
    }
}

#[test]
fn a_member_that_leaves_gets_its_delayed_responses() {
    let (mut lab, [_, b, c]) = completing(["p"; 3]);
    let sync = lab.begin(3, &sync_group(&b, 1));
    lab.succeed(&leave_group(&b));
    let join = lab.begin(3, &join_group(&c, "p"));
    lab.succeed(&leave_group(&c));
    let found = [
        delayed::<SyncGroupRequest>(&mut lab, sync),
        delayed::<JoinGroupRequest>(&mut lab, join),
    ];
    assert_eq!(found, [Some(ErrorCode::UNKNOWN_MEMBER_ID); 2]);
}

#[test]
fn a_second_sync_completes_the_first() {
    let (mut lab, [a, b]) = completing(["p"; 2]);
    let clients = [&b, &b, &a].map(|member| lab.begin(3, &sync_group(member, 1)));
    lab.flush();
    let found = clients.map(|it| delayed::<SyncGroupRequest>(&mut lab, it));
    assert_eq!(
        found,
        [
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::NONE,
            ErrorCode::NONE
        ]
        .map(Some)
    );
}
