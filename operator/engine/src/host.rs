//! The [`Host`] trait, through which the operator's reconcile loop does all I/O. It is implemented for Kubernetes and for local
//! processes (`quorate up`).

use std::future::Future;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use quorate_plan::slo::{RuleOptions, RulesFormat};
use quorate_plan::{
    Action, AnalysisRun, AnyKind, DependencyKey, Env, Event, ManagedCertificate, Object, Observed,
    Reason, TokenSecret,
};
use quorate_wire::Problem;
use serde_json::Value;

/// The namespace and name of a resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key {
    pub namespace: String,
    pub name: String,
}

/// A resource and its observed state.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The resource as JSON, with metadata (uid, generation, resourceVersion) and status.
    pub resource: Value,
    /// Its objects and its members' status.
    pub observed: Observed,
}

/// The Secret of an issued certificate.
pub struct IssuedSecret {
    pub secret: Secret,
    /// When the operator has to change it next.
    pub next_change: Option<Timestamp>,
}

/// A failed host operation. The next reconcile always starts from a new observation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The object or the configuration changed since it was observed (a precondition did not hold).
    #[error("{0} changed since it was observed; trying again")]
    Conflict(String),
    /// An object with that name exists and has another owner.
    #[error(
        "{0} exists and is not owned by this resource; delete or rename it. To adopt what \
         a restore or --cascade=orphan has left, annotate this resource with quorate.dev/adopt-claims=true"
    )]
    NotOwned(String),
    /// The API server denied the request, with its message. Only the user can fix that.
    #[error("{0}")]
    Denied(String),
    /// A member refused the request, with its message.
    #[error("the member refused: {0}")]
    Refused(String),
    /// The request failed, or its outcome is unknown.
    #[error("{0}")]
    Unavailable(String),
    /// The object was applied as it is wanted now, but the check for later changes has failed.
    #[error("cannot check for drift: {0}")]
    DriftUnchecked(Box<HostError>),
    /// Another client keeps changing an object that the operator restores.
    #[error("{0}")]
    RepeatedDrift(String),
}

impl HostError {
    /// The reason of the conditions and events that report this error.
    pub fn reason(&self) -> Reason {
        match self {
            HostError::NotOwned(_) => Reason::FOREIGN_OBJECT,
            HostError::Denied(_) => Reason::REQUEST_DENIED,
            HostError::Refused(_) => Reason::MEMBER_REFUSED,
            HostError::Conflict(_) | HostError::Unavailable(_) => Reason::REQUEST_FAILED,
            HostError::DriftUnchecked(cause) => cause.reason(),
            HostError::RepeatedDrift(_) => Reason::REPEATED_DRIFT,
        }
    }

    /// Whether only the user can end it, so that it is reported at once.
    pub(crate) fn is_denial(&self) -> bool {
        [
            Reason::FOREIGN_OBJECT,
            Reason::REPEATED_DRIFT,
            Reason::REQUEST_DENIED,
        ]
        .contains(&self.reason())
    }

    /// Classifies a failed member request by its problem document. Without one, the error is `Unavailable(otherwise)`.
    pub fn of_member(pod: &str, problem: Option<&Problem>, otherwise: impl ToString) -> Self {
        let Some(problem) = problem else {
            return HostError::Unavailable(otherwise.to_string());
        };
        let message = format!("{pod}: {}", problem.detail);
        match problem.status {
            409 => HostError::Conflict(message),
            // The outcome is unknown.
            504 => HostError::Unavailable(message),
            _ => HostError::Refused(message),
        }
    }
}

/// Observes and acts. Calls for one resource are made one after another; `Send` lets a host run many on threads.
pub trait Host: Send {
    /// The environment that objects are built for.
    fn env(&self) -> Env;

    /// The object type for Prometheus rules. `None` if no Prometheus reads rule objects.
    fn rules_format(&self) -> Option<RulesFormat> {
        None
    }

    /// Labels and runbook links for those rules.
    fn rule_options(&self) -> RuleOptions {
        RuleOptions::default()
    }

    /// The time.
    fn now(&self) -> Timestamp;

    /// Reads the resource, its objects and its members' status. `None` if the resource is gone.
    fn observe(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> impl Future<Output = Result<Option<Snapshot>, HostError>> + Send;

    /// Like [`Host::observe`], for a decision that will not be executed. It may omit the members
    /// and what only [`Host::apply`] needs. It may return `None` if any object has changed.
    fn observe_unchanged(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> impl Future<Output = Result<Option<Snapshot>, HostError>> + Send {
        self.observe(kind, key)
    }

    /// Observes only the resource, for the event and the status that report a failed reconcile.
    /// The default suits a host that can always observe.
    fn observe_resource(&mut self, _key: &Key) -> Option<Value> {
        None
    }

    /// Fails if a part of the observation may be outdated, for example because a watch fails.
    ///
    /// # Errors
    /// Why that part cannot be read.
    fn check_observation(&mut self, _kind: &dyn AnyKind) -> Result<(), HostError> {
        Ok(())
    }

    /// Fails while another client keeps changing an object that [`Host::apply`] restores.
    ///
    /// # Errors
    /// [`HostError::RepeatedDrift`].
    fn check_repeated_drift(&mut self) -> Result<(), HostError> {
        Ok(())
    }

    /// Creates or updates the object and returns the result. Nothing is written if nothing would change.
    /// An existing object must be owned by the resource. A StatefulSet is updated only at the uid and resourceVersion that
    /// `observe` returned, and created only if `observe` saw none.
    fn apply(&mut self, object: Object) -> impl Future<Output = Result<Object, HostError>> + Send;

    /// Creates a token's Secret unless it exists. The default suits a host that starts no real pods.
    fn ensure_token(
        &mut self,
        _secret: &TokenSecret,
    ) -> impl Future<Output = Result<(), HostError>> + Send {
        std::future::ready(Ok(()))
    }

    /// Deletes a token's Secret if it exists and [`TokenSecret::is_generated`].
    fn delete_token(
        &mut self,
        _secret: &TokenSecret,
    ) -> impl Future<Output = Result<(), HostError>> + Send {
        std::future::ready(Ok(()))
    }

    /// Issues or renews a certificate if that is due, and returns its Secret once that exists. The default suits a host that
    /// starts no real pods.
    fn ensure_certificate(
        &mut self,
        _certificate: &ManagedCertificate,
    ) -> impl Future<Output = Result<Option<IssuedSecret>, HostError>> + Send {
        std::future::ready(Ok(None))
    }

    /// Reads an object by name. The default suits a host that starts no real pods.
    fn read(
        &mut self,
        _key: &DependencyKey,
    ) -> impl Future<Output = Result<Option<Value>, HostError>> + Send {
        std::future::ready(Ok(None))
    }

    /// Creates a Secret, or replaces it if it has a resourceVersion. Returns the stored object.
    fn write_secret(
        &mut self,
        _secret: &Secret,
    ) -> impl Future<Output = Result<Value, HostError>> + Send {
        std::future::ready(Ok(Value::Null))
    }

    /// Executes one action.
    fn run_action(&mut self, action: &Action)
    -> impl Future<Output = Result<(), HostError>> + Send;

    /// Creates an AnalysisRun unless it exists. Called only on hosts that observe Argo Rollouts.
    fn create_analysis_run(
        &mut self,
        run: &AnalysisRun,
    ) -> impl Future<Output = Result<(), HostError>> + Send {
        let name = run.metadata.name.clone().unwrap_or_default();
        std::future::ready(Err(HostError::Denied(format!(
            "AnalysisRun {name}: this host does not support Argo Rollouts"
        ))))
    }

    /// Emits an event.
    fn emit(&mut self, event: &Event) -> impl Future<Output = Result<(), HostError>> + Send;

    /// Replaces the resource's status, on the resourceVersion that was observed; returns the new resourceVersion.
    fn write_status(
        &mut self,
        status: Value,
    ) -> impl Future<Output = Result<String, HostError>> + Send;

    /// Like [`Host::write_status`], for a status that differs from that of the observed resource
    /// only in volatile fields. The write need not trigger a reconcile.
    fn write_counters(
        &mut self,
        _resource: &Value,
        status: Value,
    ) -> impl Future<Output = Result<String, HostError>> + Send {
        self.write_status(status)
    }
}
