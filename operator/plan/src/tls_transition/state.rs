//! What `status.tls` and `spec.tls` together mean for the pods and their clients.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_api::{RolloutPhase, Status, Tls, TlsPhase, TlsSource, TlsStatus};
use serde_json::{Value, json};

use crate::common::tls::secret_name;
use crate::{Audience, Pool};

/// Annotation of a StatefulSet: a copy of `status.tls`, where the spec does not imply it.
const RECORD: &str = "quorate.dev/tls";

/// A certificate's Secret, with the settings that asked for it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Source {
    pub secret: String,
    pub spec: Tls,
}

impl Source {
    pub fn is_managed(&self) -> bool {
        self.spec.secret_name.is_none()
    }

    fn has_issuer_of(&self, spec: &Tls) -> bool {
        match &spec.secret_name {
            Some(name) => *name == self.secret,
            None => spec.issuer == self.spec.issuer && spec.cert_manager == self.spec.cert_manager,
        }
    }
}

/// The TLS configuration that a resource runs. `None` stands for plaintext on either side.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TlsState {
    /// The resource's name with its kind's tag.
    pub(super) base: String,
    pub(super) target: Option<Tls>,
    pub(super) active: Option<Source>,
    pub(super) standby: Option<Source>,
    pub(super) phase: Option<TlsPhase>,
}

impl TlsState {
    pub(crate) fn of(base: String, target: Option<&Tls>, status: Option<&Status>) -> Self {
        let named = |spec: Tls| Source {
            secret: secret_name(&spec, &base),
            spec,
        };
        let specified = Self {
            base: base.clone(),
            target: target.cloned(),
            active: target.cloned().map(named),
            ..Self::default()
        };
        let Some(status) = status else {
            return specified;
        };
        let mut state = specified.clone();
        if let Some(recorded) = &status.tls {
            let parse = |source: &TlsSource| {
                Some(Source {
                    secret: source.secret_name.clone(),
                    // An unreadable record must not be taken for plaintext.
                    spec: serde_json::from_str(&source.spec)
                        .or_else(|_| {
                            serde_json::from_value(json!({ "secretName": source.secret_name }))
                        })
                        .ok()?,
                })
            };
            state.active = recorded.active.as_ref().and_then(parse);
            state.standby = recorded.standby.as_ref().and_then(parse);
            state.phase = recorded.phase;
        } else if let Some(Ok(tls)) = running_spec(status)
            .map(|mut spec| serde_json::from_value::<Option<Tls>>(spec["tls"].take()))
        {
            state.active = tls.map(named);
        }
        // Members that never started have nothing to protect, and would never finish a phase.
        if status.stable.is_none() && status.ready_replicas == 0 && state.is_implied() {
            return state.without_cert_manager().unwrap_or(specified);
        }
        // Names and lifetimes change in place.
        for source in state.active.iter_mut().chain(&mut state.standby) {
            if let Some(target) = target.filter(|target| source.has_issuer_of(target)) {
                source.spec = target.clone();
            }
        }
        state
    }

    /// The state that uses the target at once, and only deletes cert-manager's objects. `None` if
    /// the spec does not replace cert-manager.
    fn without_cert_manager(&self) -> Option<Self> {
        let old = self.active.as_ref()?;
        let stays = (self.target.as_ref()).is_some_and(|it| it.cert_manager.is_some());
        let is_replaced = old.spec.cert_manager.is_some() && !stays && !self.is_target(Some(old));
        is_replaced.then(|| Self {
            active: self.target_source(),
            standby: Some(old.clone()),
            phase: Some(TlsPhase::Preparing),
            ..self.clone()
        })
    }

    pub(super) fn record(&self) -> TlsStatus {
        let record = |source: &Source| TlsSource {
            secret_name: source.secret.clone(),
            spec: json!(source.spec).to_string(),
        };
        TlsStatus {
            active: self.active.as_ref().map(record),
            standby: self.standby.as_ref().map(record),
            phase: self.phase,
            waiting_since: None,
        }
    }

    /// Whether the running spec alone leads to this state.
    fn is_implied(&self) -> bool {
        let mut active = self.active.iter();
        self.phase.is_none() && active.all(|it| it.secret == secret_name(&it.spec, &self.base))
    }

    /// The annotations of a StatefulSet, for [`restore`].
    pub(crate) fn annotations(&self) -> Option<BTreeMap<String, String>> {
        (!self.is_implied()).then(|| [(RECORD.into(), json!(self.record()).to_string())].into())
    }

    pub(super) fn is_target(&self, side: Option<&Source>) -> bool {
        match (side, &self.target) {
            (Some(source), Some(target)) => source.has_issuer_of(target),
            (side, target) => side.is_none() && target.is_none(),
        }
    }

    /// Two issuers cannot share a Secret, so managed certificates alternate between two names.
    pub(super) fn target_source(&self) -> Option<Source> {
        let spec = self.target.clone()?;
        let mut secret = secret_name(&spec, &self.base);
        if self.secret() == Some(secret.as_str()) {
            secret += "-alt";
        }
        Some(Source { secret, spec })
    }

    pub(crate) fn is_changing(&self) -> bool {
        self.phase.is_some() || !self.is_target(self.active.as_ref())
    }

    fn accepts_both(&self) -> bool {
        matches!(self.phase, Some(TlsPhase::Accepting | TlsPhase::Switching))
    }

    /// Whether any member may accept plaintext.
    pub(crate) fn accepts_plaintext(&self) -> bool {
        let uses_standby = self.accepts_both() || self.phase == Some(TlsPhase::Closing);
        self.active.is_none() || uses_standby && self.standby.is_none()
    }

    /// Whether the next certificate may be missing only because it has not been issued yet.
    pub(crate) fn awaits_issuer(&self) -> bool {
        self.phase == Some(TlsPhase::Preparing)
            && self.standby.as_ref().is_some_and(Source::is_managed)
    }

    /// The certificate that members present. Pods that run users' code are only clients.
    pub(crate) fn mounted(&self, is_client: bool) -> Option<&Source> {
        let standby = self
            .standby
            .as_ref()
            .filter(|_| self.accepts_both() && !is_client);
        self.active.as_ref().or(standby)
    }

    /// The certificates to issue and renew, the active one first.
    pub(crate) fn managed(&self) -> impl Iterator<Item = &Source> {
        let standby = self
            .standby
            .iter()
            .filter(|it| self.accepts_both() || self.is_target(Some(it)));
        self.active
            .iter()
            .chain(standby)
            .filter(|it| it.is_managed())
    }

    /// The Secret with the certificate, if clients use TLS.
    pub fn secret(&self) -> Option<&str> {
        Some(&self.active.as_ref()?.secret)
    }

    /// The Secret that members are about to start with, which the host validates.
    pub fn secret_to_validate(&self) -> Option<&str> {
        let next = self
            .standby
            .as_ref()
            .filter(|_| self.phase == Some(TlsPhase::Preparing) && !self.is_last_phase());
        Some(&next.or(self.mounted(false))?.secret)
    }

    pub(super) fn bundle_name(&self) -> String {
        format!("{}-ca-bundle", self.base)
    }

    /// The Secret with the CAs of both issuers, while both are trusted.
    pub(crate) fn bundle(&self) -> Option<String> {
        (self.accepts_both() && !self.accepts_plaintext()).then(|| self.bundle_name())
    }

    /// The Secret whose `ca.crt` clients must trust, if they use TLS.
    pub fn ca_secret(&self) -> Option<String> {
        self.bundle().or_else(|| self.secret().map(Into::into))
    }

    /// The ConfigMap with the same `ca.crt`, if the certificate is managed.
    pub fn ca_config_map(&self) -> Option<String> {
        self.active
            .as_ref()?
            .is_managed()
            .then(|| format!("{}-ca", self.base))
    }
}

/// The spec of a resource without `status.tls`: it never had TLS, or an older operator ran it.
fn running_spec(status: &Status) -> Option<Value> {
    let progress = status.rollout.as_ref().and_then(|it| it.progress.as_ref());
    let is_rolled_back = progress.is_some_and(|it| it.phase == RolloutPhase::RolledBack);
    let applied = status.applied_spec.as_ref().filter(|_| !is_rolled_back);
    let spec = serde_json::from_str(applied.or(status.stable_spec.as_ref())?);
    spec.ok().filter(Value::is_object)
}

/// Whether clients must be told to use TLS.
pub(crate) fn is_active(spec: Option<&Tls>, status: &Status) -> bool {
    TlsState::of(String::new(), spec, Some(status))
        .active
        .is_some()
}

pub(super) fn has_peers(pools: &[Pool]) -> bool {
    let mut ports = pools.iter().flat_map(|pool| &pool.program.ports);
    ports.any(|port| port.audience == Audience::Members)
}

/// Replaces the specified TLS settings of the pools with those of the current phase.
pub(crate) fn apply(mut pools: Vec<Pool>, status: Option<&Status>) -> Vec<Pool> {
    let state = TlsState::of(pools[0].owner.base_name(), pools[0].tls.as_ref(), status);
    // Without peers the modes do not differ, which saves a restart.
    let mode = if state.active.is_none() && has_peers(&pools) {
        "allow"
    } else {
        "prefer"
    };
    for pool in &mut pools {
        let is_client = pool.credentials.runs_user_code;
        if state.accepts_both() && state.accepts_plaintext() && !is_client {
            pool.flags.push(format!("--tls-mode={mode}"));
        }
        pool.common.tls = state.mounted(is_client).map(|it| it.spec.clone());
        pool.common.tls_state = state.clone();
    }
    pools
}

/// Recovers `status.tls` for a resource that was restored or adopted without its status.
pub(crate) fn restore(resource: &mut Value, sets: &BTreeMap<String, StatefulSet>) {
    let mut records = sets
        .values()
        .filter_map(|set| set.metadata.annotations.as_ref()?.get(RECORD));
    if resource["status"]["tls"].is_null()
        && let Some(record) = records.find_map(|it| serde_json::from_str::<TlsStatus>(it).ok())
    {
        resource["status"]["tls"] = json!(record);
    }
}
