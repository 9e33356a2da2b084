//! Translates between a WebApp and its Argo Rollout: the Rollout's status becomes
//! `status.rollout.progress`, and the user's command becomes a patch of that status.
//!
//! `since` of a pause or a rollback is never before the time that Argo Rollouts gave it. A command
//! therefore applies to no later one, even if the operator has missed the phases in between.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{Progress, RolloutPhase};
use serde_json::{Value, json};

use super::plan::Plan;
use crate::common::advice;
use crate::pool::requested_verb;
use crate::{Action, CONFIG_HASH, RolloutVerb};

/// The live Rollout, which has a status for its current spec.
struct ArgoRollout<'a> {
    spec: &'a Value,
    status: &'a Value,
}

impl<'a> ArgoRollout<'a> {
    fn of(plan: &'a Plan<'_>) -> Option<Self> {
        let is_current = plan.live["kind"] == "Rollout" && plan.is_live_status_current();
        is_current.then(|| Self {
            spec: &plan.live["spec"],
            status: &plan.live["status"],
        })
    }

    fn is_blue_green(&self) -> bool {
        self.spec["strategy"]["blueGreen"].is_object()
    }

    /// The name, status and message of the current AnalysisRun, or null.
    fn run(&self) -> &'a Value {
        if self.is_blue_green() {
            &self.status["blueGreen"]["postPromotionAnalysisRunStatus"]
        } else {
            &self.status["canary"]["currentStepAnalysisRunStatus"]
        }
    }

    fn pause(&self) -> &'a Value {
        &self.status["pauseConditions"][0]
    }

    fn is_inconclusive(&self) -> bool {
        self.pause()["reason"] == "InconclusiveAnalysisRun"
    }

    /// Whether the controller has yet to act on an abort or a retry. It sets and clears `abortedAt`.
    fn has_pending_command(&self) -> bool {
        (self.status["abort"] == true) != self.status["abortedAt"].is_string()
    }

    /// The phase, and when it began if Argo Rollouts records that.
    fn phase(&self) -> (RolloutPhase, Option<Timestamp>) {
        let time = |value: &Value| value.as_str()?.parse::<Timestamp>().ok();
        let run = self.run();
        // A run that was just created has an empty status.
        let is_running = matches!(run["status"].as_str(), Some("" | "Pending" | "Running"));
        if self.status["promoteFull"] == true {
            (RolloutPhase::Updating, None)
        } else if self.status["abortedAt"].is_string() {
            (RolloutPhase::RolledBack, time(&self.status["abortedAt"]))
        } else if self.pause().is_object() || self.spec["paused"] == true {
            (RolloutPhase::Paused, time(&self.pause()["startTime"]))
        } else if is_running {
            (RolloutPhase::Analysing, None)
        } else {
            (RolloutPhase::Updating, None)
        }
    }

    /// The canary's steps. Each of the WebApp's steps is a weight, an analysis and maybe a pause.
    fn steps(&self) -> &'a [Value] {
        let steps = self.spec["strategy"]["canary"]["steps"].as_array();
        steps.map_or(&[], Vec::as_slice)
    }

    fn step_index(&self) -> usize {
        let index = self.status["currentStepIndex"].as_u64();
        index.and_then(|it| it.try_into().ok()).unwrap_or(0)
    }

    /// The indexes at which the WebApp's steps end.
    fn step_ends(&self) -> impl Iterator<Item = usize> {
        let steps = self.steps();
        (1..=steps.len())
            .filter(move |end| steps.get(*end).is_none_or(|it| it["setWeight"].is_number()))
    }

    fn message(&self, phase: RolloutPhase, plan: &Plan<'_>) -> String {
        let text = |value: &'a Value| value.as_str().unwrap_or("no message");
        let (owner, run) = (&plan.app.owner, text(&self.run()["name"]));
        let why = match phase {
            RolloutPhase::Updating => return String::new(),
            RolloutPhase::Analysing => {
                return format!("the new revision is analysed by AnalysisRun {run}");
            }
            RolloutPhase::RolledBack => return text(&self.status["message"]).to_owned(),
            RolloutPhase::Paused if self.spec["paused"] == true => {
                let (name, namespace) = (owner.base_name(), owner.namespace());
                return format!(
                    "the Rollout was paused by hand; resume it with `kubectl argo rollouts promote {name} -n {namespace}`"
                );
            }
            RolloutPhase::Paused if self.is_inconclusive() => {
                let cause = text(&self.run()["message"]);
                let traffic = if self.is_blue_green() {
                    ", and the new pods still have all traffic"
                } else {
                    ""
                };
                format!("AnalysisRun {run} is inconclusive{traffic}: {cause}")
            }
            RolloutPhase::Paused => "the step is complete and awaits approval".to_owned(),
        };
        let text = format!(
            "{why}. `quorate rollout promote {}` continues, `retry` analyses again, `abort` rolls back",
            owner.qualified_name()
        );
        advice::for_host(&text, plan.app.env.platform, owner.namespace())
    }

    /// The patch of the status that carries out a command, unless it does not apply.
    fn patch(&self, verb: RolloutVerb) -> Option<Value> {
        let go_to = |index: usize| json!({ "pauseConditions": null, "controllerPause": false, "currentStepIndex": index });
        let index = self.step_index();
        let is_rolled_back = self.phase().0 == RolloutPhase::RolledBack;
        Some(match verb {
            _ if self.has_pending_command() || self.status["promoteFull"] == true => return None,
            // The controller would abort again for the failed run that it keeps.
            RolloutVerb::Retry if is_rolled_back && self.is_blue_green() => {
                json!({ "abort": false, "blueGreen": { "postPromotionAnalysisRunStatus": null } })
            }
            RolloutVerb::Retry if is_rolled_back => json!({ "abort": false }),
            _ if is_rolled_back => return None,
            RolloutVerb::Abort => json!({ "abort": true }),
            _ if self.pause().is_null() => return None,
            // With `controllerPause` still set, the controller starts another run.
            RolloutVerb::Retry if self.is_inconclusive() => json!({ "pauseConditions": null }),
            RolloutVerb::Retry => go_to(index.checked_sub(1)?),
            RolloutVerb::Promote if self.is_blue_green() => json!({ "promoteFull": true }),
            RolloutVerb::Promote => go_to(self.step_ends().find(|end| *end > index)?),
        })
    }
}

/// The progress of the revision that Argo Rollouts has not promoted yet.
pub(super) fn progress(plan: &Plan<'_>, now: Timestamp) -> Option<Progress> {
    let template = &plan.live["spec"]["template"]["metadata"]["annotations"][CONFIG_HASH];
    // During a hold, the rollout of the live template goes on, and can still be aborted.
    let is_wanted = plan.hold.is_some() || template == plan.config_hash();
    let template = template.as_str().filter(|_| is_wanted)?;
    plan.app.rollout()?;
    let stored = plan.app.status.common.rollout.as_ref();
    let stored = stored.and_then(|it| it.progress.as_ref());
    let old = stored.filter(|it| it.template == template);
    let Some(rollout) = ArgoRollout::of(plan).filter(|it| !it.has_pending_command()) else {
        return old.cloned();
    };
    let stable = &rollout.status["stableRS"];
    if stable.is_null() || *stable == rollout.status["currentPodHash"] {
        return None;
    }
    let (phase, recorded) = rollout.phase();
    let completed = rollout
        .step_ends()
        .filter(|end| *end <= rollout.step_index());
    let step = i32::try_from(completed.count()).expect("the number of steps is bounded");
    // A retry is a new rollout, to which an earlier abort does not apply.
    let old = old.filter(|it| it.phase != RolloutPhase::RolledBack || phase == it.phase);
    // Times have whole seconds, and must be later than any that a command has quoted.
    let next = stored.map_or(now, |it| now.max(it.since.0 + Duration::from_secs(1)));
    let started_at = old.map_or(next, |it| it.started_at.0);
    let unchanged = old.filter(|it| (it.phase, it.step) == (phase, step));
    let since = unchanged.map_or(next, |it| it.since.0);
    Some(Progress {
        phase,
        started_at: Time(started_at),
        since: Time(recorded.map_or(since, |it| it.max(since))),
        step,
        message: rollout.message(phase, plan),
        template: template.to_owned(),
        generation: None,
        unhealthy_since: None,
        leads: false,
        analysis_run: None,
        baseline: Vec::new(),
    })
}

/// Whether a revision has all traffic although its analysis was inconclusive.
pub(super) fn serves_unproven_revision(plan: &Plan<'_>) -> bool {
    // The status may lag behind a change of the replica count.
    let rollout = ArgoRollout {
        spec: &plan.live["spec"],
        status: &plan.live["status"],
    };
    rollout.is_blue_green() && rollout.is_inconclusive()
}

/// Whether an abort cannot return the traffic. Argo Rollouts switches the Service only while all
/// new pods are available.
pub(super) fn is_switch_blocked(plan: &Plan<'_>) -> bool {
    let status = &plan.live["status"];
    let active = &status["blueGreen"]["activeSelector"];
    active.is_string()
        && *active != status["stableRS"]
        && Some(plan.count("availableReplicas")) < plan.live["spec"]["replicas"].as_i64()
}

/// Carries out the user's command for this progress.
pub(super) fn command(plan: &Plan<'_>, progress: &Progress) -> Option<Action> {
    let verb = requested_verb(&plan.app.metadata, progress)?;
    Some(Action::PatchRolloutStatus {
        patch: ArgoRollout::of(plan)?.patch(verb)?,
        name: plan.app.owner.base_name(),
        resource_version: plan.live["metadata"]["resourceVersion"]
            .as_str()?
            .to_owned(),
    })
}
