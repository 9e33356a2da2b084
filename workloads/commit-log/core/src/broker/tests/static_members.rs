//! Tests of static members of the classic protocol that restart during a rebalance.

use super::*;

/// Sends the JoinGroup of a new process.
fn start(lab: &mut Harness, instance: &str) -> ClientId {
    let request = JoinGroupRequest {
        group: "g".into(),
        instance: Some(instance.into()),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 1000,
        protocols: vec![JoinProtocol::default()],
        ..JoinGroupRequest::default()
    };
    let client = lab.broker.connect();
    lab.send(client, 9, &request);
    client
}

fn joined(lab: &mut Harness, client: ClientId) -> JoinGroupResponse {
    lab.advance(1000);
    lab.flush();
    lab.next_response::<JoinGroupRequest>(client, 9).unwrap()
}

fn sync(lab: &mut Harness, instance: Option<&str>, member: &str, generation: i32) -> ErrorCode {
    let request = SyncGroupRequest {
        group: "g".into(),
        generation,
        member: member.into(),
        instance: instance.map(Into::into),
        ..SyncGroupRequest::default()
    };
    let client = lab.broker.connect();
    lab.request(client, 4, &request).error
}

/// A group of `a` and `b` that waits for the assignment of generation 1, and the JoinGroup response of `a`.
fn completing() -> (Harness, JoinGroupResponse) {
    let (mut lab, _) = Harness::with_groups();
    let [a, _] = ["a", "b"].map(|instance| start(&mut lab, instance));
    let response = joined(&mut lab, a);
    (lab, response)
}

/// A stable group from which `b` has just been removed.
fn preparing() -> (Harness, JoinGroupResponse) {
    let (mut lab, a) = completing();
    assert_eq!(sync(&mut lab, None, &a.leader, 1), ErrorCode::NONE);
    let members = vec![LeavingMember {
        instance: Some("b".into()),
        ..LeavingMember::default()
    }];
    let client = lab.broker.connect();
    lab.request(
        client,
        5,
        &LeaveGroupRequest {
            group: "g".into(),
            members,
            ..LeaveGroupRequest::default()
        },
    );
    (lab, a)
}

#[test]
fn a_restart_before_the_assignment_starts_another_generation() {
    let (mut lab, _) = completing();
    let a = start(&mut lab, "a");
    assert_eq!(joined(&mut lab, a).generation, 2);
}

#[test]
fn a_rebalance_waits_for_the_first_member_to_rejoin() {
    let (mut lab, _) = preparing();
    lab.advance(2000);
    let a = start(&mut lab, "a");
    let a = joined(&mut lab, a);
    assert_eq!(
        (a.generation, a.members.len(), a.skip_assignment),
        (2, 1, false)
    );
}

#[test]
fn a_stored_member_id_fences_another_only_once_it_is_in_use() {
    let (mut lab, old) = preparing();
    let a = start(&mut lab, "a");
    let new = joined(&mut lab, a);
    let mut lab = lab.restart();
    lab.flush();
    let errors = [&new, &old, &new].map(|it| sync(&mut lab, Some("a"), &it.member, it.generation));
    assert_eq!(
        errors,
        [
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::NONE,
            ErrorCode::FENCED_INSTANCE_ID
        ]
    );
}
