//! Tests of the error budget gate.

use serde_json::json;

use super::situation::Situation;
use super::steps::ANALYSED;
use crate::{Budget, IGNORE_BLOCKERS, Refusal};

fn budget(burns: bool) -> Option<Budget> {
    Some(Budget {
        left: Some(-0.5),
        burns: Some(burns),
    })
}

#[test]
fn while_clients_suffer_nobody_is_taken_away_but_by_a_repair_or_the_way_back() {
    let mut upgrade = Situation::formed(3);
    upgrade.outdate([0, 1, 2]);
    upgrade.set_partition(3);
    let mut leaving = Situation::formed(5);
    leaving.resource["spec"]["members"] = json!(3);
    for mut asked_for in [upgrade, leaving] {
        asked_for.observed.budget = budget(false);
        let goes = asked_for.step();
        asked_for.observed.budget = budget(true);
        assert_ne!(asked_for.step(), goes);
        assert_eq!(asked_for.refusals(), [Refusal::BudgetBurns]);
        assert_eq!(asked_for.decided_status()["budgetLeft"], "-50%");
        assert_eq!(asked_for.decided_status()["errorBudgetRemaining"], "-50%");
        asked_for.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
        assert_eq!(asked_for.step(), goes);
    }

    let mut way_back = Situation::formed(3);
    way_back.leave_behind(2);
    way_back.take_back();
    let mut overtaken = Situation::formed(3);
    overtaken.leave_behind(2);
    let mut repair = Situation::formed(3);
    repair.damage(2);
    for mut cure in [way_back, overtaken, repair] {
        let goes = cure.step();
        assert_ne!(goes, "replicas 3 partition 3");
        cure.observed.budget = budget(true);
        assert_eq!(cure.step(), goes);
    }
}

/// A bad revision is stable, and the spec asks for the one before it.
fn returning(spec: &str) -> Situation {
    let mut returning = Situation::formed_of(3, serde_json::from_str(spec).unwrap());
    let good = returning.write_status()["stableTemplates"].clone();
    returning.resource["status"]["earlierTemplates"] = good;
    returning.resource["status"]["stableTemplates"] = json!(["bad"]);
    returning.outdate([0, 1, 2]);
    returning.set_partition(3);
    returning.observed.budget = budget(true);
    returning
}

#[test]
fn the_way_back_from_a_revision_that_reached_all_members_is_open() {
    let mut back = returning("{}");
    assert_eq!(back.step(), "replicas 3 partition 2");
    back.resource["status"]["earlierTemplates"] = json!(["another"]);
    assert_eq!(back.step(), "replicas 3 partition 3");
    assert_eq!(back.refusals(), [Refusal::BudgetBurns]);
}

#[test]
fn it_stops_at_no_step_while_the_budget_burns() {
    for (burns, step) in [
        (true, "replicas 3 partition 1"),
        (false, "replicas 3 partition 2"),
    ] {
        let mut back = returning(ANALYSED);
        back.observed.budget = budget(burns);
        back.write_status();
        back.outdate([0, 1]);
        back.set_partition(2);
        back.write_status();
        assert_eq!(back.step(), step);
    }
}

#[test]
fn the_revision_before_is_remembered_unless_somebody_went_back_from_it() {
    for (went_back, remembered) in [(false, json!(["bad"])), (true, json!(null))] {
        let mut ready = Situation::formed(3);
        let running = ready.write_status()["stableTemplates"].clone();
        let status = &mut ready.resource["status"];
        status["earlierTemplates"] = if went_back {
            running.clone()
        } else {
            json!(["older"])
        };
        status["stableTemplates"] = json!(["bad"]);
        for _ in 0..2 {
            let status = ready.write_status();
            assert_eq!(status["stableTemplates"], running);
            assert_eq!(status["earlierTemplates"], remembered);
        }
    }
}

#[test]
fn the_gate_stays_closed_without_a_budget_series_and_without_an_answer() {
    for (burns, refusal) in [
        (Some(true), Refusal::BudgetBurns),
        (None, Refusal::BudgetUnknown),
    ] {
        let mut upgrade = Situation::formed(3);
        upgrade.outdate([0, 1, 2]);
        upgrade.set_partition(3);
        let mut scale_in = Situation::formed(5);
        scale_in.resource["spec"]["members"] = json!(3);
        for mut change in [upgrade, scale_in] {
            let proceeds = change.step();
            change.observed.budget = Some(Budget { left: None, burns });
            assert_ne!(change.step(), proceeds);
            assert_eq!(change.refusals(), [refusal]);
            let status = change.decided_status();
            assert_eq!(status["chaosRefusedBy"], refusal.name());
            assert!(status["budgetLeft"].is_null());
            change.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
            assert_eq!(change.step(), proceeds);
        }
        let mut rollback = returning("{}");
        rollback.observed.budget = Some(Budget { left: None, burns });
        assert_eq!(rollback.step(), "replicas 3 partition 2");
    }
}

#[test]
fn scheduled_chaos_is_refused_until_somebody_overrides_that() {
    let mut formed = Situation::formed(3);
    for calm in [None, budget(false)] {
        formed.observed.budget = calm;
        assert!(formed.write_status()["chaosRefusedBy"].is_null());
    }
    formed.observed.budget = budget(true);
    assert_eq!(formed.write_status()["chaosRefusedBy"], "BudgetBurns");
    formed.resource["metadata"]["annotations"] = json!({ IGNORE_BLOCKERS: "true" });
    assert!(formed.write_status()["chaosRefusedBy"].is_null());
}
