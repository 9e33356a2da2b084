//! The status of a WebApp, from its pods and from the controllers of its objects.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use quorate_api::web_app::{Security, WebAppStatus};
use quorate_api::{ConditionType, Pods, Release, Resources, Rollout, Service, Status, condition};
use serde_json::{Value, json};

use super::plan::{Hold, Plan, has_ended};
use super::uses::ignores_access;
use super::validate::{APP, is_served};
use crate::health::{Activity, Health, Rank, Readiness};
use crate::pool::stuck::{pod_failure, scheduling_failure};
use crate::pool::{Member, is_ready, report_budget};
use crate::{
    Event, Observed, Reason, ReasonMessage, Refusal, WaitLimit, proxy_address, proxy_port,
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

    let pending = pending(plan, status);
    record_revision(plan, pending.is_none(), status);
    let problem = problem(plan, now);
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
    let blocker = problem.filter(|it| it.0 != Reason::AUTOSCALING_FAILED);
    health.readiness = match pending {
        Some(work) => Readiness::NotReady(blocker.unwrap_or(work)),
        None => Readiness::Ready((Reason::AS_SPECIFIED, ready)),
    };
}

/// What keeps the resource from being Ready. The autoscaler's changes above its minimum do not.
fn pending(plan: &Plan<'_>, status: &Status) -> Option<ReasonMessage> {
    let (app, live) = (plan.app, &plan.live["status"]);
    let (ready, wanted) = (
        plan.count("readyReplicas")
            .min(status.ready_replicas.into()),
        app.min_replicas(),
    );
    let is_scaled =
        ready >= wanted.into() && (app.autoscaling().is_some() || status.replicas == wanted);
    let counts = format!("{ready} pods are ready, and {wanted} are wanted");
    Some(match &plan.hold {
        Some(Hold::Dependency(cause) | Hold::Starting(cause)) => (Reason::WAITING, cause.clone()),
        Some(Hold::Budget(refused)) => (refused.refusal.into(), refused.message.clone()),
        None if plan.is_updated() && is_scaled => return None,
        None if plan.is_observed() && live["phase"] == "Paused" => {
            let (name, namespace) = (app.owner.base_name(), app.owner.namespace());
            let command = format!("kubectl argo rollouts promote {name} -n {namespace}");
            (
                Reason::ROLLOUT_PAUSED,
                format!(
                    "Argo Rollouts paused with {}; continue with `{command}`",
                    message(live)
                ),
            )
        }
        None if status.stable.is_none() => (Reason::FORMING, counts),
        None if plan.is_updated() => (Reason::SCALING, counts),
        None => (
            Reason::UPGRADING,
            format!("{} of {} pods are updated", updated(plan), status.replicas),
        ),
    })
}

/// How long the work that [`pending`] reports may go without progress.
pub(super) fn wait_limit(plan: &Plan<'_>) -> WaitLimit {
    let live = &plan.live["status"];
    let is_analysed = live["canary"]["currentStepAnalysisRunStatus"]["status"] == "Running";
    match &plan.hold {
        _ if plan.app.spec.paused => WaitLimit::Intended,
        Some(Hold::Budget(it)) if it.refusal == Refusal::BudgetBurns => WaitLimit::Intended,
        // The used resource may be pulling images or creating volumes.
        Some(Hold::Starting(_)) => WaitLimit::Long,
        None if live["phase"] == "Paused" || is_analysed => WaitLimit::Intended,
        _ => WaitLimit::Short,
    }
}

fn updated(plan: &Plan<'_>) -> i32 {
    let count = i32::try_from(plan.count("updatedReplicas")).ok();
    count.filter(|_| plan.is_observed()).unwrap_or(0)
}

/// The cause for the `Degraded` condition.
fn problem(plan: &Plan<'_>, now: Timestamp) -> Option<ReasonMessage> {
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
    if live["status"]["abort"] == true {
        return Some((Reason::ROLLED_BACK, message(&live["status"])));
    }
    let reported =
        |reason, type_, status| Some((reason, message(find_condition(live, type_, status)?)));
    let mut unready = active_pods(plan.observed).filter(|(_, pod)| !is_ready(pod));
    unready
        .find_map(|(name, pod)| pod_problem(name, pod, plan.observed, now))
        .or_else(|| reported(Reason::POD_DENIED, "ReplicaFailure", "True"))
        .or_else(|| reported(Reason::UPGRADE_STOPPED, "InvalidSpec", "True"))
        .or_else(|| reported(Reason::UPGRADE_STOPPED, "Progressing", "False"))
        .or_else(|| unready_pod(plan, now))
        .or_else(|| {
            plan.app
                .autoscaling()
                .and(autoscaler_problem(plan.observed, now))
        })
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

/// A pod that has passed its startup probe, and is unready after it has served or run for a minute.
fn unready_pod(plan: &Plan<'_>, now: Timestamp) -> Option<ReasonMessage> {
    let (name, _) = active_pods(plan.observed)
        .filter(|(_, pod)| !is_ready(pod))
        .find(|(_, pod)| {
            let mut containers = pod
                .status
                .iter()
                .flat_map(|it| it.container_statuses.iter().flatten());
            let container = containers.find(|it| it.name == APP && it.started != Some(false));
            let since =
                container.and_then(|it| it.state.as_ref()?.running.as_ref()?.started_at.as_ref());
            let member = Member {
                pod: Some(*pod),
                ..Member::default()
            };
            since.is_some_and(|it| member.has_served() || now.duration_since(it.0).as_secs() >= 60)
        })?;
    let text = format!(
        "{name} runs but fails its readiness probe; check that it listens on $HOST and $PORT"
    );
    Some((Reason::POD_NOT_READY, text))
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

fn record_revision(plan: &Plan<'_>, is_ready: bool, status: &mut Status) {
    let spec = &plan.app.spec;
    let image = spec.image.as_ref().filter(|_| !plan.app.is_local());
    let target = Release {
        image: image.unwrap_or_else(|| &spec.command[0]).clone(),
        version: None,
    };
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
    } else if status.stable.is_some() && !plan.is_updated() {
        status.rollout = Some(Rollout {
            target,
            updated: updated(plan),
            progress: None,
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
