//! Tests of the upgrade from a release that is too old for a rolling one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use super::scenario::{Scenario, now};
use crate::common::owner::IMAGE;
use crate::{Action, AnyDesired, AnyStatus, Decision, RESTART_TOGETHER};

const OLD_IMAGE: &str = "member:old";

/// Three members with [`OLD_IMAGE`] that report this version. The spec asks for another image.
fn running(version: &str) -> Scenario {
    let mut it = Scenario::formed_of(3, json!({ "image": OLD_IMAGE }));
    for pod in it.observed.pods.values_mut() {
        pod.metadata.annotations = Some([(IMAGE.to_owned(), OLD_IMAGE.to_owned())].into());
    }
    for ordinal in 0..3 {
        it.status(ordinal).version = version.into();
    }
    it.resource["status"]["stable"] = json!({ "image": OLD_IMAGE });
    it.resource["spec"]["image"] = json!("member:new");
    it
}

fn consent(it: &mut Scenario) {
    it.resource["metadata"]["annotations"] = json!({ RESTART_TOGETHER: "true" });
}

/// Decides as a host does, and stores the status.
fn reconcile(it: &mut Scenario) -> Decision<Box<dyn AnyStatus>> {
    let decision = AnyDesired::decide(&it.desired(), &it.observed, now());
    it.resource["status"] = decision.status.json();
    decision
}

fn condition<'a>(it: &'a Scenario, type_: &str) -> &'a Value {
    let conditions = it.resource["status"]["conditions"].as_array().unwrap();
    conditions.iter().find(|it| it["type"] == type_).unwrap()
}

#[track_caller]
fn expect_blocked(it: &mut Scenario, text: &str) {
    let decision = reconcile(it);
    assert_eq!((decision.stage, decision.actions), (None, Vec::new()));
    let progressing = condition(it, "Progressing");
    assert_eq!(progressing["reason"], "UnsupportedVersion");
    let message = progressing["message"].as_str().unwrap();
    assert!(message.contains(text), "{message}");
}

/// The names of the deleted objects. Nothing else may happen.
#[track_caller]
fn deletions(it: &mut Scenario) -> Vec<String> {
    let decision = reconcile(it);
    assert_eq!(decision.stage, None);
    let names = decision.actions.into_iter().map(|action| match action {
        Action::DeleteObject { name, .. } | Action::DeletePod { name, .. } => name,
        other => panic!("{other:?}"),
    });
    names.collect()
}

#[test]
fn one_old_member_stops_every_change() {
    let mut it = running("0.6.0");
    assert!(reconcile(&mut it).stage.is_some());
    it.status(1).version = "0.5.0".into();
    expect_blocked(&mut it, "demo-rcl-1 runs version 0.5.0");
    expect_blocked(&mut it, RESTART_TOGETHER);
    assert_eq!(condition(&it, "Degraded")["reason"], "UnsupportedVersion");
    assert_eq!(condition(&it, "Ready")["status"], "False");
    assert_eq!(it.resource["status"]["stable"]["image"], OLD_IMAGE);
}

#[test]
fn old_members_that_fall_silent_are_still_left_alone() {
    let mut it = running("0.5.0");
    reconcile(&mut it);
    (0..3).for_each(|ordinal| it.silence(ordinal));
    for _ in 0..2 {
        expect_blocked(&mut it, "last reported version 0.5.0");
    }
    consent(&mut it);
    assert_eq!(deletions(&mut it), ["demo-rcl"]);
}

#[test]
fn no_new_member_starts_before_the_last_old_pod_is_gone() {
    let mut it = running("0.5.0");
    consent(&mut it);
    assert_eq!(deletions(&mut it), ["demo-rcl"]);
    assert_eq!(it.resource["status"]["stable"]["image"], "member:new");

    it.orphan();
    assert_eq!(
        deletions(&mut it),
        ["demo-rcl-0", "demo-rcl-1", "demo-rcl-2"]
    );
    for pod in it.observed.pods.values_mut() {
        pod.metadata.deletion_timestamp = Some(Time(now()));
    }
    while !it.observed.pods.is_empty() {
        assert_eq!(deletions(&mut it), [""; 0]);
        it.observed.pods.pop_first();
    }

    it.observed.members.clear();
    let decision = reconcile(&mut it);
    assert_eq!(decision.actions, []);
    assert_eq!(decision.stage.unwrap().pools["member"].replicas, 3);
    assert_eq!(it.image(), "member:new");
}

#[test]
fn the_annotation_restarts_no_member_that_can_roll() {
    let mut it = running("0.6.0");
    consent(&mut it);
    let decision = reconcile(&mut it);
    assert!(decision.stage.is_some());
    assert_eq!(decision.actions, []);
}

#[test]
fn consent_is_not_enough_if_the_members_would_not_return_with_their_data() {
    let consenting = || {
        let mut it = running("0.5.0");
        consent(&mut it);
        it
    };
    let mut pinned = consenting();
    pinned.resource["spec"]["image"] = json!(OLD_IMAGE);
    expect_blocked(&mut pinned, "remove spec.image");

    let mut shrinking = consenting();
    shrinking.resource["spec"]["members"] = json!(1);
    expect_blocked(&mut shrinking, "keep all 3 members");

    let mut wiped = consenting();
    let claim = wiped.observed.claims.values_mut().next().unwrap();
    claim.metadata.deletion_timestamp = Some(Time(now()));
    expect_blocked(&mut wiped, "data-demo-rcl-0 is being deleted");

    let mut paused = consenting();
    paused.resource["spec"]["paused"] = json!(true);
    assert_eq!(deletions(&mut paused), [""; 0]);
}

#[test]
fn a_group_below_the_level_of_the_previous_release_is_too_old_for_another_image() {
    let mut it = running("0.6.0");
    for ordinal in 0..3 {
        it.status(ordinal).feature_level = 2;
        it.status(ordinal).groups[0].level = 1;
    }
    expect_blocked(&mut it, "feature level 1");

    it.resource["spec"]["image"] = json!(OLD_IMAGE);
    assert!(reconcile(&mut it).stage.is_some());

    // The followers have yet to apply the new level.
    it.resource["spec"]["image"] = json!("member:new");
    it.status(0).groups[0].level = 2;
    assert!(reconcile(&mut it).stage.is_some());
}
