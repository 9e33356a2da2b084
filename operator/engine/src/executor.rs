//! Makes the writes of one reconcile. It records each failure, and goes on with the writes whose
//! [prerequisites](crate::prerequisites) are still met.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use quorate_api::Status;
use quorate_plan::{
    Action, AnyDesired, AnyStatus, Applied, Decision, DependencyKey, Event, Leadership,
    Maintenance, ManagedCertificate, Object, Objects, Observed, RemovedTokens,
};
use quorate_wire::BACKUP_REQUEST;

use crate::expectations::Expectations;
use crate::failures::{Attempt, Operation};
use crate::host::{Host, HostError};
use crate::prerequisites::{self, Prerequisite};

/// A decision is outdated once failed calls have delayed it by this long.
const MAX_TIME_LOST: Duration = Duration::from_secs(5);

/// Runs a call as an [`Operation`] of an [`Executor`], unless its retry with this input is not due.
/// It is a macro because the call borrows the executor's host.
macro_rules! attempt {
    ($executor:expr, $operation:expr, $input:expr, $call:expr) => {{
        let attempt = $executor.begin($operation, $input);
        match attempt {
            Ok(attempt) => {
                let result = $call.await;
                $executor.end(attempt, result)
            }
            Err(error) => Err(error),
        }
    }};
}
pub(crate) use attempt;

pub(crate) struct Executor<'a, H> {
    pub host: &'a mut H,
    pub expectations: &'a mut Expectations,
    /// The names of the actions that succeeded.
    pub executed: Vec<&'static str>,
    missing: BTreeSet<Prerequisite>,
}

impl<'a, H: Host> Executor<'a, H> {
    pub fn new(host: &'a mut H, expectations: &'a mut Expectations) -> Self {
        Self {
            host,
            expectations,
            executed: Vec::new(),
            missing: BTreeSet::new(),
        }
    }

    pub fn begin(&mut self, operation: Operation, input: &dyn Debug) -> Result<Attempt, HostError> {
        let now = self.host.now();
        self.expectations.failures.begin(operation, input, now)
    }

    pub fn end<T>(
        &mut self,
        attempt: Attempt,
        result: Result<T, HostError>,
    ) -> Result<T, HostError> {
        let failures = &mut self.expectations.failures;
        failures.end(attempt, result.as_ref().err(), self.host.now());
        if failures.time_lost() > MAX_TIME_LOST {
            self.missing.insert(Prerequisite::FreshObservation);
        }
        result
    }

    /// Records that objects or Secrets were not written.
    pub fn set_missing(&mut self, prerequisites: &[Prerequisite]) {
        self.missing.extend(prerequisites);
        self.missing.insert(Prerequisite::AllObjects);
    }

    pub fn has(&self, prerequisites: &[Prerequisite]) -> bool {
        !prerequisites.iter().any(|it| self.missing.contains(it))
    }

    /// Carries out a decision. Returns the objects as they are now.
    pub async fn execute(
        &mut self,
        desired: &dyn AnyDesired,
        decision: &mut Decision<Box<dyn AnyStatus>>,
        observed: &Observed,
    ) -> Objects<Applied> {
        let mut objects = Vec::new();
        if let Some(stage) = &decision.stage {
            self.write_secrets(desired, &mut *decision.status, observed)
                .await;
            for object in desired.build_observed(stage, observed) {
                let status = decision.status.common();
                objects.extend(self.apply(object, observed, status).await);
            }
        } else {
            // A paused resource still reports its status.
            objects.clone_from(&observed.objects);
            let sets = observed.stateful_sets.values().cloned();
            objects.extend(sets.map(Object::StatefulSet));
        }
        self.run_actions(&decision.actions, observed).await;
        if let Some(run) = &decision.analysis
            && self.has(prerequisites::SPEC_CHANGE)
        {
            let _ = attempt!(
                self,
                Operation::AnalysisRun,
                &run.metadata.name,
                self.host.create_analysis_run(run)
            );
        }
        Objects::applied(objects)
    }

    /// Carries out the work that continues while the spec is invalid.
    pub async fn maintain(&mut self, maintenance: &Maintenance, observed: &Observed) {
        self.renew_certificates(&maintenance.certificates).await;
        let status = Status::default();
        for config_map in &maintenance.config_maps {
            self.apply(config_map.clone(), observed, &status).await;
        }
        self.run_actions(&maintenance.actions, observed).await;
    }

    async fn write_secrets(
        &mut self,
        desired: &dyn AnyDesired,
        status: &mut dyn AnyStatus,
        observed: &Observed,
    ) {
        let removed = desired.removed_tokens(observed);
        let revoked = attempt!(
            self,
            Operation::RevokeTokens,
            &removed,
            revoke_tokens(self.host, &removed)
        );
        match revoked {
            Ok(()) => status.set_removed_tokens(removed.remaining),
            // Once the template drops a token, only the status would know that it is to be revoked.
            Err(_) if !removed.to_replace.is_empty() => {
                self.set_missing(&[Prerequisite::Credentials]);
            }
            Err(_) => {}
        }
        self.renew_certificates(&desired.certificates()).await;
        for secret in desired.token_secrets() {
            let operation = Operation::Token(secret.name().to_owned());
            let ensured = attempt!(self, operation, &secret, self.host.ensure_token(&secret));
            if ensured.is_err() {
                self.set_missing(&[Prerequisite::Credentials]);
            }
        }
    }

    async fn renew_certificates(&mut self, certificates: &[ManagedCertificate]) {
        self.expectations.certificate_due = None;
        for (index, certificate) in certificates.iter().enumerate() {
            let operation = Operation::Certificate(certificate.name.clone());
            // The resource has one ConfigMap for its CAs.
            let publishes_ca = index == 0;
            let renewed = attempt!(
                self,
                operation,
                certificate,
                self.renew_certificate(certificate, publishes_ca)
            );
            match renewed {
                Ok(()) | Err(HostError::DriftUnchecked(_)) => {}
                Err(_) => self.set_missing(&[Prerequisite::Certificates]),
            }
        }
    }

    async fn renew_certificate(
        &mut self,
        certificate: &ManagedCertificate,
        publishes_ca: bool,
    ) -> Result<(), HostError> {
        let Some(issued) = self.host.ensure_certificate(certificate).await? else {
            return Ok(());
        };
        let due = &mut self.expectations.certificate_due;
        *due = (*due).into_iter().chain(issued.next_change).min();
        if !publishes_ca {
            return Ok(());
        }
        let trusted = match &certificate.ca_bundle {
            Some(name) => {
                let bundle = self.host.read(&DependencyKey::secret(name)).await?;
                bundle.and_then(|it| serde_json::from_value(it).ok())
            }
            None => Some(issued.secret),
        };
        if let Some(authority) = trusted.and_then(|it| certificate.config_map(&it)) {
            self.host.apply(authority).await?;
        }
        Ok(())
    }

    /// Returns the applied object, or else the observed one.
    async fn apply(
        &mut self,
        object: Object,
        observed: &Observed,
        status: &Status,
    ) -> Option<Object> {
        let mut is_unchanged = false;
        if self.has(prerequisites::of_object(&object, observed, status)) {
            let operation = Operation::Apply(object.kind(), object.name().to_owned());
            let result = attempt!(
                self,
                operation.clone(),
                &object,
                self.host.apply(object.clone())
            );
            match result {
                Ok(applied) => {
                    self.expectations.record_applied(&applied);
                    return Some(applied);
                }
                Err(HostError::DriftUnchecked(_)) => is_unchanged = true,
                // A conflict that lasts says nothing about the observation, unless it is the workload's.
                Err(HostError::Conflict(_))
                    if prerequisites::is_workload(&object)
                        || !self.expectations.failures.is_reported(&operation) =>
                {
                    self.missing.insert(Prerequisite::FreshObservation);
                }
                Err(_) => {}
            }
        }
        let missing = prerequisites::provided_by(&object, observed, is_unchanged);
        if !is_unchanged || !missing.is_empty() {
            self.set_missing(missing);
        }
        if prerequisites::is_workload(&object) {
            self.missing.insert(Prerequisite::AdmittedWorkloads);
        }
        prerequisites::live(&object, observed)
    }

    async fn run_actions(&mut self, actions: &[Action], observed: &Observed) {
        for action in actions {
            let needs = prerequisites::of_action(action, observed);
            let is_done = self.has(needs)
                && attempt!(self, operation(action), action, self.run_action(action)).is_ok();
            if !is_done && needs.contains(&Prerequisite::EarlierActions) {
                self.missing.insert(Prerequisite::EarlierActions);
            }
        }
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        self.expectations.before_action(action, self.host.now());
        self.host.run_action(action).await?;
        self.expectations.after_action(action);
        self.executed.push(action.name());
        Ok(())
    }

    /// Applies the Prometheus rules if they are due.
    pub async fn apply_rules(&mut self, desired: &dyn AnyDesired) {
        let generation = desired.metadata().generation;
        let Some(format) = self.host.rules_format() else {
            return;
        };
        if self
            .expectations
            .are_rules_current(generation, self.host.now())
        {
            return;
        }
        let options = self.host.rule_options();
        let applied = attempt!(self, Operation::Rules, &generation, {
            let rules = desired.slo().with_options(options).object(format);
            self.host.apply(rules)
        });
        if applied.is_ok() {
            self.expectations
                .record_rules_applied(generation, self.host.now());
        }
    }

    /// Emits the events that are not ongoing.
    pub async fn emit_new_events(&mut self, events: &[Event]) {
        for event in events {
            if self.expectations.is_new_event(event) {
                self.emit(event).await;
            }
        }
    }

    /// Reports an election or a lost quorum.
    pub async fn emit_leadership(&mut self, current: Option<Leadership>) {
        let Some(current) = current else { return };
        let known = &mut self.expectations.leadership;
        let event = known.as_ref().and_then(|it| current.event_after(it));
        if known.is_some() || matches!(current, Leadership::Elected { .. }) {
            *known = Some(current);
        }
        if let Some(event) = event {
            self.emit(&event).await;
        }
    }

    pub async fn emit_failure_events(&mut self) {
        for event in self.expectations.failures.take_events() {
            self.emit(&event).await;
        }
    }

    /// A failure delays nothing else. [`Self::retry_event`] reports it if it lasts.
    async fn emit(&mut self, event: &Event) {
        if self.host.emit(event).await.is_err() {
            let unwritten = &mut self.expectations.unwritten_event;
            unwritten.get_or_insert_with(|| event.clone());
        }
    }

    pub async fn retry_event(&mut self) {
        if let Some(event) = self.expectations.unwritten_event.clone()
            && attempt!(self, Operation::Event, &event, self.host.emit(&event)).is_ok()
        {
            self.expectations.unwritten_event = None;
        }
    }
}

async fn revoke_tokens<H: Host>(host: &mut H, removed: &RemovedTokens) -> Result<(), HostError> {
    for secret in &removed.to_replace {
        host.delete_token(secret).await?;
        host.ensure_token(secret).await?;
    }
    for secret in &removed.to_delete {
        host.delete_token(secret).await?;
    }
    Ok(())
}

fn operation(action: &Action) -> Operation {
    let target = match action {
        Action::AdminRequest { pod, request, .. } if request.name == BACKUP_REQUEST => {
            return Operation::Backup(pod.clone());
        }
        Action::AdminRequest { pod: name, .. }
        | Action::MarkClaim { name, .. }
        | Action::LabelClaim { name, .. }
        | Action::GrowClaim { name, .. }
        | Action::OwnPod { name, .. }
        | Action::OrphanSet { name, .. }
        | Action::PatchRolloutStatus { name, .. }
        | Action::DeleteClaim { name, .. }
        | Action::DeletePod { name, .. } => name.clone(),
        Action::DeleteObject { kind, name, .. } => format!("{kind} {name}"),
    };
    Operation::Action(action.name(), target)
}
