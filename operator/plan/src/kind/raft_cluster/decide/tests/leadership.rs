//! Tests of the events about elections and lost quorums.

use super::scenario::Scenario;
use crate::Leadership;

fn ready(members: i32) -> Scenario {
    let mut scenario = Scenario::formed(members);
    scenario.write_status();
    scenario
}

/// Whether the event between two observations is a warning, and its text.
fn event(before: &Scenario, after: &Scenario) -> Option<(bool, String)> {
    let previous = before.decide().leadership.unwrap();
    let event = after.decide().leadership?.event_after(&previous)?;
    let text = format!("{}: {}", event.reason, event.message);
    Some((event.warning, text))
}

#[test]
fn a_new_leader_is_reported_once() {
    let mut elected = ready(3);
    elected.lead(1);
    let term = elected.status(1).groups[0].term;
    let text = format!("LeaderElected: demo-rcl-1 is the leader in term {term}");
    assert_eq!(event(&ready(3), &elected), Some((false, text)));
    assert_eq!(event(&elected, &elected), None);
}

#[test]
fn a_lost_quorum_and_its_return_are_reported_whatever_stopped_the_members() {
    for stop in [Scenario::crash_loop, Scenario::silence] {
        let mut lost = ready(3);
        stop(&mut lost, 1);
        stop(&mut lost, 2);
        lost.lose_leader();
        lost.serve(0, false);
        lost.write_status();
        // A missed poll counts once it has lasted.
        for condition in lost.resource["status"]["conditions"]
            .as_array_mut()
            .unwrap()
        {
            condition["lastTransitionTime"] = "1970-01-01T00:00:00Z".into();
        }
        let (is_warning, text) = event(&ready(3), &lost).unwrap();
        let start = "QuorumLost: the group has no leader with a quorum";
        assert!(is_warning && text.starts_with(start), "{text}");
        assert_eq!(event(&lost, &lost), None);
        let (is_warning, text) = event(&lost, &ready(3)).unwrap();
        assert!(!is_warning && text.ends_with("a quorum again"), "{text}");
    }
}

#[test]
fn members_that_respond_but_cannot_reach_each_other_have_lost_the_quorum() {
    let mut split = ready(3);
    split.lose_leader();
    (0..3).for_each(|ordinal| split.serve(ordinal, false));
    let leadership = split.decide().leadership;
    assert!(matches!(leadership, Some(Leadership::QuorumLost(_))));
}

#[test]
fn an_election_missed_polls_and_a_sole_members_restart_lose_no_quorum() {
    let mut electing = ready(3);
    electing.crash_loop(0);
    electing.lose_leader();
    let mut unseen = ready(3);
    (0..3).for_each(|ordinal| unseen.silence(ordinal));
    let mut sole = ready(1);
    sole.start(0, 5);
    sole.unready(0);
    sole.silence(0);
    for scenario in [electing, unseen, sole] {
        assert_eq!(scenario.decide().leadership, None);
    }
}

#[test]
fn the_wait_for_a_restarted_member_quotes_an_error_only_once_it_is_late() {
    let mut upgrade = ready(3);
    upgrade.outdate([0, 1]);
    upgrade.set_partition(2);
    upgrade.unready(2);
    upgrade.silence(2);
    for (age, expected) in [
        (5, "waiting for demo-rcl-2 to restart"),
        (
            60,
            "demo-rcl-2 has not recovered from its restart: connection refused",
        ),
    ] {
        upgrade.start(2, age);
        assert_eq!(upgrade.decide().refusals[0].message, expected);
    }
}
