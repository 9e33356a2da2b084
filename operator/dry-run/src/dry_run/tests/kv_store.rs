//! The operator's decisions for a KvStore whose members report work in progress.

use super::*;

fn kind() -> &'static dyn AnyKind {
    all().find(|kind| kind.names().kind == "KvStore").unwrap()
}

/// Sets the kind-specific status of every member.
fn report(state: &mut InitialState, own: &Value) {
    for member in state.observed.members.values_mut() {
        member.status.as_mut().unwrap().kind_status = Some(own.clone());
    }
}

/// The pod count and the message of `Ready` after one decision for a store that should have three
/// members.
fn decide(members: i32, own: &Value) -> (i32, String) {
    let (status, mut state) = running(kind(), &[members]);
    let mut next = resource(kind(), &[3], 2);
    next["status"] = status;
    report(&mut state, own);
    let now = state.observed.members.values().next().unwrap().at;
    let desired = kind().validate(&next, &env()).unwrap();
    let mut decision = desired.decide(&state.observed, now);
    let mut conditions = decision.status.common().conditions.iter();
    let ready = conditions.find(|it| it.type_ == "Ready").unwrap();
    (
        decision.stage.unwrap().pools["member"].replicas,
        ready.message.clone(),
    )
}

#[test]
fn a_pod_leaves_only_after_the_current_request_has_drained_it() {
    for (generation, needed, step) in [
        (1, 3, "reassigning all ranges"),
        (2, 4, "to be drained"),
        (2, 3, "removing a-kvs-3"),
    ] {
        let placement = json!({ "generation": generation, "needed": needed, "ranges": 9 });
        let (pods, message) = decide(4, &json!({ "placement": placement }));
        assert!(
            pods == 4 && message.contains(step),
            "{placement}: {message}"
        );
    }
}

#[test]
fn a_member_that_a_range_needs_is_not_stopped() {
    let placement = json!({ "generation": 2, "needed": 3, "ranges": 9 });
    let own = json!({ "placement": placement, "requiredMembers": ["a-kvs-3"] });
    let (pods, message) = decide(4, &own);
    assert_eq!(pods, 4);
    assert!(message.contains("would lose its quorum"), "{message}");
}

#[test]
fn an_under_replicated_store_is_not_ready() {
    let placement =
        json!({ "generation": 2, "needed": 3, "ranges": 9, "underReplicatedRanges": 2 });
    let (_, message) = decide(3, &json!({ "placement": placement }));
    assert_eq!(message, "2 ranges are under-replicated");
}

/// With three voters, a scale-in from five members would quarantine the ranges of the fourth.
#[test]
fn the_fourth_member_keeps_its_vote() {
    let (status, _) = running(kind(), &[4]);
    assert!(
        status.to_string().contains("4 members are voters"),
        "{status}"
    );
}
