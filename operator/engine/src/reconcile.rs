//! One reconcile of one custom resource: observe, validate, decide, apply and write the status. The operator may crash between
//! any two side effects, because the next reconcile decides again from the observed state.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_api::UNOBSERVED_GENERATION;
use quorate_plan::slo::{PodCounts, ResourceState};
use quorate_plan::{
    AnyDesired, AnyKind, AnyStatus, Decision, Env, Event, Health, Reason, Refused, Rejected,
};
use serde_json::{Value, json};

use crate::executor::{Executor, attempt};
use crate::failure_causes::{self, stored_conditions};
use crate::failures::Operation;
use crate::prerequisites::Prerequisite;
use crate::volatile::is_equivalent;
use crate::{Expectations, Host, HostError, Key, Snapshot, bindings};

#[derive(Clone, Debug, PartialEq)]
pub enum ReconcileOutcome {
    /// The resource does not exist.
    Gone,
    /// The resource is invalid. Its status says why, and only bindings, backups and certificate renewal continue.
    Rejected(String),
    /// The decision was carried out, as far as `failure` allowed, and the status is written.
    Done {
        /// The requeue delay.
        requeue_after: Duration,
        /// What was refused, for metrics.
        refusals: Vec<Refused>,
        /// The names of the actions that were carried out, for metrics.
        actions: Vec<&'static str>,
        /// The name of the refusal that keeps scheduled experiments from beginning.
        chaos_refused_by: Option<String>,
        /// The error of an operation that failed, for logs and metrics.
        failure: Option<HostError>,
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
/// 6. Execute the actions in order.
/// 7. Apply the Prometheus rules and publish the binding.
/// 8. Write the status last, because it depends on the applied objects.
///
/// A failed write stops only the writes that depend on it. Any failure that lasts is reported in
/// the conditions and in a warning event.
///
/// # Errors
/// If the resource cannot be observed, or its status cannot be written; call again after a pause.
pub async fn reconcile<H: Host>(
    host: &mut H,
    kind: &dyn AnyKind,
    key: &Key,
    expectations: &mut Expectations,
) -> Result<ReconcileOutcome, HostError> {
    expectations.unsettle();
    expectations.failures.begin_reconcile();
    let mut executor = Executor::new(host, expectations);
    let result = run(&mut executor, kind, key).await;
    let now = executor.host.now();
    let failures = &mut executor.expectations.failures;
    failures.record(Operation::Reconcile, result.as_ref().err(), now);
    if failures.is_reported(&Operation::Reconcile) {
        // The caller logs the first error, and this one is likely to be the same.
        let _ = report_abort(&mut executor, key).await;
    }
    result
}

async fn run<H: Host>(
    executor: &mut Executor<'_, H>,
    kind: &dyn AnyKind,
    key: &Key,
) -> Result<ReconcileOutcome, HostError> {
    let Some(mut seen) = observe(executor, kind, key).await? else {
        return Ok(ReconcileOutcome::Gone);
    };
    let validated = validate(kind, &seen.resource, &executor.host.env());
    let wanted = validated.as_ref().ok().and_then(|it| it.wanted_pods());
    executor.expectations.pods = Some(PodCounts::of(&seen.observed, wanted, executor.host.now()));
    let desired = match validated {
        Ok(desired) => desired,
        Err(rejected) => return reject(executor, kind, &seen, rejected).await,
    };
    let generation = desired.metadata().generation;
    if !kind.has_members() {
        let changes = bindings::changes(executor.host, &*desired, &mut seen.observed).await?;
        let dependencies = &mut seen.observed.dependencies;
        let bound = attempt!(
            executor,
            Operation::Bindings,
            &generation,
            bindings::write(executor.host, &*desired, changes, dependencies)
        );
        if bound.is_err() {
            executor.set_missing(&[Prerequisite::Credentials]);
        }
    }
    let is_paused = seen.resource["spec"]["paused"] == true;
    let paused = is_paused.then(|| seen.clone());
    let mut overlap = Ok(None);
    if !is_paused && desired.metadata().deletion_timestamp.is_none() {
        overlap = attempt!(
            executor,
            Operation::Overlap,
            &generation,
            bindings::advance_overlap(executor.host, &*desired, &mut seen.observed)
        );
    }
    // Members that restart without the overlap would lock the bound clients out.
    if overlap.is_err() && desired.turns_on_authentication(&seen.observed) {
        executor.set_missing(&[Prerequisite::Credentials]);
    }
    let dependencies = seen.observed.dependencies.clone();
    let mut decision = decide(executor, &*desired, &mut seen).await;
    let now = executor.host.now();
    let schedule = executor.expectations.schedule(
        &*desired,
        &mut seen.observed,
        &decision,
        kind.volatile(),
        now,
    );

    let mut ongoing: Vec<_> = decision.refusals.iter().map(Refused::event).collect();
    executor.emit_new_events(&decision.events).await;
    executor.emit_new_events(&ongoing).await;
    let objects = executor
        .execute(&*desired, &mut decision, &seen.observed)
        .await;
    if executor.expectations.failures.current().next().is_some() {
        // Retries repeat these events only if they change.
        ongoing.extend(decision.events.iter().cloned());
    }
    executor.expectations.set_ongoing_events(ongoing);
    // After the actions, because a dry run takes an earlier event as their reason.
    executor.emit_leadership(decision.leadership.take()).await;
    if decision.stage.is_some() {
        executor.apply_rules(&*desired).await;
    }
    let status = decision.status.common();
    let is_overlapping = match (&paused, overlap) {
        (Some(seen), _) => attempt!(
            executor,
            Operation::Overlap,
            &generation,
            bindings::maintain(executor.host, kind, seen, status)
        ),
        (None, Ok(Some(report))) => {
            let is_in_progress = report.is_in_progress();
            report.write_to(status, now);
            Ok(is_in_progress)
        }
        (None, other) => other.map(|_| false),
    };
    if kind.has_members() && decision.stage.is_some() && is_overlapping.is_ok() {
        let _ = attempt!(
            executor,
            Operation::Bindings,
            &generation,
            bindings::publish(executor.host, &*desired, dependencies)
        );
    }

    let is_idle = decision.is_idle();
    let mut status = decision.status;
    let selector = status.common().selector.clone();
    let mut health = decision.health;
    desired.finish_status(&objects, status.common(), &mut health);
    if !executor.has(&[Prerequisite::AllObjects]) {
        // Hosts take the selector to mean that every object has existed.
        status.common().selector = selector;
    }
    end_writes(executor, &seen.resource).await;
    write_conditions(executor, health, &mut status.common().conditions);
    let is_current = write_status_if_due(
        executor.host,
        executor.expectations,
        &seen.resource,
        status.json(),
        kind.volatile(),
    )
    .await?;

    let failures = &executor.expectations.failures;
    let failure = failures.current().next().map(|it| it.error.clone());
    let mut requeue_after = schedule.requeue_after;
    if !failures.is_empty() {
        requeue_after = failures.requeue_delay(executor.host.now());
    } else if schedule.is_settled && is_overlapping == Ok(false) {
        let members = seen.observed.members.into_values().collect();
        let idle = is_idle.then_some(seen.observed.dependencies);
        executor.expectations.settle(members, idle, is_current, now);
    }
    Ok(ReconcileOutcome::Done {
        requeue_after,
        actions: std::mem::take(&mut executor.executed),
        refusals: decision.refusals,
        chaos_refused_by: status.common().chaos_refused_by.take(),
        failure,
    })
}

/// The state to reconcile. That of a held resource is the one that its members run.
fn validate(
    kind: &dyn AnyKind,
    resource: &Value,
    env: &Env,
) -> Result<Box<dyn AnyDesired>, Rejected> {
    kind.validate(resource, env)
        .or_else(|rejected| match &rejected {
            Rejected::Invalid(errors) => kind.hold(resource, errors, env).ok_or(rejected),
            Rejected::Schema(_) => Err(rejected),
        })
}

/// The host's observation, with what the operator remembers of earlier reconciles.
async fn observe<H: Host>(
    executor: &mut Executor<'_, H>,
    kind: &dyn AnyKind,
    key: &Key,
) -> Result<Option<Snapshot>, HostError> {
    let Some(mut seen) = executor.host.observe(kind, key).await? else {
        return Ok(None);
    };
    seen.observed.unobserved_writes = executor.expectations.unobserved_writes(&seen);
    let failures = &mut executor.expectations.failures;
    failures.inherit(&seen.resource);
    seen.observed.backup_errors = failures.backup_errors();
    let stale = executor.host.check_observation(kind).err();
    failures.record(Operation::Refresh, stale.as_ref(), executor.host.now());
    let drift = executor.host.check_repeated_drift().err();
    failures.record(Operation::Drift, drift.as_ref(), executor.host.now());
    Ok(Some(seen))
}

/// Reads the Secrets of a change of `spec.tls`, and decides.
async fn decide<H: Host>(
    executor: &mut Executor<'_, H>,
    desired: &dyn AnyDesired,
    seen: &mut Snapshot,
) -> Decision<Box<dyn AnyStatus>> {
    let read = attempt!(
        executor,
        Operation::ReadCertificates,
        &desired.metadata().generation,
        bindings::read(executor.host, &mut seen.observed, |_, reader| {
            desired.request_certificates(reader)
        })
    );
    let mut decision = desired.decide(&seen.observed, executor.host.now());
    if read.is_err() {
        // The decision took the unread Secrets to be missing, so the change must not advance.
        let stored = seen.resource["status"]["tls"].clone();
        decision.status.common().tls = serde_json::from_value(stored).ok();
        decision
            .events
            .retain(|event| event.reason != Reason::CHANGING_TLS);
        executor.set_missing(&[Prerequisite::Certificates]);
    }
    decision
}

/// Ends the writes of a reconcile, and emits the events of their failures.
async fn end_writes<H: Host>(executor: &mut Executor<'_, H>, resource: &Value) {
    executor.retry_event().await;
    let now = executor.host.now();
    executor.expectations.failures.end_reconcile(resource, now);
    executor.emit_failure_events().await;
}

/// Writes the conditions that are stored: those of `health` with the failed operations.
fn write_conditions<H>(
    executor: &Executor<'_, H>,
    mut health: Health,
    conditions: &mut Vec<Condition>,
) {
    failure_causes::add(&executor.expectations.failures, &mut health);
    health.write(conditions);
}

/// Reports why reconciles do not get to their end. The rest of the stored status stays.
async fn report_abort<H: Host>(executor: &mut Executor<'_, H>, key: &Key) -> Result<(), HostError> {
    let Some(resource) = executor.host.observe_resource(key) else {
        return Ok(());
    };
    executor.emit_failure_events().await;
    let mut conditions = stored_conditions(&resource);
    let generation = resource["metadata"]["generation"].as_i64();
    let health = Health::new(&conditions, generation, executor.host.now());
    write_conditions(executor, health, &mut conditions);
    let mut status = resource["status"].clone();
    if status.is_null() {
        status["observedGeneration"] = json!(UNOBSERVED_GENERATION);
    }
    status["conditions"] = json!(conditions);
    write_status_if_due(executor.host, executor.expectations, &resource, status, &[])
        .await
        .map(drop)
}

/// Writes the status if that is due. Returns whether the stored status was current already.
async fn write_status_if_due<H: Host>(
    host: &mut H,
    expectations: &mut Expectations,
    resource: &Value,
    status: Value,
    volatile: &[&str],
) -> Result<bool, HostError> {
    // Before the write, so that alerts do not depend on it.
    let pods = expectations.pods;
    expectations.state = pods.map(|pods| ResourceState::of(resource, &status, pods));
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

async fn reject<H: Host>(
    executor: &mut Executor<'_, H>,
    kind: &dyn AnyKind,
    seen: &Snapshot,
    rejected: Rejected,
) -> Result<ReconcileOutcome, HostError> {
    let text = rejected.to_string();
    let event = Event {
        warning: true,
        reason: Reason::INVALID_SPEC,
        message: text.clone(),
    };
    let (Snapshot { resource, observed }, now) = (seen, executor.host.now());
    let maintenance = kind
        .maintenance(resource, &executor.host.env(), observed, now)
        .unwrap_or_default();
    executor.maintain(&maintenance, observed).await;
    let mut events = vec![event];
    events.extend_from_slice(&maintenance.events);
    let mut status = match rejected {
        Rejected::Invalid(errors) => kind.invalid_status(resource, &errors, observed, now),
        Rejected::Schema(_) => None,
    };
    let mut is_overlapping = Ok(false);
    if let Some((status, _)) = &mut status {
        maintenance.report_reset(status.common());
        is_overlapping = attempt!(
            executor,
            Operation::Overlap,
            &resource["metadata"]["generation"],
            bindings::maintain(executor.host, kind, seen, status.common())
        );
    }
    executor.emit_new_events(&events).await;
    executor.expectations.set_ongoing_events(events);
    end_writes(executor, resource).await;
    let mut status = match status {
        Some((mut status, health)) => {
            write_conditions(executor, health, &mut status.common().conditions);
            status.json()
        }
        None => resource["status"].clone(),
    };
    if let Some(backup) = &maintenance.backup {
        status["backup"] = json!(backup);
    }
    let expectations = &mut *executor.expectations;
    let is_current = write_status_if_due(
        executor.host,
        expectations,
        resource,
        status,
        kind.volatile(),
    )
    .await?;
    // A backup and the end of an overlap become due without any change in the observation.
    if is_overlapping == Ok(false)
        && maintenance.backup.is_none()
        && expectations.failures.is_empty()
    {
        let members = observed.members.values().cloned().collect();
        expectations.settle(members, None, is_current, now);
    }
    Ok(ReconcileOutcome::Rejected(text))
}
