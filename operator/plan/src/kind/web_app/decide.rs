//! One reconcile of a WebApp: what to delete, and what to report.

use std::time::Duration;

use jiff::Timestamp;
use quorate_api::web_app::WebAppStatus;
use serde_json::json;

use super::plan::{Hold, Plan};
use super::validate::ValidWebApp;
use super::{argo_rollout, status};
use crate::pool::is_ready;
use crate::{
    Action, CONFIG_HASH, Decision, Health, Object, Observed, Stage, WaitLimit, history, wait,
};

/// No watch reports a change of a dependency.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn decide(
    app: &ValidWebApp,
    observed: &Observed,
    now: Timestamp,
) -> Decision<WebAppStatus> {
    let mut decision = Decision {
        stage: None,
        actions: Vec::new(),
        analysis: None,
        refusals: Vec::new(),
        events: Vec::new(),
        status: app.status.clone(),
        health: Health::new(&app.status.common.conditions, app.metadata.generation, now),
        requeue_after: POLL_INTERVAL,
        wait_limit: WaitLimit::Short,
        remaining_work: None,
        leadership: None,
    };
    let status = &mut decision.status;
    status::count_pods(observed, &mut status.common);
    if let Err(error) = app.check_installed(observed) {
        decision.health =
            Health::invalid(&[error], app.metadata.generation, now, &mut status.common);
        return decision;
    }
    let plan = Plan::of(app, observed, &mut observed.dependencies.reader());
    let health = &mut decision.health;
    decision
        .events
        .extend(status::update(&plan, now, status, health));
    history::record_spec(
        &json!(app.spec),
        !app.is_frozen(),
        health.is_ready(),
        &mut status.common,
    );
    let progress = status.common.rollout.as_ref();
    let progress = progress.and_then(|it| it.progress.as_ref());
    let command = progress.and_then(|it| argo_rollout::command(&plan, it));
    decision.wait_limit = status::wait_limit(&plan, progress, now);
    wait::enforce_deadline(&mut decision, observed, now);
    if !app.is_frozen() {
        decision.stage = Some(Stage::default());
        decision.actions = [prune(&plan), replace_stuck_pods(&plan)].concat();
        decision.actions.extend(command);
        if let Some(Hold::Budget(refused)) = plan.hold {
            decision.refusals.push(refused);
        }
    }
    decision
}

fn prune(plan: &Plan<'_>) -> Vec<Action> {
    let wanted = plan.objects();
    let surplus = plan.observed.objects.iter().filter(|live| {
        live.metadata().deletion_timestamp.is_none()
            && !wanted
                .iter()
                .any(|it| it.kind() == live.kind() && it.name() == live.name())
            && !plan.is_still_needed(live)
    });
    surplus.map(Object::deletion).collect()
}

/// A StatefulSet waits for a broken pod forever, even after its template was fixed.
fn replace_stuck_pods(plan: &Plan<'_>) -> Vec<Action> {
    if !plan.app.is_local() || !plan.is_observed() {
        return Vec::new();
    }
    let stuck = status::active_pods(plan.observed).filter_map(|(name, pod)| {
        let is_outdated =
            plan.config_hash() != pod.metadata.annotations.as_ref()?.get(CONFIG_HASH)?;
        let uid = pod.metadata.uid.clone()?;
        (is_outdated && !is_ready(pod)).then(|| Action::DeletePod {
            name: name.clone(),
            uid,
        })
    });
    stuck.collect()
}
