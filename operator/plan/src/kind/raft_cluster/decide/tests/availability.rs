//! Tests of the conditions while members are slow or lost.

use serde_json::json;

use super::scenario::{Scenario, now};
use crate::AnyDesired;
use crate::slo::{Availability, PodCounts, ResourceState};

fn ready() -> Scenario {
    let mut scenario = Scenario::formed(3);
    scenario.write_status();
    scenario
}

fn reasons(scenario: &Scenario) -> [String; 2] {
    ["Ready", "Degraded"].map(|type_| scenario.condition(type_).1)
}

/// Writes the status, as if that had happened long ago.
fn persist(scenario: &mut Scenario) {
    scenario.write_status();
    let conditions = scenario.resource["status"]["conditions"].as_array_mut();
    for condition in conditions.unwrap() {
        condition["lastTransitionTime"] = json!("1970-01-01T00:00:00Z");
    }
}

#[test]
fn a_missed_poll_is_reported_only_if_it_lasts_and_never_as_no_leader() {
    for silent in [&[0][..], &[2], &[1, 2], &[0, 1, 2]] {
        let mut slow = ready();
        silent.iter().for_each(|ordinal| slow.silence(*ordinal));
        slow.write_status();
        assert_eq!(reasons(&slow), ["AsSpecified", "Healthy"]);
        assert_eq!(slow.condition("Unconfirmed").1, "MemberUnavailable");
        for _ in 0..2 {
            persist(&mut slow);
            assert_eq!(reasons(&slow), ["MemberUnavailable"; 2]);
        }
        let message = slow.message("Degraded");
        assert!(message.contains(&format!("demo-rcl-{}", silent[0])));
    }
}

#[test]
fn a_response_ends_the_doubt() {
    let mut slow = ready();
    slow.silence(0);
    slow.write_status();
    slow.observed.members = ready().observed.members;
    assert_eq!(slow.decided_status(), ready().decided_status());
}

#[test]
fn a_failed_readiness_probe_confirms_at_once() {
    let mut lost = ready();
    lost.lose_leader();
    assert_eq!(reasons(&lost), ["AsSpecified", "Healthy"]);
    lost.unready(0);
    assert_eq!(reasons(&lost), ["NoLeader"; 2]);
}

#[test]
fn a_missed_poll_holds_an_upgrade_and_degrades_it_if_it_lasts() {
    let mut upgrade = ready();
    upgrade.outdate([0, 1, 2]);
    upgrade.set_partition(3);
    assert_eq!(upgrade.step(), "replicas 3 partition 2");
    upgrade.silence(1);
    assert_eq!(upgrade.step(), "replicas 3 partition 3");
    assert_eq!(reasons(&upgrade), ["Upgrading", "Healthy"]);
    persist(&mut upgrade);
    assert_eq!(reasons(&upgrade), ["MemberUnavailable"; 2]);
}

#[test]
fn an_updated_member_that_has_served_stops_an_upgrade_only_if_it_stays_unhealthy() {
    let mut upgrade = ready();
    upgrade.outdate([0, 1]);
    upgrade.set_partition(2);
    upgrade.lag(2);
    assert_eq!(reasons(&upgrade), ["Upgrading", "Healthy"]);
    assert_eq!(upgrade.condition("Unconfirmed").1, "UpgradeStopped");
    assert!(upgrade.decide().events.iter().all(|event| !event.warning));
    for _ in 0..2 {
        persist(&mut upgrade);
        assert_eq!(reasons(&upgrade), ["UpgradeStopped"; 2]);
    }
}

/// The state that the operator exports after its next reconcile, and the cause.
fn exported(scenario: &mut Scenario) -> (Availability, String) {
    scenario.reconcile_after(0);
    let wanted = scenario.desired().wanted_pods();
    let pods = PodCounts::of(&scenario.observed, wanted, now());
    let state = ResourceState::of(&scenario.resource, &scenario.resource["status"], pods);
    (state.availability, state.cause().to_owned())
}

#[test]
fn a_sole_member_is_down_in_an_upgrade_only_if_its_new_pod_fails() {
    let mut sole = Scenario::formed(1);
    assert_eq!(exported(&mut sole).0, Availability::Serving);
    sole.outdate([]);
    sole.start(0, 5);
    sole.unready(0);
    sole.silence(0);
    assert_eq!(exported(&mut sole).0, Availability::Restarting);
    sole.start(0, 120);
    sole.crash_loop(0);
    assert_eq!(exported(&mut sole).0, Availability::Down);
}

/// Replaces the pod of a member by one that was created `age` seconds ago, and does not respond yet.
fn replace(scenario: &mut Scenario, ordinal: i32, age: i64) {
    scenario.start(ordinal, age);
    scenario.unready(ordinal);
    scenario.silence(ordinal);
}

#[test]
fn the_planned_restart_of_a_sole_member_is_degraded_only_once_it_is_overdue() {
    let mut sole = Scenario::formed(1);
    sole.write_status();
    sole.outdate([]);
    replace(&mut sole, 0, 5);
    assert_eq!(reasons(&sole), ["Upgrading", "Healthy"]);
    persist(&mut sole);
    assert_eq!(reasons(&sole), ["Upgrading", "Healthy"]);
    sole.start(0, 700);
    assert_eq!(sole.condition("Degraded").0, "True");

    let mut deleted = Scenario::formed(1);
    deleted.write_status();
    replace(&mut deleted, 0, 5);
    assert_eq!(reasons(&deleted), ["NoLeader"; 2]);
}

#[test]
fn an_upgrade_does_not_explain_the_lost_quorum_of_three_members() {
    let mut upgrade = ready();
    upgrade.outdate([0, 1]);
    upgrade.set_partition(2);
    replace(&mut upgrade, 2, 5);
    replace(&mut upgrade, 1, 5);
    upgrade.serve(0, false);
    upgrade.lose_leader();
    assert_eq!(upgrade.condition("Degraded").1, "NoLeader");
}

#[test]
fn a_lost_quorum_is_an_outage_with_that_cause() {
    let mut lost = ready();
    (0..3).for_each(|ordinal| lost.serve(ordinal, false));
    lost.silence(1);
    lost.silence(2);
    lost.lose_leader();
    assert_eq!(exported(&mut lost), (Availability::Down, "NoLeader".into()));
}
