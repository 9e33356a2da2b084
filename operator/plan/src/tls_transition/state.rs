//! What `status.tls` and `spec.tls` together mean for the pods and their clients.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_api::{RolloutPhase, Status, Tls, TlsClients, TlsPhase, TlsSource, TlsStatus};
use serde_json::{Value, json};

use crate::common::tls::secret_name;
use crate::{Audience, Pool};

/// The volume with the certificate.
pub(super) const VOLUME: &str = "tls";

/// The mode of the peer and admin ports. Each phase has its own pod template, so it is not a key.
pub(crate) const MODE_VARIABLE: &str = "QUORATE_TLS_MODE";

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
            None => self.is_managed() && spec.cert_manager == self.spec.cert_manager,
        }
    }

    fn serves_clients(&self) -> bool {
        self.spec.clients == TlsClients::Tls
    }
}

/// The TLS configuration that a resource runs. A side is `None` if its members have no certificate.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TlsState {
    /// The resource's name with its kind's tag.
    pub(super) base: String,
    pub(super) target: Tls,
    pub(super) active: Option<Source>,
    pub(super) standby: Option<Source>,
    pub(super) phase: Option<TlsPhase>,
}

impl TlsState {
    pub(crate) fn of(base: String, target: &Tls, status: Option<&Status>) -> Self {
        let named = |spec: Tls| Source {
            secret: secret_name(&spec, &base),
            spec,
        };
        let specified = Self {
            base: base.clone(),
            target: target.clone(),
            active: Some(named(target.clone())),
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
            if source.has_issuer_of(target) {
                source.spec = Tls {
                    clients: source.spec.clients,
                    ..target.clone()
                };
            }
        }
        state
    }

    /// The state that uses the target at once, and only deletes cert-manager's objects. `None` if
    /// the spec does not replace cert-manager.
    fn without_cert_manager(&self) -> Option<Self> {
        let old = self.active.as_ref()?;
        let stays = self.target.cert_manager.is_some();
        let is_replaced =
            old.spec.cert_manager.is_some() && !stays && !old.has_issuer_of(&self.target);
        is_replaced.then(|| Self {
            active: Some(self.target_source()),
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
        let active = self.active.as_ref();
        self.phase.is_none()
            && active.is_some_and(|it| it.secret == secret_name(&it.spec, &self.base))
    }

    /// The annotations of a StatefulSet, for [`restore`].
    pub(crate) fn annotations(&self) -> Option<BTreeMap<String, String>> {
        (!self.is_implied()).then(|| [(RECORD.into(), json!(self.record()).to_string())].into())
    }

    pub(super) fn is_target(&self, side: Option<&Source>) -> bool {
        side.is_some_and(|it| {
            it.has_issuer_of(&self.target) && it.spec.clients == self.target.clients
        })
    }

    /// Two issuers cannot share a Secret, so managed certificates alternate between two names.
    pub(super) fn target_source(&self) -> Source {
        let spec = self.target.clone();
        let mut secret = secret_name(&spec, &self.base);
        match &self.active {
            Some(active) if active.has_issuer_of(&spec) => secret.clone_from(&active.secret),
            Some(active) if active.secret == secret => secret += "-alt",
            _ => {}
        }
        Source { secret, spec }
    }

    pub(crate) fn is_changing(&self) -> bool {
        self.phase.is_some() || !self.is_target(self.active.as_ref())
    }

    fn accepts_both(&self) -> bool {
        matches!(self.phase, Some(TlsPhase::Accepting | TlsPhase::Switching))
    }

    /// The sides that some member may still run.
    fn sides(&self) -> impl Iterator<Item = Option<&Source>> {
        let uses_standby = self.accepts_both() || self.phase == Some(TlsPhase::Closing);
        let standby = uses_standby.then_some(self.standby.as_ref());
        [self.active.as_ref()].into_iter().chain(standby)
    }

    /// Whether any member may accept plaintext on its peer and admin ports.
    pub(crate) fn peers_accept_plaintext(&self) -> bool {
        self.sides().any(|side| side.is_none())
    }

    /// Whether a change is in progress, during which some port accepts plaintext although the spec
    /// does not allow it.
    pub(crate) fn accepts_unwanted_plaintext(&self) -> bool {
        let wants_tls = self.target.clients == TlsClients::Tls;
        self.peers_accept_plaintext() || wants_tls && !self.sides().all(serves_clients)
    }

    /// The weaker settings that the spec must also be valid with, until that plaintext ends.
    pub(crate) fn with_remaining_plaintext(&self) -> Option<Tls> {
        // Without certificates, members share no CA with another resource.
        let issuer = (!self.peers_accept_plaintext()).then_some(&self.target);
        self.accepts_unwanted_plaintext().then(|| Tls {
            clients: TlsClients::Plaintext,
            ..issuer.cloned().unwrap_or_default()
        })
    }

    /// Whether bindings and endpoints tell clients to use TLS.
    pub fn clients_use_tls(&self) -> bool {
        serves_clients(self.active.as_ref())
    }

    /// Whether any member may accept TLS on its client ports.
    pub(crate) fn clients_may_use_tls(&self) -> bool {
        self.sides().any(serves_clients)
    }

    /// Whether clients use plaintext only until a change has switched them.
    pub(crate) fn awaits_client_tls(&self) -> bool {
        self.target.clients == TlsClients::Tls && !self.clients_use_tls()
    }

    /// Whether the two sides of a change differ in what clients speak.
    pub(super) fn changes_clients(&self) -> bool {
        self.clients_use_tls() != serves_clients(self.standby.as_ref())
    }

    /// Both sides of a change, if each has a certificate of its own.
    pub(super) fn issuers(&self) -> Option<[&Source; 2]> {
        let sides = [self.active.as_ref()?, self.standby.as_ref()?];
        (sides[0].secret != sides[1].secret).then_some(sides)
    }

    /// Whether members need `--client-tls-mode` in some phase of the change.
    pub(super) fn needs_client_mode(&self) -> bool {
        let mut sides = self.active.iter().chain(&self.standby);
        sides.any(|it| !it.serves_clients())
    }

    /// The value of `--client-tls-mode`. `None` if client ports behave as peer ports do.
    fn client_mode(&self) -> Option<&'static str> {
        if !self.accepts_both() {
            let active = self.active.as_ref();
            return active.filter(|it| !it.serves_clients()).map(|_| "disable");
        }
        let mode = if self.changes_clients() {
            "allow"
        } else {
            "disable"
        };
        self.needs_client_mode().then_some(mode)
    }

    /// Whether the next certificate may be missing only because it has not been issued yet.
    pub(crate) fn awaits_issuer(&self) -> bool {
        self.phase == Some(TlsPhase::Preparing)
            && self.standby_certificate().is_some_and(Source::is_managed)
    }

    /// The standby side, unless it has the active side's certificate.
    pub(super) fn standby_certificate(&self) -> Option<&Source> {
        let standby = self.standby.as_ref();
        standby.filter(|it| self.secret() != Some(&it.secret))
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
            .standby_certificate()
            .filter(|it| self.accepts_both() || self.is_target(Some(it)));
        self.active
            .iter()
            .chain(standby)
            .filter(|it| it.is_managed())
    }

    /// The Secret with the members' certificate, if they have one.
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
        (self.accepts_both() && self.issuers().is_some()).then(|| self.bundle_name())
    }

    /// The Secret whose `ca.crt` clients must trust, if they use TLS.
    pub fn ca_secret(&self) -> Option<String> {
        let secret = self.bundle().or_else(|| self.secret().map(Into::into));
        secret.filter(|_| self.clients_use_tls())
    }

    /// The ConfigMap with the same `ca.crt`, if the certificate is managed.
    pub fn ca_config_map(&self) -> Option<String> {
        self.published_ca().filter(|_| self.clients_use_tls())
    }

    pub(super) fn published_ca(&self) -> Option<String> {
        self.active
            .as_ref()?
            .is_managed()
            .then(|| format!("{}-ca", self.base))
    }
}

fn serves_clients(side: Option<&Source>) -> bool {
    side.is_some_and(Source::serves_clients)
}

/// The spec of a resource without `status.tls`, which an older operator ran.
fn running_spec(status: &Status) -> Option<Value> {
    let progress = status.rollout.as_ref().and_then(|it| it.progress.as_ref());
    let is_rolled_back = progress.is_some_and(|it| it.phase == RolloutPhase::RolledBack);
    let applied = status
        .internal
        .applied_spec
        .as_ref()
        .filter(|_| !is_rolled_back);
    let spec = serde_json::from_str(applied.or(status.internal.stable_spec.as_ref())?);
    spec.ok().filter(Value::is_object)
}

/// Whether clients must be told to use TLS.
pub(crate) fn clients_use_tls(spec: &Tls, status: &Status) -> bool {
    TlsState::of(String::new(), spec, Some(status)).clients_use_tls()
}

fn has_peers(pools: &[Pool]) -> bool {
    let mut ports = pools.iter().flat_map(|pool| &pool.program.ports);
    ports.any(|port| port.audience == Audience::Members)
}

/// Replaces the specified TLS settings of the pools with those of the current phase.
pub(crate) fn apply(mut pools: Vec<Pool>, status: Option<&Status>) -> Vec<Pool> {
    let specified = pools[0].tls.as_ref().expect("every spec has tls");
    let state = TlsState::of(pools[0].owner.base_name(), specified, status);
    // Without peers the modes do not differ, which saves a restart.
    let mode = if state.active.is_none() && has_peers(&pools) {
        "allow"
    } else {
        "prefer"
    };
    for pool in &mut pools {
        let is_client = pool.credentials.runs_user_code;
        if state.accepts_both() && state.peers_accept_plaintext() && !is_client {
            pool.program.environment.push((MODE_VARIABLE, mode.into()));
        }
        if let Some(mode) = state
            .client_mode()
            .filter(|_| pool.port("client").is_some())
        {
            pool.flags.push(format!("--client-tls-mode={mode}"));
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
    let record = records.find_map(|it| serde_json::from_str::<TlsStatus>(it).ok());
    // Operators before 0.7.0 recorded nothing for members without a certificate.
    let pods = sets
        .values()
        .filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
    let mut volumes = pods.flat_map(|pod| pod.volumes.iter().flatten());
    let is_plaintext = volumes.clone().next().is_some() && volumes.all(|it| it.name != VOLUME);
    if resource["status"]["tls"].is_null()
        && let Some(record) = record.or(is_plaintext.then(TlsStatus::default))
    {
        resource["status"]["tls"] = json!(record);
    }
}
