//! Tests that the operator postpones disruptive changes to a RaftCluster while its SLO error budget burns too fast.

use serde_json::json;

use super::canary::ANALYSED;
use super::scenario::Scenario;
use crate::{ErrorBudget, IGNORE_BLOCKERS, Refusal};

fn budget(is_burning: bool) -> Option<ErrorBudget> {
    Some(ErrorBudget {
        remaining: Some(-0.5),
        is_burning: Some(is_burning),
    })
}

#[test]
fn a_burning_budget_blocks_disruptions_except_repair_and_rollback() {
    let mut upgrade = Scenario::formed(3);
    upgrade.outdate([0, 1, 2]);
    upgrade.set_partition(3);
    let mut leaving = Scenario::formed(5);
    leaving.resource["spec"]["members"] = json!(3);
    for mut requested in [upgrade, leaving] {
        requested.observed.budget = budget(false);
        let goes = requested.step();
        requested.observed.budget = budget(true);
        assert_ne!(requested.step(), goes);
        assert_eq!(requested.refusals(), [Refusal::BudgetBurns]);
        assert_eq!(requested.decided_status()["errorBudgetRemaining"], "-50%");
        assert_eq!(requested.decided_status()["errorBudgetRemaining"], "-50%");
        requested.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
        assert_eq!(requested.step(), goes);
    }

    let mut rollback = Scenario::formed(3);
    rollback.strand(2);
    rollback.revert();
    let mut superseded = Scenario::formed(3);
    superseded.strand(2);
    let mut repair = Scenario::formed(3);
    repair.damage(2);
    for mut remedy in [rollback, superseded, repair] {
        let goes = remedy.step();
        assert_ne!(goes, "replicas 3 partition 3");
        remedy.observed.budget = budget(true);
        assert_eq!(remedy.step(), goes);
    }
}

/// A bad revision is stable, and the spec asks for the one before it.
fn reverting(spec: &str) -> Scenario {
    let mut returning = Scenario::formed_of(3, serde_json::from_str(spec).unwrap());
    let good = returning.write_status()["internal"]["stableTemplates"].clone();
    returning.resource["status"]["internal"]["earlierTemplates"] = good;
    returning.resource["status"]["internal"]["stableTemplates"] = json!(["bad"]);
    returning.outdate([0, 1, 2]);
    returning.set_partition(3);
    returning.observed.budget = budget(true);
    returning
}

#[test]
fn lasting_refusals_do_not_block_the_rollout_that_may_cure_them() {
    let gate = |refusing: i32, stable_image: Option<&str>| {
        let mut edit = Scenario::formed(3);
        edit.write_status();
        if let Some(image) = stable_image {
            edit.resource["status"]["stable"]["image"] = json!(image);
        }
        edit.outdate([0, 1]);
        edit.set_partition(2);
        edit.observed.budget = budget(true);
        edit.report_problem(refusing, quorate_wire::REQUESTS_REFUSED);
        edit.refusals()
    };
    assert_eq!(gate(0, None), []);
    // The new revision refuses requests too, or the rollout changes the program.
    assert_eq!(gate(2, None), [Refusal::BudgetBurns]);
    assert_eq!(gate(0, Some("earlier")), [Refusal::BudgetBurns]);
}

#[test]
fn a_fully_rolled_out_revision_can_be_reverted_while_the_budget_burns() {
    let mut back = reverting("{}");
    assert_eq!(back.step(), "replicas 3 partition 2");
    back.resource["status"]["internal"]["earlierTemplates"] = json!(["another"]);
    assert_eq!(back.step(), "replicas 3 partition 3");
    assert_eq!(back.refusals(), [Refusal::BudgetBurns]);
}

#[test]
fn a_revert_skips_canary_steps_while_the_budget_burns() {
    for (is_burning, step) in [
        (true, "replicas 3 partition 1"),
        (false, "replicas 3 partition 2"),
    ] {
        let mut back = reverting(ANALYSED);
        back.observed.budget = budget(is_burning);
        back.write_status();
        back.outdate([0, 1]);
        back.set_partition(2);
        back.write_status();
        assert_eq!(back.step(), step);
    }
}

#[test]
fn the_previous_revision_is_recorded_unless_it_was_reverted() {
    for (rolled_back, remembered) in [(false, json!(["bad"])), (true, json!(null))] {
        let mut ready = Scenario::formed(3);
        let running = ready.write_status()["internal"]["stableTemplates"].clone();
        let status = &mut ready.resource["status"];
        status["internal"]["earlierTemplates"] = if rolled_back {
            running.clone()
        } else {
            json!(["older"])
        };
        status["internal"]["stableTemplates"] = json!(["bad"]);
        for _ in 0..2 {
            let status = ready.write_status();
            assert_eq!(status["internal"]["stableTemplates"], running);
            assert_eq!(status["internal"]["earlierTemplates"], remembered);
        }
    }
}

#[test]
fn the_gate_stays_closed_without_a_budget_series_and_without_an_answer() {
    for (is_burning, refusal) in [
        (Some(true), Refusal::BudgetBurns),
        (None, Refusal::BudgetUnknown),
    ] {
        let mut upgrade = Scenario::formed(3);
        upgrade.outdate([0, 1, 2]);
        upgrade.set_partition(3);
        let mut scale_in = Scenario::formed(5);
        scale_in.resource["spec"]["members"] = json!(3);
        for mut change in [upgrade, scale_in] {
            let proceeds = change.step();
            change.observed.budget = Some(ErrorBudget {
                remaining: None,
                is_burning,
            });
            assert_ne!(change.step(), proceeds);
            assert_eq!(change.refusals(), [refusal]);
            let status = change.decided_status();
            assert_eq!(status["chaosRefusedBy"], refusal.name());
            assert!(status["errorBudgetRemaining"].is_null());
            change.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
            assert_eq!(change.step(), proceeds);
        }
        let mut rollback = reverting("{}");
        rollback.observed.budget = Some(ErrorBudget {
            remaining: None,
            is_burning,
        });
        assert_eq!(rollback.step(), "replicas 3 partition 2");
    }
}

#[test]
fn scheduled_chaos_is_refused_unless_overridden() {
    let mut formed = Scenario::formed(3);
    for not_burning in [None, budget(false)] {
        formed.observed.budget = not_burning;
        assert!(formed.write_status()["chaosRefusedBy"].is_null());
    }
    formed.observed.budget = budget(true);
    assert_eq!(formed.write_status()["chaosRefusedBy"], "BudgetBurns");
    formed.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
    assert!(formed.write_status()["chaosRefusedBy"].is_null());
}
