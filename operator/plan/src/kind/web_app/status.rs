//! The status of a WebApp, from its pods and from the controllers of its objects.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use quorate_api::web_app::{Security, WebAppStatus};
use quorate_api::{
    ConditionType, Pods, Progress, Release, Resources, Rollout, RolloutPhase, Service, Status,
    condition,
};
use serde_json::{Value, json};

use super::plan::{Hold, Plan, has_ended};
use super::uses::ignores_access;
use super::validate::{APP, is_served};
use super::{argo_rollout, startup};
use crate::common::advice;
use crate::health::{Activity, Health, Rank, Readiness};
use crate::plural::counted;
use crate::pool::stuck::{pod_failure, scheduling_failure};
use crate::pool::{is_ready, report_budget};
use crate::{
    Event, Observed, Reason, ReasonMessage, Refusal, WaitLimit, history, proxy_address, proxy_port,
};

/// New pods have no metrics at first, so an autoscaler's failure is reported only after this time.
const AUTOSCALER_GRACE_SECONDS: i64 = 180;
/// The dependencies of a new resource may be in the same manifest, and `Degraded` fails a GitOps sync.
const DEPENDENCY_GRACE_SECONDS: i64 = 30;

pub(super) fn active_pods(observed: &Observed) -> impl Iterator<Item = (&String, &Pod)> {
    observed
        .pods
        .iter()
        .filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none() && !has_ended(pod))
}

pub(super) fn count_pods(observed: &Observed, status: &mut Status) {
    (status.replicas, status.ready_replicas) = (0, 0);
    for (_, pod) in active_pods(observed) {
        status.replicas += 1;
        status.ready_replicas += i32::from(is_ready(pod));
    }
}

/// Returns a warning event if the resource has become degraded.
pub(super) fn update(
    plan: &Plan<'_>,
    now: Timestamp,
    status: &mut WebAppStatus,
    health: &mut Health,
) -> Option<Event> {
    let app = plan.app;
    let secrets = plan.connections.iter().map(|it| &it.secret);
    status.binding_secrets = secrets.chain(&plan.retained).cloned().collect();
    status.ignored_fields = ignored_fields(plan);
    let status = &mut status.common;
    status.observed_generation = app.metadata.generation;
    let selector = app
        .owner
        .selector(APP)
        .into_iter()
        .map(|(key, value)| format!("{key}={value}"));
    status.selector = Some(Vec::from_iter(selector).join(","));
    status.uses = plan.uses();
    status.endpoints.service = Vec::from_iter(service_url(plan));
    status.endpoints.client = status.endpoints.service.clone();
    if app.is_local() {
        status.endpoints.client.extend(process_urls(plan));
    }
    report_budget(plan.observed.budget, status);

    let progress = argo_rollout::progress(plan, now);
    let pending = pending(plan, progress.as_ref(), status);
    record_revision(plan, pending.is_none(), progress, status);
    let problem = problem(plan, status, now);
    let before = condition(&status.conditions, ConditionType::Degraded);
    let is_new = |(reason, message): &ReasonMessage| {
        before.is_none_or(|it| it.reason != reason.name())
            && !health.was_reported(ConditionType::Degraded, message)
    };
    let event = problem
        .clone()
        .filter(is_new)
        .map(|(reason, message)| Event {
            warning: true,
            reason,
            message,
        });
    assess(plan, pending, problem, status, health);
    event
}

fn assess(
    plan: &Plan<'_>,
    pending: Option<ReasonMessage>,
    problem: Option<ReasonMessage>,
    status: &Status,
    health: &mut Health,
) {
    health.stalled = problem.clone().filter(|it| it.0 == Reason::ROLLED_BACK);
    let is_paused = plan.app.spec.paused;
    let paused = is_paused.then(|| (Reason::PAUSED, "spec.paused is set".to_owned()));
    health.activity = match (paused.or(health.stalled.clone()), pending.clone()) {
        (Some(cause), _) => Activity::Halted(cause),
        (None, Some(work)) => Activity::Busy(work),
        (None, None) => Activity::Idle,
    };
    health.add(Rank::Problem, problem.clone());
    let mut ready = format!(
        "{} of {} pods are ready",
        status.ready_replicas, status.replicas
    );
    if is_count_overridden(plan) {
        ready += "; the autoscaler sets their number, not spec.replicas";
    }
    let blocker =
        problem.filter(|it| ![Reason::AUTOSCALING_FAILED, Reason::ROUTE_REFUSED].contains(&it.0));
    health.readiness = match pending {
        Some(work) => Readiness::NotReady(blocker.unwrap_or(work)),
        None => Readiness::Ready((Reason::AS_SPECIFIED, ready)),
    };
}

/// What keeps the resource from being Ready. The autoscaler's changes above its minimum do not.
fn pending(plan: &Plan<'_>, progress: Option<&Progress>, status: &Status) -> Option<ReasonMessage> {
    let app = plan.app;
    let awaited = progress.and_then(|it| match it.phase {
        RolloutPhase::Paused => Some((Reason::ROLLOUT_PAUSED, it.message.clone())),
        RolloutPhase::Analysing => Some((Reason::ANALYSING, it.message.clone())),
        RolloutPhase::Updating | RolloutPhase::RolledBack => None,
    });
    let (ready, wanted) = (
        plan.count("readyReplicas")
            .min(status.ready_replicas.into()),
        app.min_replicas(),
    );
    let is_scaled =
        ready >= wanted.into() && (app.autoscaling().is_some() || status.replicas == wanted);
    let counts = format!("{} ready, {wanted} wanted", counted(ready, "pod"));
    Some(match &plan.hold {
        Some(Hold::Dependency(cause) | Hold::Starting(cause)) => (Reason::WAITING, cause.clone()),
        Some(Hold::Budget(refused)) => (refused.refusal.into(), refused.message.clone()),
        None if plan.is_updated() && is_scaled => return None,
        None if awaited.is_some() => return awaited,
        None if status.stable.is_none() => (Reason::FORMING, counts),
        None if plan.is_updated() => (Reason::SCALING, counts),
        None => (
            Reason::UPGRADING,
            format!("{} of {} pods are updated", updated(plan), status.replicas),
        ),
    })
}

/// How long the work that [`pending`] reports may go without progress.
pub(super) fn wait_limit(
    plan: &Plan<'_>,
    progress: Option<&Progress>,
    now: Timestamp,
) -> WaitLimit {
    let is_awaited = progress
        .is_some_and(|it| matches!(it.phase, RolloutPhase::Paused | RolloutPhase::Analysing));
    let is_starting = active_pods(plan.observed)
        .any(|(_, pod)| startup::is_allowed_to_start(pod, &plan.app.spec, now));
    match &plan.hold {
        _ if plan.app.spec.paused => WaitLimit::Intended,
        Some(Hold::Budget(it)) if it.refusal == Refusal::BudgetBurns => WaitLimit::Intended,
        // The used resource may be pulling images or creating volumes.
        Some(Hold::Starting(_)) => WaitLimit::Long,
        None if is_awaited || is_starting => WaitLimit::Intended,
        _ => WaitLimit::Short,
    }
}

fn updated(plan: &Plan<'_>) -> i32 {
    let count = i32::try_from(plan.count("updatedReplicas")).ok();
    count.filter(|_| plan.is_observed()).unwrap_or(0)
}

/// The cause for the `Degraded` condition.
fn problem(plan: &Plan<'_>, status: &Status, now: Timestamp) -> Option<ReasonMessage> {
    if let Some(Hold::Dependency(cause)) = &plan.hold {
        let created = plan.app.metadata.creation_timestamp.as_ref();
        let is_due =
            created.is_none_or(|it| now.duration_since(it.0).as_secs() >= DEPENDENCY_GRACE_SECONDS);
        return is_due.then(|| (Reason::DEPENDENCY_UNAVAILABLE, cause.clone()));
    }
    let live = if plan.is_observed() {
        &plan.live
    } else {
        &Value::Null
    };
    let rollout = status.rollout.as_ref();
    let progress = rollout.and_then(|it| it.progress.as_ref());
    let in_phase = |phase| progress.filter(|it| it.phase == phase);
    if let Some(progress) = in_phase(RolloutPhase::RolledBack) {
        return Some(rolled_back(plan, &progress.message, status));
    }
    let unproven =
        in_phase(RolloutPhase::Paused).filter(|_| argo_rollout::serves_unproven_revision(plan));
    let reported =
        |reason, type_, status| Some((reason, message(find_condition(live, type_, status)?)));
    let mut unready = active_pods(plan.observed).filter(|(_, pod)| !is_ready(pod));
    unready
        .find_map(|(name, pod)| pod_problem(name, pod, plan.observed, now))
        .or_else(|| reported(Reason::POD_DENIED, "ReplicaFailure", "True"))
        .or_else(|| reported(Reason::UPGRADE_STOPPED, "InvalidSpec", "True"))
        .or_else(|| reported(Reason::UPGRADE_STOPPED, "Progressing", "False"))
        .or_else(|| unready_pod(plan, now))
        .or_else(|| Some((Reason::ROLLOUT_PAUSED, unproven?.message.clone())))
        .or_else(|| refused_route(plan, now))
        .or_else(|| {
            plan.app
                .autoscaling()
                .and(autoscaler_problem(plan.observed, now))
        })
}

fn rolled_back(plan: &Plan<'_>, why: &str, status: &Status) -> ReasonMessage {
    let app = plan.app;
    let revision = history::describe_revision(Some(&json!(app.spec)), &target(plan), status);
    let resource = app.owner.qualified_name();
    let remedy = if argo_rollout::is_switch_blocked(plan) {
        format!(
            "The Service still selects the new pods, because Argo Rollouts switches it only while they are all ready: run `quorate rollout undo {resource}`"
        )
    } else {
        format!(
            "The spec still requests it: change the spec, or retry with `quorate rollout retry {resource}`"
        )
    };
    let text = format!("{revision} was rolled back: {why}. {remedy}");
    let text = advice::for_host(&text, app.env.platform, app.owner.namespace());
    (Reason::ROLLED_BACK, text)
}

fn pod_problem(
    name: &str,
    pod: &Pod,
    observed: &Observed,
    now: Timestamp,
) -> Option<ReasonMessage> {
    let warning = observed.pod_warnings.get(name);
    if let Some((reason, mut cause)) = pod_failure(pod, warning, true, now) {
        if cause.contains("runAsNonRoot") {
            cause += ". Set security.runAsUser, or security.podSecurityStandard: baseline if the image needs root";
        }
        return Some((reason, format!("{name} does not start: {cause}")));
    }
    let cause = scheduling_failure(pod)?.message.as_deref()?;
    Some((
        Reason::POD_UNSCHEDULABLE,
        format!("{name} cannot be scheduled: {cause}"),
    ))
}

fn unready_pod(plan: &Plan<'_>, now: Timestamp) -> Option<ReasonMessage> {
    let (name, _) = active_pods(plan.observed)
        .find(|(_, pod)| !is_ready(pod) && startup::is_overdue(pod, &plan.app.spec, now))?;
    let text = format!(
        "{name} runs but fails its readiness probe; check that it listens on $HOST and $PORT"
    );
    Some((Reason::POD_NOT_READY, text))
}

/// A gateway that has not accepted the HTTPRoute, or cannot resolve its backend.
fn refused_route(plan: &Plan<'_>, now: Timestamp) -> Option<ReasonMessage> {
    plan.app.spec.http_route.as_ref()?;
    let mut objects = plan.observed.objects.iter();
    let route = json!(objects.find(|it| it.kind() == "HTTPRoute")?);
    let is_refusal = |condition: &&Value| {
        let observed = &condition["observedGeneration"];
        let since = condition["lastTransitionTime"].as_str();
        let since = since.and_then(|it| it.parse().ok());
        matches!(condition["type"].as_str(), Some("Accepted" | "ResolvedRefs"))
            && condition["status"] == "False"
            // The entry of a parent that was removed from the spec may stay.
            && (observed.is_null() || *observed == route["metadata"]["generation"])
            && since.is_none_or(|it| now.duration_since(it).as_secs() >= DEPENDENCY_GRACE_SECONDS)
    };
    let parents = route["status"]["parents"].as_array()?;
    parents.iter().find_map(|parent| {
        let refusal = parent["conditions"].as_array()?.iter().find(is_refusal)?;
        let text = format!(
            "{} {} refuses the HTTPRoute {} with {}: {}. Check spec.httpRoute and the gateway's listeners",
            parent["parentRef"]["kind"].as_str().unwrap_or("Gateway"),
            parent["parentRef"]["name"].as_str()?,
            plan.app.owner.base_name(),
            refusal["reason"].as_str()?,
            message(refusal),
        );
        Some((Reason::ROUTE_REFUSED, text))
    })
}

fn autoscaler_problem(observed: &Observed, now: Timestamp) -> Option<ReasonMessage> {
    let autoscaler = json!(
        observed
            .objects
            .iter()
            .find(|it| it.kind() == "HorizontalPodAutoscaler")?
    );
    let failure = find_condition(&autoscaler, "ScalingActive", "False")?;
    let since = failure["lastTransitionTime"].as_str()?.parse().ok()?;
    (now.duration_since(since).as_secs() >= AUTOSCALER_GRACE_SECONDS)
        .then(|| (Reason::AUTOSCALING_FAILED, message(failure)))
}

fn find_condition<'a>(object: &'a Value, type_: &str, status: &str) -> Option<&'a Value> {
    let mut conditions = object["status"]["conditions"].as_array()?.iter();
    conditions.find(|it| it["type"] == type_ && it["status"] == status)
}

fn message(value: &Value) -> String {
    value["message"].as_str().unwrap_or("no message").into()
}

fn image<'a>(plan: &Plan<'a>) -> Option<&'a String> {
    let app = plan.app;
    app.spec.image.as_ref().filter(|_| !app.is_local())
}

fn target(plan: &Plan<'_>) -> Release {
    Release {
        image: image(plan)
            .unwrap_or_else(|| &plan.app.spec.command[0])
            .clone(),
        version: None,
    }
}

fn record_revision(
    plan: &Plan<'_>,
    is_ready: bool,
    progress: Option<Progress>,
    status: &mut Status,
) {
    let image = image(plan);
    let target = target(plan);
    status.rollout = None;
    if is_ready {
        let tag = image.and_then(|it| it.split('@').next()?.rsplit('/').next()?.split_once(':'));
        status.current_version = tag.map(|(_, tag)| tag.into());
        status.stable = Some(target);
        if !status.internal.stable_templates.contains(&plan.revision) {
            status.internal.earlier_templates = std::mem::replace(
                &mut status.internal.stable_templates,
                vec![plan.revision.clone()],
            );
        }
    } else if progress.is_some() || status.stable.is_some() && !plan.is_updated() {
        status.rollout = Some(Rollout {
            target,
            updated: updated(plan),
            progress,
        });
    }
}

fn service_url(plan: &Plan<'_>) -> Option<String> {
    let (owner, port) = (&plan.app.owner, plan.app.spec.port);
    if !plan.app.is_local() {
        return Some(format!(
            "http://{}.{}.svc:{port}",
            owner.base_name(),
            owner.namespace()
        ));
    }
    let mut objects = plan.observed.objects.iter();
    let service = json!(objects.find(|it| it.kind() == "Service")?);
    Some(format!(
        "http://{}:{}",
        proxy_address(&service)?,
        proxy_port(&service)?
    ))
}

fn process_urls(plan: &Plan<'_>) -> Vec<String> {
    // `quorate up` moves a pod to another port if its own is in use.
    let urls = active_pods(plan.observed).filter_map(|(_, pod)| {
        let port = pod
            .spec
            .as_ref()?
            .containers
            .first()?
            .ports
            .as_ref()?
            .first()?
            .container_port;
        Some(format!(
            "http://{}:{port}",
            pod.status.as_ref()?.pod_ip.as_ref()?
        ))
    });
    urls.collect()
}

/// Whether the autoscaler runs another number of pods than `spec.replicas`.
fn is_count_overridden(plan: &Plan<'_>) -> bool {
    let live = plan.live["spec"]["replicas"].as_i64();
    plan.app.autoscaling().is_some()
        && live.is_some_and(|count| count != i64::from(plan.app.spec.replicas))
}

fn ignored_fields(plan: &Plan<'_>) -> Vec<String> {
    let (app, spec) = (plan.app, &plan.app.spec);
    let lacks_monitor = app.monitoring().is_some() && !is_served(plan.observed, "ServiceMonitor");
    let mut fields = vec![
        ("monitoring.scrapeInterval", lacks_monitor),
        ("replicas", is_count_overridden(plan)),
    ];
    let mut reader = plan.observed.dependencies.reader();
    let is_unrestricted = spec.uses.iter().any(|it| ignores_access(it, &mut reader));
    fields.push(("uses.access", is_unrestricted));
    if app.is_local() {
        let unscheduled = Pods {
            termination_grace_period_seconds: spec.pods.termination_grace_period_seconds,
            ..Pods::default()
        };
        fields.extend([
            (
                "autoscaling",
                spec.autoscaling.as_ref().is_some_and(|it| it.enabled),
            ),
            ("httpRoute", spec.http_route.is_some()),
            ("image", spec.image.is_some()),
            ("ingress", spec.ingress.is_some()),
            ("pods", spec.pods != unscheduled),
            ("resources", spec.resources != Resources::default()),
            ("rollout", spec.rollout.is_some()),
            ("security", spec.security != Security::default()),
            ("service", spec.service != Service::default()),
            ("serviceAccountName", spec.service_account_name.is_some()),
        ]);
    }
    fields.sort_unstable();
    fields
        .into_iter()
        .filter(|(_, is_set)| *is_set)
        .map(|(name, _)| format!("spec.{name}"))
        .collect()
}
