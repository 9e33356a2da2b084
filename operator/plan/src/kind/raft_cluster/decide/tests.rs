//! Tests of the operator's reconcile decisions for a RaftCluster: each builds an observed state and checks the next step.
#![allow(clippy::unwrap_used)]

mod adoption;
mod argo_analysis;
mod availability;
mod bootstrap;
mod budgets;
mod canary;
mod colocation;
mod conditions;
mod deleted_claims;
mod leadership;
mod old_members;
mod scenario;
mod spread;
mod volumes;
mod waits;

use serde_json::json;

use self::scenario::Scenario;
use crate::{AnyStatus, IGNORE_BLOCKERS, QUARANTINED, REMOVED, Refusal};

#[test]
fn no_pod_mounts_the_claim_of_an_earlier_resource() {
    let mut new = Scenario::nothing();
    new.make_leftover_claim(1);
    assert_eq!(new.step(), "replicas 1 partition 0");
    assert_eq!(new.refusals(), [Refusal::ForeignClaim]);
    let mut grown = Scenario::formed(3);
    grown.resource["spec"]["members"] = json!(5);
    grown.make_leftover_claim(3);
    assert_eq!(grown.step(), "replicas 3 partition 0");
    assert_eq!(grown.refusals(), [Refusal::ForeignClaim]);
}

#[test]
fn a_damaged_member_is_replaced_before_an_upgrade_goes_on() {
    let mut damaged = Scenario::formed(3);
    damaged.outdate([0, 1, 2]);
    damaged.set_partition(3);
    damaged.damage(1);
    let step = "replicas 3 partition 3, delete claim data-demo-rcl-1, delete pod demo-rcl-1";
    assert_eq!(damaged.step(), step);
    assert_eq!(damaged.refusals(), [Refusal::RepairFirst]);
}

#[test]
fn a_restart_permission_is_revoked_during_a_repair() {
    let mut damaged = Scenario::formed(5);
    damaged.outdate([0, 1, 2, 3, 4]);
    damaged.set_partition(4);
    damaged.damage(1);
    let step = "replicas 5 partition 5, delete claim data-demo-rcl-1, delete pod demo-rcl-1";
    assert_eq!(damaged.step(), step);
    // With three members, the one that may restart at any time does not count towards the quorum.
    let mut three = Scenario::formed(3);
    three.outdate([0, 1, 2]);
    three.set_partition(2);
    three.damage(1);
    assert_eq!(three.step(), "replicas 3 partition 3");
    assert_eq!(
        three.refusals(),
        [Refusal::QuorumAtRisk, Refusal::RepairFirst]
    );
}

#[test]
fn a_damaged_disk_is_kept_while_the_others_are_no_quorum() {
    let mut damaged = Scenario::formed(3);
    damaged.damage(1);
    damaged.lag(2);
    assert_eq!(damaged.step(), "replicas 3 partition 0");
    assert_eq!(damaged.refusals(), [Refusal::QuorumAtRisk]);
    damaged.status(1).can_quarantine = true;
    assert_eq!(damaged.step(), "replicas 3 partition 0");
    assert_eq!(damaged.refusals(), [Refusal::QuorumAtRisk]);
}

#[test]
fn damaged_data_is_quarantined_once_per_disk() {
    let mut damaged = Scenario::formed(3);
    damaged.damage(1);
    damaged.status(1).can_quarantine = true;
    let id = damaged.status(1).incarnation.clone();
    let expected_step = "replicas 3 partition 0, mark data-demo-rcl-1, SetAside by demo-rcl-1";
    assert_eq!(damaged.step(), expected_step);
    damaged.annotate(1, QUARANTINED, &id);
    // The request is repeated, because the first may have been lost.
    assert_eq!(
        damaged.step(),
        "replicas 3 partition 0, SetAside by demo-rcl-1"
    );
    damaged.status(1).can_quarantine = false;
    let wipe = "replicas 3 partition 0, delete claim data-demo-rcl-1, delete pod demo-rcl-1";
    assert_eq!(damaged.step(), wipe, "it could not");
    damaged.status(1).can_quarantine = true;
    damaged.annotate(1, QUARANTINED, "000000000000000f");
    assert_eq!(
        damaged.step(),
        wipe,
        "the disk has quarantined data already"
    );
}

#[test]
fn a_refused_repair_does_not_block_another() {
    let mut situation = Scenario::formed(5);
    situation.damage(1);
    situation.lag(2);
    situation.lag(3);
    situation.break_at(4);
    assert_eq!(
        situation.step(),
        "replicas 5 partition 5, delete pod demo-rcl-4"
    );
    assert_eq!(
        situation.refusals(),
        [Refusal::QuorumAtRisk, Refusal::RepairFirst]
    );
}

/// The checks for both actions use the same observation, so only one may run.
#[test]
fn a_disk_is_replaced_before_the_identity_of_another_is_removed() {
    let mut situation = Scenario::formed(5);
    situation.damage(1);
    situation.empty(2, "new");
    assert_eq!(
        situation.step(),
        "replicas 5 partition 0, delete claim data-demo-rcl-1, delete pod demo-rcl-1"
    );
}

#[test]
fn an_identity_whose_disk_is_gone_is_removed_and_one_that_is_silent_is_not() {
    let mut situation = Scenario::formed(3);
    situation.empty(2, "new");
    let step = "replicas 3 partition 0, mark data-demo-rcl-2, Remove by demo-rcl-0";
    assert_eq!(situation.step(), step);
    let mut situation = Scenario::formed(3);
    situation.silence(2);
    assert_eq!(situation.step(), "replicas 3 partition 0");
}

#[test]
fn an_externally_added_learner_is_removed_and_gets_no_pod() {
    let home = Scenario::formed(3).address("demo-rcl-9");
    for (name, address) in [
        ("elsewhere", "a:1"),
        ("demo-rcl-9", home.as_str()),
        ("demo-rcl-2", "?"),
    ] {
        let mut drifted = Scenario::formed(3);
        drifted.configure_learner("unknown-id", name, address, false);
        assert_eq!(
            drifted.step(),
            "replicas 3 partition 0, Remove by demo-rcl-0",
            "{name}"
        );
        let (status, reason) = drifted.condition("Ready");
        assert_eq!((status.as_str(), reason.as_str()), ("False", "Repairing"));
        let message = &drifted.decide().events[0].message;
        assert!(
            message.contains(name) && message.contains("unknown-id"),
            "{message}"
        );
    }
}

#[test]
fn a_learner_whose_pod_is_being_recreated_is_kept() {
    let mut situation = Scenario::formed(3);
    situation.become_learner(2, "id-2", false);
    situation.observed.pods.remove("demo-rcl-2");
    situation.observed.members.remove("demo-rcl-2");
    situation.observed.claims.remove("data-demo-rcl-2");
    assert_eq!(situation.step(), "replicas 3 partition 0");
}

#[test]
fn an_empty_member_becomes_a_learner_and_a_learner_that_holds_the_log_a_voter() {
    let mut situation = Scenario::formed(3);
    situation.leave_configuration(2);
    situation.empty(2, "new");
    assert_eq!(
        situation.step(),
        "replicas 3 partition 0, AddLearner by demo-rcl-0"
    );
    situation.become_learner(2, "new", false);
    assert_eq!(situation.refusals(), [Refusal::LearnerBehind]);
    situation.become_learner(2, "new", true);
    let step = "replicas 3 partition 0, mark data-demo-rcl-2, Promote by demo-rcl-0";
    assert_eq!(situation.step(), step);
}

#[test]
fn an_identity_that_was_removed_is_never_added_again() {
    let mut situation = Scenario::formed(3);
    situation.leave_configuration(2);
    situation.empty(2, "id-2");
    situation.annotate(2, REMOVED, "id-2");
    situation.apply_marks();
    let step = "replicas 3 partition 0, delete claim data-demo-rcl-2, delete pod demo-rcl-2";
    assert_eq!(situation.step(), step);
}

#[test]
fn a_removal_that_was_only_asked_for_leaves_the_member_counted() {
    let mut situation = Scenario::formed(3);
    situation.annotate(2, REMOVED, "id-2");
    assert_eq!(situation.step(), "replicas 3 partition 0");
    situation.set_replicas(2);
    situation.lose_leader();
    assert_eq!(situation.step(), "replicas 3 partition 0", "it comes back");
}

#[test]
fn a_removal_that_is_not_committed_is_not_confirmed() {
    let mut situation = Scenario::formed(3);
    situation.annotate(2, REMOVED, "id-2");
    situation.leave_configuration(2);
    situation.uncommit();
    assert_eq!(situation.step(), "replicas 3 partition 0");
}

#[test]
fn a_confirmed_removal_is_annotated_before_the_pod_is_deleted() {
    let mut situation = Scenario::formed(5);
    situation.resource["spec"]["members"] = json!(3);
    for ordinal in [3, 4] {
        situation.annotate(ordinal, REMOVED, &format!("id-{ordinal}"));
        situation.leave_configuration(ordinal);
    }
    let step = "replicas 5 partition 0, mark data-demo-rcl-3, mark data-demo-rcl-4";
    assert_eq!(situation.step(), step);
    situation.apply_marks();
    assert_eq!(situation.step(), "replicas 3 partition 0");
    situation.set_replicas(3);
    situation.lose_leader();
    assert_eq!(situation.step(), "replicas 3 partition 0");
}

#[test]
fn scaling_out_makes_one_pod_at_a_time() {
    let mut situation = Scenario::formed(3);
    situation.resource["spec"]["members"] = json!(5);
    assert_eq!(situation.step(), "replicas 4 partition 0");
}

#[test]
fn scaling_in_moves_leadership_then_removes_the_member_and_then_its_pod() {
    let mut situation = Scenario::formed(5);
    situation.resource["spec"]["members"] = json!(3);
    situation.lead(4);
    assert_eq!(
        situation.step(),
        "replicas 5 partition 0, TransferLeader by demo-rcl-4"
    );
    assert_eq!(situation.refusals(), [Refusal::LeaderInPlace]);
    situation.lead(0);
    let step = "replicas 5 partition 0, mark data-demo-rcl-4, Remove by demo-rcl-0";
    assert_eq!(situation.step(), step);
    situation.leave_configuration(4);
    situation.leave_configuration(3);
    assert_eq!(situation.step(), "replicas 3 partition 0");
}

#[test]
fn nothing_of_the_membership_is_touched_while_a_change_is_not_committed() {
    let mut situation = Scenario::formed(5);
    situation.resource["spec"]["members"] = json!(3);
    situation.uncommit();
    assert_eq!(situation.step(), "replicas 5 partition 0");
    assert_eq!(situation.refusals(), [Refusal::ChangeInFlight]);
}

#[test]
fn the_volume_of_a_member_that_was_scaled_in_goes_only_by_the_policy() {
    let mut situation = Scenario::formed(3);
    situation.make_claim(3);
    assert_eq!(situation.step(), "replicas 3 partition 0");
    situation.resource["spec"]["storage"] = json!({ "retention": { "whenScaled": "Delete" } });
    assert_eq!(
        situation.step(),
        "replicas 3 partition 0, delete claim data-demo-rcl-3"
    );
}

#[test]
fn a_new_revision_is_published_behind_a_fence_and_then_goes_to_one_follower_at_a_time() {
    let mut situation = Scenario::formed(3);
    situation.resource["spec"]["version"] = json!("2.0.0");
    assert_eq!(situation.step(), "replicas 3 partition 3");
    situation.resource["spec"]["version"] = json!(null);
    situation.outdate([0, 1, 2]);
    situation.set_partition(3);
    assert_eq!(situation.step(), "replicas 3 partition 2");
    // The last one is back only when the leader says that it has caught up.
    situation.outdate([0, 1]);
    situation.set_partition(2);
    situation.lag(2);
    assert_eq!(situation.step(), "replicas 3 partition 2");
    assert_eq!(situation.refusals(), [Refusal::PreviousNotReady]);
}

#[test]
fn a_leader_hands_over_to_the_lowest_ordinal_before_it_is_restarted() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1, 2]);
    situation.set_partition(3);
    situation.lead(2);
    let step = "replicas 3 partition 3, TransferLeader by demo-rcl-2";
    assert_eq!(situation.step(), step);
    assert_eq!(situation.refusals(), [Refusal::LeaderInPlace]);
}

#[test]
fn a_restart_waits_for_what_it_would_interrupt() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1, 2]);
    situation.set_partition(3);
    situation.block(2, "SendingSnapshot");
    assert_eq!(situation.step(), "replicas 3 partition 3");
    assert_eq!(situation.refusals(), [Refusal::RestartBlocked]);
}

#[test]
fn a_group_of_one_is_restarted_and_says_so() {
    let mut situation = Scenario::formed(1);
    situation.outdate([0]);
    situation.set_partition(1);
    assert_eq!(situation.step(), "replicas 1 partition 0");
    let events = situation.decide().events;
    assert!(events.iter().any(|event| {
        event
            .message
            .contains("a single-member group is unavailable")
    }));
}

#[test]
fn two_voters_become_three_before_either_is_restarted_and_the_third_runs_what_they_do() {
    let mut situation = Scenario::formed(2);
    situation.outdate([0, 1]);
    situation.set_partition(2);
    assert_eq!(situation.step(), "replicas 3 partition 3");
}

#[test]
fn a_broken_upgrade_that_was_reverted_heals_without_the_quorum_that_only_it_brings_back() {
    let mut situation = Scenario::formed(3);
    situation.break_at(2);
    situation.empty(1, "new");
    situation.set_partition(3);
    situation.lose_leader();
    assert_eq!(
        situation.step(),
        "replicas 3 partition 3, delete pod demo-rcl-2"
    );
}

#[test]
fn an_abandoned_revision_gets_a_grace_period_only_while_it_serves() {
    let replaced = "replicas 3 partition 3, delete pod demo-rcl-2";
    let waits = "replicas 3 partition 3";
    for code in ["CatchingUp", "SendingSnapshot"] {
        let mut situation = Scenario::formed(3);
        situation.strand(2);
        situation.answer_unready(2, None, false);
        situation.block(2, code);
        for (serves, age, step) in [
            (false, 1, replaced),
            (false, 70, replaced),
            (true, 1, waits),
            (true, 59, waits),
            (true, 70, replaced),
        ] {
            situation.start(2, age);
            situation.serve(2, serves);
            assert_eq!(situation.step(), step, "{code} {serves} {age}");
        }
    }
}

#[test]
fn a_rollback_gives_a_healthy_member_a_grace_period_and_keeps_the_quorum() {
    let (goes, waits) = ("replicas 3 partition 2", "replicas 3 partition 3");
    for (is_rolled_back, serves, age, step) in [
        (true, false, 1, goes),
        (true, true, 59, waits),
        (true, true, 70, goes),
        // Its revision was superseded, which is an ordinary upgrade.
        (false, false, 1, waits),
        (false, true, 70, waits),
    ] {
        let mut situation = Scenario::formed(3);
        situation.strand(2);
        if is_rolled_back {
            situation.revert();
        }
        situation.block(2, "SendingSnapshot");
        situation.start(2, age);
        situation.serve(2, serves);
        assert_eq!(situation.step(), step, "{is_rolled_back} {serves} {age}");
        situation.lag(1);
        assert_eq!(situation.step(), waits, "{is_rolled_back} {serves} {age}");
    }
}

#[test]
fn status_counts_updated_members() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1]);
    situation.set_partition(2);
    assert_eq!(situation.decided_status()["rollout"]["updated"], 1);
}

#[test]
fn the_updated_count_does_not_fall_during_a_leader_change() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1]);
    situation.set_partition(2);
    assert_eq!(situation.write_status()["rollout"]["updated"], 1);
    situation.lose_leader();
    assert_eq!(situation.decided_status()["rollout"]["updated"], 1);
    // The pod's revision is no longer the one that is rolled out.
    situation.outdate([0, 1, 2]);
    assert_eq!(situation.decided_status()["rollout"]["updated"], 0);
}

#[test]
fn the_updated_count_does_not_rise_on_a_stale_stateful_set_status() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1]);
    assert_eq!(situation.write_status()["rollout"]["updated"], 1);
    situation.outdate([0]);
    for set in situation.observed.stateful_sets.values_mut() {
        set.metadata.generation = Some(100);
    }
    assert_eq!(situation.decided_status()["rollout"]["updated"], 1);
}

#[test]
fn a_needed_member_is_not_restarted_after_the_grace_period() {
    let mut situation = Scenario::formed(3);
    situation.strand(2);
    situation.revert();
    situation.start(2, 700);
    situation.serve(2, true);
    situation.block(2, "OnlyCopy");
    assert_eq!(situation.step(), "replicas 3 partition 2");
    situation.status(2).restart_blockers[0].blocks_rollback = true;
    assert_eq!(situation.step(), "replicas 3 partition 3");
    assert_eq!(situation.refusals(), [Refusal::RestartBlocked]);
}

#[test]
fn a_restart_blocker_delays_the_removal_of_a_voter() {
    let mut situation = Scenario::formed(5);
    situation.resource["spec"]["members"] = json!(3);
    situation.block(4, "SendingSnapshot");
    for leader in [0, 4] {
        situation.lead(leader);
        assert_eq!(situation.step(), "replicas 5 partition 0", "{leader}");
        assert_eq!(situation.refusals(), [Refusal::RestartBlocked], "{leader}");
    }
    situation.lead(0);
    let leaves = "replicas 5 partition 0, mark data-demo-rcl-4, Remove by demo-rcl-0";
    let mut overriding = situation.resource.clone();
    overriding["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
    std::mem::swap(&mut overriding, &mut situation.resource);
    assert_eq!(situation.step(), leaves);
    // A learner never served, so its blockers are ignored.
    situation.resource = overriding;
    situation.become_learner(4, "id-4", false);
    situation.block(4, "CatchingUp");
    assert_eq!(situation.step(), leaves);
}

#[test]
fn an_unwanted_learner_leaves_before_an_upgrade() {
    let mut situation = Scenario::formed(5);
    situation.resource["spec"]["members"] = json!(3);
    situation.become_learner(4, "id-4", false);
    situation.outdate([0, 1, 2, 3, 4]);
    situation.set_partition(5);
    assert_eq!(
        situation.step(),
        "replicas 5 partition 5, mark data-demo-rcl-4, Remove by demo-rcl-0"
    );
}

#[test]
fn a_failing_sidecar_does_not_count_as_a_failing_member() {
    let mut situation = Scenario::formed(3);
    situation.break_before_revert(2);
    situation.empty(1, "new");
    let replaced = "replicas 3 partition 3, delete pod demo-rcl-2";
    situation.set_partition(3);
    situation.lose_leader();
    assert_eq!(situation.step(), replaced);
    situation.name_container(2, "sidecar");
    assert_eq!(situation.step(), "replicas 3 partition 3");
}

#[test]
fn an_external_scale_down_is_reverted_and_the_partition_kept() {
    let mut situation = Scenario::formed(3);
    situation.outdate([0, 1, 2]);
    situation.set_partition(3);
    situation.set_replicas(0);
    assert_eq!(situation.step(), "replicas 3 partition 3");
}

#[test]
fn a_paused_resource_and_one_that_is_deleted_are_left_alone_and_still_report() {
    let mut situation = Scenario::formed(3);
    situation.damage(1);
    situation.resource["spec"]["paused"] = json!(true);
    let decision = situation.decide();
    assert!(decision.stage.is_none() && decision.actions.is_empty());
    assert_eq!(situation.refusals(), [Refusal::Paused]);
    assert_eq!(decision.status.json()["leader"], "demo-rcl-0");
    assert!(situation.finish()["selector"].is_string());
    let mut new = Scenario::nothing();
    new.resource["spec"]["paused"] = json!(true);
    let selector = &new.finish()["selector"];
    assert!(selector.is_null(), "objects that were never made");
    situation.resource["spec"]["paused"] = json!(false);
    situation.resource["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    let decision = situation.decide();
    assert!(decision.stage.is_none() && decision.actions.is_empty());
    assert_eq!(decision.status.json()["leader"], "demo-rcl-0");
}

#[test]
fn nothing_is_decided_on_a_stale_observation() {
    let mut situation = Scenario::formed(3);
    situation.damage(1);
    situation
        .observed
        .unobserved_writes
        .push("the status".into());
    let decision = situation.decide();
    assert!(decision.stage.is_none() && decision.actions.is_empty());
    assert_eq!(situation.refusals(), [Refusal::CachesBehind]);
}

#[test]
fn before_the_group_is_formed_a_revision_that_never_ran_leaves_nothing_behind() {
    let mut broken = Scenario::nothing();
    broken.make_pods(3);
    broken.outdate([0, 1, 2]);
    assert_eq!(broken.step(), "replicas 0 partition 0");
    let mut reverted = Scenario::nothing();
    reverted.make_pods(3);
    reverted.break_before_revert(2);
    assert_eq!(
        reverted.step(),
        "replicas 3 partition 0, delete pod demo-rcl-2"
    );
}

#[test]
fn the_partition_is_raised_after_an_edit_during_bootstrap() {
    let mut edited = Scenario::formed(5);
    edited.resource["status"]["group"]["formed"] = json!(false);
    edited.outdate([0, 1, 2, 3]);
    assert_eq!(edited.step(), "replicas 5 partition 4");
    assert_eq!(edited.write_status()["group"]["formed"], true);
}
