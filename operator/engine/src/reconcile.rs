//! One reconcile of one custom resource: observe, validate, decide, apply and write the status. The operator may crash between
//! any two side effects, because the next reconcile decides again from the observed state.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{ConditionType, Status, condition, set_condition};
use quorate_plan::{
    AnyDesired, AnyKind, AnyStatus, Applied, Decision, DependencyKey, Event, Maintenance,
    ManagedCertificate, Object, Objects, Observed, Reason, Refused, Rejected,
};
use serde_json::Value;

use crate::volatile::is_equivalent;
use crate::{Expectations, Host, HostError, Key, Snapshot, bindings};

#[derive(Clone, Debug, PartialEq)]
pub enum ReconcileOutcome {
    /// The resource does not exist.
    Gone,
    /// The resource is invalid. Its status says why, and only bindings, backups and certificate renewal continue.
    Rejected(String),
    /// Everything that was decided was done.
    Done {
        /// The requeue delay.
        requeue_after: Duration,
        /// What was refused, for metrics.
        refusals: Vec<Refused>,
        /// The names of the actions that were carried out, for metrics.
        actions: Vec<&'static str>,
        /// Whether a rollout is waiting for the user's command.
        awaits_approval: bool,
        /// The name of the refusal that keeps scheduled experiments from beginning.
        chaos_refused_by: Option<String>,
    },
}

/// Reconciles one resource.
///
/// 1. Observe the resource, its objects and its members, and compare them with the expectations.
/// 2. Validate the spec (pure). For an application, read its dependencies and write its bindings.
///    For members, take the next step of a change of credentials.
/// 3. Decide the stage, the actions and the status (pure).
/// 4. Emit events before acting, so that they are not lost if the process dies after an action.
/// 5. Build the stage's objects (pure, infallible) and apply them in order.
/// 6. Execute the actions in order, stopping at the first failure.
/// 7. Apply the Prometheus rules and publish the binding. A failure here does not block repairs.
/// 8. Write the status last, because it depends on the applied objects. It is written even after a failure.
///
/// # Errors
/// The first failure of the host; call again after a pause.
pub async fn reconcile<H: Host>(
    host: &mut H,
    kind: &dyn AnyKind,
    key: &Key,
    expectations: &mut Expectations,
) -> Result<ReconcileOutcome, HostError> {
    expectations.unsettle();
    let Some(mut seen) = host.observe(kind, key).await? else {
        return Ok(ReconcileOutcome::Gone);
    };
    seen.observed.unobserved_writes = expectations.unobserved_writes(&seen);

    let desired = match kind.validate(&seen.resource, &host.env()) {
        Ok(desired) => desired,
        Err(rejected) => return reject(host, kind, expectations, &seen, rejected).await,
    };
    let mut bound = Ok(());
    if !kind.has_members() {
        let changes = bindings::changes(host, &*desired, &mut seen.observed).await?;
        bound = bindings::write(host, &*desired, changes, &mut seen.observed.dependencies).await;
    }
    let is_paused = seen.resource["spec"]["paused"] == true;
    let paused = is_paused.then(|| seen.clone());
    let mut overlap = Ok(None);
    if !is_paused && desired.metadata().deletion_timestamp.is_none() {
        overlap = bindings::advance_overlap(host, &*desired, &mut seen.observed).await;
    }
    // Members that restart without the overlap would lock the bound clients out.
    if let Err(failure) = &overlap
        && desired.turns_on_authentication(&seen.observed)
    {
        emit_new_events(host, expectations, failure.event().as_slice()).await;
        return Err(failure.clone());
    }
    let dependencies = seen.observed.dependencies.clone();
    bindings::read(host, &mut seen.observed, |_, reader| {
        desired.request_certificates(reader)
    })
    .await?;
    let now = host.now();
    let mut decision = desired.decide(&seen.observed, now);
    let schedule = expectations.schedule(
        &*desired,
        &mut seen.observed,
        &decision,
        kind.volatile(),
        now,
    );
    let steady = schedule.is_settled.then(|| {
        let members: Vec<_> = seen.observed.members.values().cloned().collect();
        let idle = decision
            .is_idle()
            .then(|| seen.observed.dependencies.clone());
        (members, idle)
    });

    let mut ongoing: Vec<_> = decision.refusals.iter().map(Refused::event).collect();
    emit_new_events(host, expectations, &decision.events).await;
    emit_new_events(host, expectations, &ongoing).await;
    let done = match bound {
        Ok(()) => execute(host, expectations, &*desired, &mut decision, seen.observed).await,
        Err(failure) => Err(failure),
    };
    if let Err(failure) = &done {
        let refused: Vec<_> = failure.event().into_iter().collect();
        emit_new_events(host, expectations, &refused).await;
        // Retries repeat these events only if they change.
        ongoing.extend(decision.events.iter().cloned().chain(refused));
    }
    let rules = apply_rules(host, expectations, &*desired, &decision).await;
    let status = decision.status.common();
    let is_overlapping = match (&paused, overlap) {
        (Some(seen), _) => bindings::maintain(host, kind, seen, status).await,
        (None, Ok(Some(report))) => {
            let is_in_progress = report.is_in_progress();
            report.write_to(status, now);
            Ok(is_in_progress)
        }
        (None, other) => other.map(|_| false),
    };
    let mut published = is_overlapping.clone().map(drop);
    if kind.has_members() && decision.stage.is_some() && published.is_ok() {
        published = bindings::publish(host, &*desired, dependencies).await;
    }
    for failure in [&rules, &published]
        .into_iter()
        .filter_map(|it| it.as_ref().err())
    {
        let refused: Vec<_> = failure.event().into_iter().collect();
        emit_new_events(host, expectations, &refused).await;
        ongoing.extend(refused);
    }
    expectations.set_ongoing_events(ongoing);
    let mut status = decision.status;
    match &done {
        Ok(applied) => desired.finish_status(applied, status.common()),
        Err(failure) => {
            set_failure_conditions(status.common(), &seen.resource, failure, host.now())
        }
    }
    let rollout = status.common().rollout.as_ref();
    let progress = rollout.and_then(|rollout| rollout.progress.as_ref());
    let awaits_approval = progress.is_some_and(|progress| progress.phase.needs_user_action());
    let is_current = write_status_if_due(
        host,
        expectations,
        &seen.resource,
        status.json(),
        kind.volatile(),
    )
    .await?;
    done?;
    if let Some((members, idle)) = steady
        && rules.is_ok()
        && published.is_ok()
        && is_overlapping == Ok(false)
    {
        expectations.settle(members, idle, is_current, now);
    }
    Ok(ReconcileOutcome::Done {
        requeue_after: schedule.requeue_after,
        actions: decision
            .actions
            .iter()
            .map(quorate_plan::Action::name)
            .collect(),
        refusals: decision.refusals,
        awaits_approval,
        chaos_refused_by: status.common().chaos_refused_by.take(),
    })
}

async fn execute<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    desired: &dyn AnyDesired,
    decision: &mut Decision<Box<dyn AnyStatus>>,
    observed: Observed,
) -> Result<Objects<Applied>, HostError> {
    if decision.stage.is_some() {
        let removed = desired.removed_tokens(&observed);
        for secret in &removed.to_replace {
            host.delete_token(secret).await?;
            host.ensure_token(secret).await?;
        }
        for secret in &removed.to_delete {
            host.delete_token(secret).await?;
        }
        decision.status.set_removed_tokens(removed.remaining);
    }
    let applied = apply(host, expectations, desired, decision, observed).await?;
    for action in &decision.actions {
        expectations.before_action(action, host.now());
        host.run_action(action).await?;
        expectations.after_action(action);
    }
    if let Some(run) = &decision.analysis {
        host.create_analysis_run(run).await?;
    }
    Ok(applied)
}

/// Sets the conditions for errors that only the user can fix. Other errors are transient.
fn set_failure_conditions(
    status: &mut Status,
    resource: &Value,
    failure: &HostError,
    now: Timestamp,
) {
    if matches!(failure, HostError::Refused(_)) {
        return;
    }
    let Some(Event {
        reason, message, ..
    }) = failure.event()
    else {
        return;
    };
    // Update the stored conditions, to preserve their transition times.
    let before = resource["status"]["conditions"].clone();
    let mut conditions = serde_json::from_value(before).unwrap_or_default();
    let generation = resource["metadata"]["generation"].as_i64();
    for current in &mut status.conditions {
        // A serving resource stays Ready. Otherwise this error becomes the reason that `kubectl get` shows.
        let (type_, holds) = match current.type_.as_str() {
            "Degraded" => (ConditionType::Degraded, true),
            "Ready" if current.status == "False" => (ConditionType::Ready, false),
            _ => continue,
        };
        let now = Time(now);
        set_condition(
            &mut conditions,
            type_,
            holds,
            reason.name(),
            &message,
            generation,
            now,
        );
        if let Some(failure_condition) = condition(&conditions, type_) {
            current.clone_from(failure_condition);
        }
    }
    // Without this, kstatus would take `Ready` to mean that the denied change was applied.
    let type_ = ConditionType::Reconciling;
    set_condition(
        &mut conditions,
        type_,
        true,
        reason.name(),
        &message,
        generation,
        Time(now),
    );
    status
        .conditions
        .extend(condition(&conditions, type_).cloned());
}

/// Writes the status if that is due. Returns whether the stored status was current already.
async fn write_status_if_due<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    resource: &Value,
    status: Value,
    volatile: &[&str],
) -> Result<bool, HostError> {
    let is_current = resource["status"] == status;
    if expectations.should_write_status(resource, &status, volatile, host.now()) {
        let version = if is_equivalent(&resource["status"], &status, volatile) {
            host.write_counters(resource, status).await?
        } else {
            host.write_status(status).await?
        };
        expectations.status_written(version, host.now());
    }
    Ok(is_current)
}

/// Applies the stage. Without one, returns the observed objects, so that a paused resource still reports status.
async fn apply<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    desired: &dyn AnyDesired,
    decision: &Decision<Box<dyn AnyStatus>>,
    observed: Observed,
) -> Result<Objects<Applied>, HostError> {
    let Some(stage) = &decision.stage else {
        let sets = observed
            .stateful_sets
            .into_values()
            .map(Object::StatefulSet);
        return Ok(Objects::applied(
            observed.objects.into_iter().chain(sets).collect(),
        ));
    };
    renew_certificates(host, expectations, &desired.certificates()).await?;
    for secret in desired.token_secrets() {
        host.ensure_token(&secret).await?;
    }
    let mut applied = Vec::new();
    for object in desired.build_observed(stage, &observed) {
        let object = host.apply(object).await?;
        expectations.record_applied(&object);
        applied.push(object);
    }
    Ok(Objects::applied(applied))
}

async fn renew_certificates<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    certificates: &[ManagedCertificate],
) -> Result<(), HostError> {
    expectations.certificate_due = None;
    for (index, certificate) in certificates.iter().enumerate() {
        let Some(issued) = host.ensure_certificate(certificate).await? else {
            continue;
        };
        let due = expectations
            .certificate_due
            .into_iter()
            .chain(issued.next_change);
        expectations.certificate_due = due.min();
        // The resource has one ConfigMap for its CAs.
        if index > 0 {
            continue;
        }
        let trusted = match &certificate.ca_bundle {
            Some(name) => {
                let bundle = host.read(&DependencyKey::secret(name)).await?;
                bundle.and_then(|it| serde_json::from_value(it).ok())
            }
            None => Some(issued.secret),
        };
        if let Some(authority) = trusted.and_then(|it| certificate.config_map(&it)) {
            host.apply(authority).await?;
        }
    }
    Ok(())
}

/// Applies the Prometheus rules if they are due. A failure is retried and blocks nothing else.
async fn apply_rules<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    desired: &dyn AnyDesired,
    decision: &Decision<Box<dyn AnyStatus>>,
) -> Result<(), HostError> {
    let generation = desired.metadata().generation;
    let Some(form) = host.rules_format().filter(|_| decision.stage.is_some()) else {
        return Ok(());
    };
    if expectations.are_rules_current(generation, host.now()) {
        return Ok(());
    }
    let slo = desired.slo().with_options(host.rule_options());
    host.apply(slo.object(form)).await?;
    expectations.record_rules_applied(generation, host.now());
    Ok(())
}

/// Emits the events that are not ongoing. Events are best effort, so errors are ignored.
async fn emit_new_events<H: Host>(host: &mut H, expectations: &Expectations, events: &[Event]) {
    for event in events
        .iter()
        .filter(|event| expectations.is_new_event(event))
    {
        let _ = host.emit(event).await;
    }
}

async fn reject<H: Host>(
    host: &mut H,
    kind: &dyn AnyKind,
    expectations: &mut Expectations,
    seen: &Snapshot,
    rejected: Rejected,
) -> Result<ReconcileOutcome, HostError> {
    let text = rejected.to_string();
    let event = Event {
        warning: true,
        reason: Reason::INVALID_SPEC,
        message: text.clone(),
    };
    let (Snapshot { resource, observed }, now) = (seen, host.now());
    let maintenance = kind
        .maintenance(resource, &host.env(), observed, now)
        .unwrap_or_default();
    let done = maintain(host, expectations, &maintenance).await;
    let mut events = vec![event];
    events.extend_from_slice(&maintenance.events);
    events.extend(done.as_ref().err().and_then(HostError::event));
    let mut status = match rejected {
        Rejected::Invalid(errors) => kind.invalid_status(resource, &errors, observed, now),
        Rejected::Schema(_) => None,
    };
    if let Some(status) = &mut status {
        maintenance.report_reset(status.common());
    }
    let is_overlapping = match &mut status {
        Some(status) => bindings::maintain(host, kind, seen, status.common()).await,
        None => Ok(false),
    };
    events.extend(is_overlapping.as_ref().err().and_then(HostError::event));
    emit_new_events(host, expectations, &events).await;
    expectations.set_ongoing_events(events);
    let mut status = status.map_or_else(|| resource["status"].clone(), |status| status.json());
    if let Some(backup) = &maintenance.backup {
        status["backup"] = serde_json::json!(backup);
    }
    let is_current =
        write_status_if_due(host, expectations, resource, status, kind.volatile()).await?;
    done?;
    // A backup and the end of an overlap become due without any change in the observation.
    if !is_overlapping? && maintenance.backup.is_none() {
        let members = observed.members.values().cloned().collect();
        expectations.settle(members, None, is_current, now);
    }
    Ok(ReconcileOutcome::Rejected(text))
}

async fn maintain<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    maintenance: &Maintenance,
) -> Result<(), HostError> {
    renew_certificates(host, expectations, &maintenance.certificates).await?;
    for config_map in &maintenance.config_maps {
        host.apply(config_map.clone()).await?;
    }
    for action in &maintenance.actions {
        host.run_action(action).await?;
    }
    Ok(())
}
