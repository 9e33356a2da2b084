//! Rollouts of a WebApp, against the statuses that Argo Rollouts writes.

use serde_json::{Value, json};

use super::{Scenario, time};
use crate::{Action, Argo, ROLLOUT};

/// The application was Ready, and its Rollout now has a template with another `env`.
fn updating(rollout: Value) -> Scenario {
    let mut it = Scenario::new(json!({ "monitoring": {}, "rollout": rollout }));
    it.observed.argo = Argo::of(true, Some("http://prometheus".into()), None);
    it.expect("AsSpecified");
    it.app["spec"]["env"] = json!([{ "name": "A", "value": "b" }]);
    it.step();
    it
}

fn blue_green() -> Scenario {
    updating(json!({ "strategy": "BlueGreen" }))
}

fn run(status: &str) -> Value {
    json!({ "name": "run-1", "status": status, "message": "Metric \"a\" assessed" })
}

fn pause(reason: &str, second: i64) -> Value {
    json!([{ "reason": reason, "startTime": time(second) }])
}

fn aborted(second: i64) -> Value {
    json!({ "abort": true, "abortedAt": time(second), "message": "RolloutAborted: why" })
}

impl Scenario {
    /// Gives the Rollout this status in an update, and decides.
    fn report(&mut self, second: i64, mut status: Value) -> Vec<Action> {
        status["stableRS"] = json!("old");
        status["currentPodHash"] = json!("new");
        self.set_status("Rollout", status);
        self.decide_at(second)
    }

    fn progress(&self) -> &Value {
        &self.app["status"]["rollout"]["progress"]
    }

    /// Gives a command for the stored phase. Returns the patch of the Rollout's status, or null.
    fn command(&mut self, verb: &str, second: i64) -> Value {
        let since = self.progress()["since"].as_str().unwrap();
        self.app["metadata"]["annotations"] = json!({ ROLLOUT: format!("{verb} {since}") });
        match self.decide_at(second).as_slice() {
            [] => Value::Null,
            [
                Action::PatchRolloutStatus {
                    name,
                    resource_version,
                    patch,
                },
            ] => {
                assert_eq!([name, resource_version], ["shop-web", "7"]);
                patch.clone()
            }
            other => panic!("{other:?}"),
        }
    }

    fn metric(&self, name: &str) -> Value {
        let template = self.object("AnalysisTemplate", "shop-web");
        let mut metrics = template["spec"]["metrics"].as_array().unwrap().iter();
        metrics.find(|it| it["name"] == name).unwrap().clone()
    }
}

#[test]
fn an_analysis_fails_without_scrapes_and_with_all_traffic_also_without_requests() {
    let (canary, blue_green) = (updating(json!({})), blue_green());
    // Without a failure condition, Argo Rollouts fails a metric that does not succeed.
    let can_fail = |it: &Scenario, name| it.metric(name)["failureCondition"].is_null();
    for it in [&canary, &blue_green] {
        assert!(can_fail(it, "new-pods-scraped") && can_fail(it, "new-pods-discovered"));
        // Two scrape intervals, and then every 12 s until the end.
        let scraped = it.metric("new-pods-scraped");
        assert_eq!(scraped["initialDelay"], "60s");
        assert_eq!(scraped["count"], 6);
    }
    assert!(!can_fail(&canary, "minRequests"));
    assert!(can_fail(&blue_green, "minRequests"));
}

#[test]
fn a_long_blue_green_analysis_is_neither_degraded_nor_aborted() {
    let mut it = updating(json!({ "strategy": "BlueGreen", "analyseSeconds": 3600 }));
    let rollout = it.object("Rollout", "shop-web");
    assert_eq!(rollout["spec"]["progressDeadlineSeconds"], 600 + 3960);
    let status = json!({ "blueGreen": { "postPromotionAnalysisRunStatus": run("Running") } });
    for second in [1, 70, 3600] {
        it.report(second, status.clone());
        it.assert_condition("Ready", "False Analysing");
        it.assert_condition("Degraded", "False Healthy");
        assert_eq!(it.progress()["since"], time(1));
    }
}

#[test]
fn an_inconclusive_blue_green_analysis_is_degraded_and_promoted_in_full() {
    let mut it = blue_green();
    let status = json!({
        "pauseConditions": pause("InconclusiveAnalysisRun", 9),
        "blueGreen": { "postPromotionAnalysisRunStatus": run("Inconclusive") },
    });
    it.report(10, status);
    let cause = "True RolloutPaused: AnalysisRun run-1 is inconclusive, and the new pods still have all \
                 traffic: Metric \"a\" assessed. `kubectl quorate rollout promote webapp/shop -n n` \
                 continues, `retry` analyses again, `abort` rolls back";
    assert_eq!(it.condition("Degraded"), cause);
    assert_eq!(it.command("promote", 11), json!({ "promoteFull": true }));
    assert_eq!(it.command("retry", 11), json!({ "pauseConditions": null }));
    assert_eq!(it.command("abort", 11), json!({ "abort": true }));
}

#[test]
fn a_promotion_completes_one_canary_step_and_no_later_one() {
    // The Rollout's steps are: weight, analysis, pause, weight, analysis, pause.
    let steps = json!([{ "weight": 10, "pause": true }, { "weight": 50, "pause": true }]);
    let mut it = updating(json!({ "steps": steps }));
    let paused = |index: i32, reason, second| json!({ "currentStepIndex": index, "pauseConditions": pause(reason, second) });
    it.report(10, paused(1, "InconclusiveAnalysisRun", 10));
    it.assert_condition("Ready", "False RolloutPaused");
    it.assert_condition("Degraded", "False Healthy");
    assert_eq!(it.progress()["step"], 0);
    assert_eq!(it.command("promote", 11)["currentStepIndex"], 3);

    // The operator sees no phase between these pauses.
    assert_eq!(it.report(200, paused(5, "CanaryPauseStep", 150)), []);
    assert_eq!(it.progress()["step"], 1);
    assert_eq!(it.command("promote", 201)["currentStepIndex"], 6);
    assert_eq!(it.command("retry", 201)["currentStepIndex"], 4);
    assert_eq!(it.report(400, paused(5, "CanaryPauseStep", 350)), []);
}

#[test]
fn an_abort_outlasts_its_phase_but_not_a_retry() {
    let mut it = updating(json!({}));
    it.report(1, json!({}));
    assert_eq!(it.command("abort", 2), json!({ "abort": true }));
    let analysing = json!({ "canary": { "currentStepAnalysisRunStatus": run("") } });
    assert_eq!(it.report(3, analysing).len(), 1);
    assert_eq!(it.report(4, json!({ "abort": true })), []);
    assert_eq!(it.progress()["phase"], "Analysing");
    assert_eq!(it.report(5, aborted(5)), []);
    assert_eq!(it.progress()["phase"], "RolledBack");
    // The user has retried with `kubectl argo rollouts`, so the annotation stays.
    assert_eq!(it.report(6, json!({})), []);
    assert_eq!(it.progress()["phase"], "Updating");
}

#[test]
fn a_rollback_names_the_change_and_can_be_retried() {
    let mut it = blue_green();
    it.report(10, aborted(10));
    let cause = "True RolledBack: the revision that changes spec.env was rolled back: RolloutAborted: \
                 why. The spec still requests it";
    it.assert_condition("Degraded", cause);
    it.assert_condition("Stalled", cause);
    assert_eq!(it.command("promote", 11), Value::Null);
    let retry = json!({ "abort": false, "blueGreen": { "postPromotionAnalysisRunStatus": null } });
    assert_eq!(it.command("retry", 11), retry);
    assert_eq!(it.report(200, aborted(150)), []);
}

#[test]
fn a_rollback_that_cannot_return_the_traffic_says_so() {
    let mut it = blue_green();
    it.app["spec"]["replicas"] = json!(2);
    it.step();
    for (available, is_blocked) in [(2, false), (1, true)] {
        let mut status = aborted(10);
        status["blueGreen"]["activeSelector"] = json!("new");
        status["availableReplicas"] = json!(available);
        it.report(10, status);
        assert_eq!(
            it.condition("Degraded").contains("rollout undo"),
            is_blocked
        );
    }
}
