//! Tests of the reasons and messages in a RaftCluster's status conditions.

use quorate_wire::{
    BAD_CERTIFICATES, CertificateProblem, DISK_FULL, DISK_SLOW, DISK_STALLED, EXPIRED_CERTIFICATES,
};
use serde_json::{Value, json};

use super::scenario::Scenario;
use crate::{IGNORE_BLOCKERS, Refusal, Template};

#[test]
fn ready_requires_the_specified_state() {
    let mut situation = Scenario::formed(3);
    assert_eq!(
        situation.condition("Ready"),
        ("True".into(), "AsSpecified".into())
    );
    situation.lag(2);
    assert_eq!(
        situation.condition("Ready"),
        ("False".into(), "MemberUnavailable".into())
    );
    assert_eq!(
        situation.condition("Degraded"),
        ("True".into(), "MemberUnavailable".into())
    );
    let mut unprobed = Scenario::formed(3);
    unprobed.unready(2);
    assert_eq!(
        unprobed.condition("Ready"),
        ("False".into(), "Waiting".into()),
        "no Service leads to one of them yet"
    );
    let mut late = Scenario::formed(3);
    late.break_at_update(2);
    assert_eq!(
        late.condition("Degraded"),
        ("True".into(), "UpgradeStopped".into())
    );
    assert_eq!(
        late.condition("Ready"),
        ("False".into(), "UpgradeStopped".into()),
        "rather than that it upgrades"
    );
    let mut paused = Scenario::formed(3);
    paused.resource["spec"]["paused"] = json!(true);
    assert_eq!(paused.condition("Ready"), ("True".into(), "Paused".into()));
}

#[test]
fn a_new_degradation_emits_one_warning() {
    let mut stopped = Scenario::formed(3);
    stopped.break_at_update(2);
    let warns = |situation: &Scenario| {
        let events = situation.decide().events;
        let mut warnings = events.iter().filter(|event| event.warning);
        warnings.any(|event| event.reason.name() == "UpgradeStopped")
    };
    assert!(warns(&stopped));
    stopped.observed.unobserved_writes.push("the status".into());
    assert!(!warns(&stopped), "it may have been reported already");
    stopped.observed.unobserved_writes.clear();
    stopped.write_status();
    assert!(!warns(&stopped));
    let mut lagging = Scenario::formed(3);
    lagging.lag(2);
    assert_eq!(lagging.decide().events, [], "it passes by itself");
}

#[test]
fn a_stopped_upgrade_says_what_the_member_lacks() {
    for (leader, caught_up, text) in [
        (
            None,
            true,
            "demo-rcl-2: it finds no leader among its peers.",
        ),
        (
            Some("id-0"),
            true,
            "demo-rcl-2: it follows its leader, but does not become ready.",
        ),
        (Some("id-0"), false, "demo-rcl-2: it does not catch up."),
    ] {
        let mut stopped = Scenario::formed(3);
        stopped.outdate([0, 1]);
        stopped.set_partition(2);
        stopped.answer_unready(2, leader, caught_up);
        stopped.unready(2);
        let reported = stopped.message("Degraded");
        assert!(reported.contains(text), "{reported}");
    }
}

#[test]
fn an_upgrade_to_an_image_of_another_version_stops_and_says_so() {
    for (version, degraded) in [
        ("9.9.9", ("True", "UpgradeStopped")),
        ("1.0.0", ("False", "Healthy")),
    ] {
        let mut upgraded = Scenario::formed_of(3, json!({ "version": version }));
        upgraded.outdate([0, 1]);
        upgraded.set_partition(2);
        let (status, reason) = upgraded.condition("Degraded");
        assert_eq!((&*status, &*reason), degraded, "{version}");
    }
}

#[test]
fn a_group_made_of_an_image_of_another_version_says_so() {
    let made = Scenario::formed_of(3, json!({ "version": "9.9.9" }));
    for (condition, status) in [("Ready", "False"), ("Degraded", "True")] {
        let reported = made.condition(condition);
        assert_eq!(reported, (status.into(), "OtherVersion".into()));
    }
    let text = made.message("Degraded");
    assert!(
        text.contains("demo-rcl-0 reports version 1.0.0, not 9.9.9"),
        "{text}"
    );
}

#[test]
fn an_upgrade_that_a_pause_holds_back_is_no_other_version() {
    let mut held_back = Scenario::formed(3);
    held_back.resource["spec"]["version"] = json!("9.9.9");
    held_back.resource["spec"]["paused"] = json!(true);
    assert_eq!(held_back.condition("Degraded").1, "Healthy");
    assert_eq!(held_back.condition("Ready").1, "Waiting");
}

#[test]
fn a_pause_right_after_an_upgrade_keeps_the_stable_release() {
    let mut paused = Scenario::formed_of(3, json!({ "image": "member:1" }));
    assert_eq!(paused.write_status()["stable"]["image"], "member:1");
    paused.resource["spec"]["image"] = json!("member:2");
    paused.apply_set();
    for set in paused.observed.stateful_sets.values_mut() {
        set.metadata.generation = Some(2);
    }
    paused.resource["spec"]["paused"] = json!(true);
    assert_eq!(paused.decided_status()["stable"]["image"], "member:1");
}

#[test]
fn the_cause_of_a_stuck_pod_is_reported() {
    let forming = || {
        let mut forming = Scenario::nothing();
        forming.make_pods(3);
        forming.observed.members.remove("demo-rcl-1");
        forming
    };
    let degraded = |situation: &Scenario| situation.condition("Degraded").1;
    let ready = |situation: &Scenario| situation.condition("Ready").1;
    assert_eq!(degraded(&forming()), "Healthy");
    assert_eq!(ready(&forming()), "Forming");

    let mut unschedulable = forming();
    unschedulable.pod_condition(1, "PodScheduled", "Unschedulable", 994_000);
    assert_eq!(degraded(&unschedulable), "PodUnschedulable");
    let mut recent = forming();
    recent.pod_condition(1, "PodScheduled", "Unschedulable", 999_999);
    assert_eq!(degraded(&recent), "Healthy");

    let mut unbound = unschedulable;
    unbound.wait_for_volume(1, 6000, None);
    assert_eq!(
        degraded(&unbound),
        "ClaimUnbound",
        "it is the cause of the other"
    );

    let mut denied = forming();
    denied.observed.pods.remove("demo-rcl-2");
    let text = "exceeded quota: few, requested: pods=1".to_owned();
    denied.observed.denials.insert("demo-rcl".to_owned(), text);
    assert_eq!(degraded(&denied), "PodDenied");
    assert_eq!(ready(&denied), "PodDenied", "a table shows this one");
}

#[test]
fn a_group_that_lost_its_volumes_says_what_is_left_and_how_to_save_it() {
    let mut lost = Scenario::formed(3);
    lost.lose_leader();
    let text = lost.message("Degraded");
    assert!(!text.contains("stale"), "nothing is lost yet: {text}");
    lost.empty(0, "new-0");
    lost.empty(2, "new-2");
    let text = lost.message("Degraded");
    for part in [
        "the disk of demo-rcl-0, demo-rcl-2 is empty",
        "save what demo-rcl-1 still holds: GET /kv?consistency=stale",
        "how to copy it to another cluster",
    ] {
        assert!(text.contains(part), "{text}");
    }
    lost.empty(1, "new-1");
    let text = lost.message("Degraded");
    assert!(!text.contains("stale"), "nothing is left: {text}");
}

#[test]
fn a_rebuild_is_advised_when_most_claims_are_replaced_or_most_members_are_damaged() {
    let advice = "quorate rebuild raftcluster/demo --from demo-rcl-1";
    let mut replaced = Scenario::formed(3);
    let mut damaged = Scenario::formed(3);
    replaced.lose_leader();
    damaged.lose_leader();
    for ordinal in [0, 2] {
        replaced.empty(ordinal, &format!("new-{ordinal}"));
        replaced.make_claim(ordinal);
        damaged.damage(ordinal);
    }
    for text in [replaced.message("Degraded"), damaged.message("Degraded")] {
        assert!(text.contains(advice), "{text}");
    }
}

#[test]
fn a_group_with_a_lost_volume_asks_for_its_silent_member_before_anything_is_deleted() {
    let mut lost = Scenario::formed(3);
    lost.lose_leader();
    lost.empty(0, "new-0");
    lost.unready(2);
    lost.silence(2);
    let text = lost.message("Degraded");
    let (first, last_resort) = text.split_once("Only if it is gone for good").unwrap();
    assert!(
        first.contains("no response from demo-rcl-2") && !first.contains("delete"),
        "{text}"
    );
    assert!(last_resort.contains("delete the resource"), "{text}");
}

#[test]
fn every_claim_in_the_way_is_named_at_once() {
    let mut new = Scenario::nothing();
    new.make_leftover_claim(1);
    new.make_leftover_claim(2);
    let text = new.message("Degraded");
    assert!(
        text.contains("data-demo-rcl-1, data-demo-rcl-2. To adopt it"),
        "{text}"
    );
    // Pods are added one at a time, and the whole scale-out is checked.
    let mut grown = Scenario::formed(3);
    grown.resource["spec"]["members"] = json!(5);
    grown.make_leftover_claim(3);
    grown.make_leftover_claim(4);
    let text = grown.message("Degraded");
    assert!(text.contains("data-demo-rcl-3, data-demo-rcl-4"), "{text}");
}

#[test]
fn a_quorum_at_risk_names_who_is_missing() {
    let refused = |situation: &Scenario| {
        let refusals = situation.decide().refusals;
        let mut refusals = refusals.into_iter();
        let found = refusals.find(|refused| refused.refusal == Refusal::QuorumAtRisk);
        found.unwrap().message
    };
    let mut damaged = Scenario::formed(5);
    damaged.damage(1);
    damaged.lag(2);
    damaged.lag(4);
    let text = refused(&damaged);
    let missing = "not a healthy quorum; unavailable: demo-rcl-2, demo-rcl-4";
    assert!(text.contains(missing), "{text}");
    let mut outdated = Scenario::formed(3);
    outdated.outdate([0, 1, 2]);
    outdated.set_partition(3);
    outdated.lag(1);
    let text = refused(&outdated);
    assert!(
        text.contains("without demo-rcl-2") && text.contains("unavailable: demo-rcl-1"),
        "{text}"
    );
}

#[test]
fn a_secret_that_pods_wait_for_is_named() {
    let mut waiting = Scenario::nothing();
    waiting.make_pods(3);
    waiting.observed.certificate_problem = Some(CertificateProblem::fatal("there is none"));
    assert_eq!(
        waiting.condition("Degraded"),
        ("True".into(), "BadCertificates".into())
    );
}

#[test]
fn a_pod_that_cannot_start_is_reported_with_its_reason() {
    let mut formed = Scenario::formed(3);
    formed.crash_loop(1);
    assert_eq!(
        formed.condition("Degraded"),
        ("True".into(), "PodNotStarting".into())
    );
    let text = "demo-rcl-1 does not start: CrashLoopBackOff: see its log";
    assert_eq!(formed.message("Degraded"), text);

    for (ended, text) in [
        (
            json!({ "exitCode": 78, "reason": "Error", "message": "started\ntls.crt is no certificate\n" }),
            "CrashLoopBackOff after Error (exit code 78): tls.crt is no certificate",
        ),
        (
            json!({ "exitCode": 137, "reason": "OOMKilled", "message": "starting" }),
            "CrashLoopBackOff after OOMKilled (exit code 137): raise its memory limit",
        ),
        (
            json!({ "exitCode": 137, "reason": "OOMKilled", "message":
                "{\"message\":\"the member died repeatedly while applying log entry 7\"}\nlater\n" }),
            "CrashLoopBackOff after OOMKilled (exit code 137): the member died repeatedly while applying log entry 7",
        ),
    ] {
        formed.set_terminated(1, ended);
        assert_eq!(
            formed.message("Degraded"),
            format!("demo-rcl-1 does not start: {text}")
        );
    }
}

#[test]
fn a_member_that_starts_after_one_exit_is_in_no_crash_loop() {
    // Another pod's crash loop, and another cause on the same pod.
    for (reported, reason) in [(2, "CrashLoopBackOff"), (1, "FaultInjected")] {
        let mut killed = Scenario::formed(3);
        killed.crash_loop(reported);
        killed.write_status();
        let status = killed.resource["status"].to_string();
        let status = status.replace("CrashLoopBackOff", reason);
        killed = Scenario::formed(3);
        killed.resource["status"] = serde_json::from_str(&status).unwrap();
        killed.crash_loop(1);
        killed.set_terminated(1, json!({ "exitCode": 137, "reason": "Error" }));
        killed.restart(1);
        assert_eq!(killed.condition("Degraded").1, "MemberUnavailable");
    }
}

#[test]
fn a_member_that_has_left_is_not_blamed() {
    for stop in [Scenario::silence, Scenario::crash_loop] {
        let mut shrinking = Scenario::formed(5);
        shrinking.resource["spec"]["members"] = json!(3);
        shrinking.pod_condition(4, "Ready", "", 999_500);
        stop(&mut shrinking, 4);
        assert!(shrinking.message("Degraded").contains("demo-rcl-4"));
        shrinking.leave_configuration(4);
        shrinking.annotate(4, crate::LEFT, "id-4");
        assert_eq!(shrinking.condition("Degraded").1, "Healthy");
    }
}

#[test]
fn a_crash_loop_is_reported_once() {
    let ended = json!({ "exitCode": 78, "reason": "Error", "message": "no such key" });
    let text =
        "demo-rcl-1 does not start: CrashLoopBackOff after Error (exit code 78): no such key";
    let mut crashing = Scenario::formed(3);
    crashing.crash_loop(1);
    crashing.set_terminated(1, ended.clone());
    crashing.restart(1);
    assert_eq!(crashing.condition("Degraded").1, "MemberUnavailable");
    crashing.crash_loop(1);
    crashing.set_terminated(1, ended);
    crashing.write_status();
    crashing.restart(1);
    assert_eq!(crashing.message("Degraded"), text);
    assert_eq!(crashing.decide().events, []);
    crashing.observed.members = Scenario::formed(3).observed.members;
    assert_eq!(crashing.condition("Degraded").1, "Healthy");
}

#[test]
fn a_group_without_its_statefulset_serves_on_and_says_what_is_being_done() {
    let mut orphaned = Scenario::formed(3);
    orphaned.orphan();
    assert_eq!(orphaned.step(), "replicas 3 partition 3");
    assert_eq!(
        orphaned.condition("Ready"),
        ("False".into(), "Repairing".into())
    );
    assert_eq!(orphaned.condition("Degraded").1, "Healthy");
    let status = orphaned.write_status();
    assert_eq!(
        (&status["replicas"], &status["readyReplicas"]),
        (&json!(3), &json!(3))
    );
    let template = |situation: &Scenario| situation.pool().template;
    assert_eq!(template(&orphaned), Template::Target);
    orphaned.resource["status"]["stable"] = json!({ "image": "member:1" });
    assert!(
        matches!(template(&orphaned), Template::Stable(stable) if stable.image == "member:1"),
        "a pod that is evicted in the middle of an upgrade comes back at it"
    );
    orphaned.resource["spec"]["paused"] = json!(true);
    assert_eq!(orphaned.decide().stage, None, "nothing is changed");
    assert_eq!(
        orphaned.condition("Ready"),
        ("False".into(), "Paused".into())
    );
    assert!(
        orphaned
            .message("Ready")
            .contains("its StatefulSet is gone")
    );
    orphaned.silence(0);
    orphaned.unready(0);
    let text = orphaned.message("Degraded");
    assert!(text.contains("no pod comes back"), "{text}");
}

#[test]
fn what_runs_under_an_invalid_spec_is_reported() {
    let mut formed = Scenario::formed(3);
    formed.write_status();
    let seen = |situation: &Scenario| {
        let status = situation.invalid();
        let roles = status["members"].as_array().unwrap().iter();
        let roles: Vec<_> = roles.map(|member| member["role"].clone()).collect();
        (
            status["leader"].clone(),
            status["readyReplicas"].clone(),
            roles,
        )
    };
    let leads = [json!("Leader"), json!("Follower"), json!("Follower")];
    assert_eq!(seen(&formed), (json!("demo-rcl-0"), json!(3), leads.into()));
    formed.silence(0);
    formed.unready(0);
    let gone = [json!("Unreachable"), json!("Follower"), json!("Follower")];
    assert_eq!(seen(&formed), (Value::Null, json!(2), gone.into()));
}

#[test]
fn unusable_certificates_are_reported_while_the_group_serves() {
    let mut renewed = Scenario::formed(3);
    renewed.report_problem(1, BAD_CERTIFICATES);
    assert_eq!(renewed.step(), "replicas 3 partition 0");
    for (kind, status, reason) in [
        ("Ready", "True", "AsSpecified"),
        ("Degraded", "True", "BadCertificates"),
    ] {
        assert_eq!(renewed.condition(kind), (status.into(), reason.into()));
    }
}

#[test]
fn unusable_certificates_block_restarts() {
    let mut outdated = Scenario::formed(3);
    outdated.outdate([0, 1, 2]);
    outdated.set_partition(3);
    let rolls = "replicas 3 partition 2";
    assert_eq!(outdated.step(), rolls);
    outdated.observed.certificate_problem = Some(CertificateProblem::fatal("it lacks a name"));
    assert_eq!(outdated.step(), "replicas 3 partition 3");
    assert_eq!(outdated.refusals(), [Refusal::BadCertificates]);
    let text = outdated.message("Progressing");
    assert_eq!(
        text,
        "demo-rcl-2 could not start after a restart: it lacks a name"
    );
    assert_eq!(outdated.message("Degraded"), "it lacks a name");
    // A certificate that only expires soon does not block.
    outdated
        .observed
        .certificate_problem
        .as_mut()
        .unwrap()
        .is_fatal = false;
    assert_eq!(outdated.step(), rolls);
    assert_eq!(outdated.condition("Degraded").1, "BadCertificates");
    outdated
        .observed
        .certificate_problem
        .as_mut()
        .unwrap()
        .is_fatal = true;
    outdated.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
    assert_eq!(
        outdated.step(),
        rolls,
        "the annotation overrides the refusal"
    );
}

#[test]
fn a_group_whose_certificates_ran_out_is_not_ready() {
    let mut expired = Scenario::formed(3);
    expired.report_problem(1, EXPIRED_CERTIFICATES);
    for (kind, status) in [("Ready", "False"), ("Degraded", "True")] {
        let reported = expired.condition(kind);
        assert_eq!(reported, (status.into(), "BadCertificates".into()));
    }
}

#[test]
fn a_bad_disk_is_reported_without_any_action() {
    for (code, ready) in [
        (DISK_FULL, ("False", DISK_FULL)),
        (DISK_STALLED, ("False", DISK_STALLED)),
        (DISK_SLOW, ("True", "AsSpecified")),
    ] {
        let mut formed = Scenario::formed(3);
        formed.report_problem(1, code);
        assert_eq!(formed.step(), "replicas 3 partition 0");
        for (kind, (status, reason)) in [("Ready", ready), ("Degraded", ("True", code))] {
            assert_eq!(formed.condition(kind), (status.into(), reason.into()));
        }
    }
}
