//! What the operator does differently for each CRD: [`AnyKind`], and [`StatefulKind`] for the kinds with members. The
//! reconcile loop, the CLI and the generators reach all kinds through the registry, [`kinds`](crate::kinds).

pub mod cache;
pub mod commit_log;
pub mod geo_store;
pub mod job_queue;
pub mod kv_store;
pub mod raft_cluster;
pub mod rate_limiter;
pub mod stream_processor;
pub mod web_app;

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::sync::OnceLock;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use kube::core::object::{HasSpec, HasStatus};
use kube::core::{ObjectMeta, Resource};
use quorate_api::spec::KindSpec;
use quorate_api::{BackupStatus, BindingReference, Status};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::binding::{self, Binding, BindingSpec, Login};
use crate::common::auth::password_secret;
use crate::common::claim_owner::restore_adoption;
use crate::common::names::set_name;
use crate::common::rules::Rules;
use crate::defaults;
use crate::health::{Health, Rank};
use crate::history;
use crate::hold::{self, Hold};
use crate::impact::{self, Impact};
use crate::kstatus::with_default_status;
use crate::lost_status;
use crate::maintenance::{self, Maintenance};
use crate::old_members::FullRestart;
use crate::overlap::{self, OverlapStep, Rotation};
use crate::pool::data_reset::{self, ResetDetector};
use crate::pool::rollout_plan::RolloutPlan;
use crate::pool::{
    self, BackupSource, Backups, Durability, KindNames, ManagedCertificate, ObservedMembers, Pool,
    PoolName, RemovedTokens, TokenSecret, revision,
};
use crate::recorded_spec;
use crate::slo::{self, AlertSpec, DiskReserve, Indicator, KindPanels, RequestClass, Slo};
use crate::stored_defaults::{self, FormerDefault};
use crate::tls_transition::{self, TlsState, Transition};
use crate::wait;
use crate::warnings;
use crate::{
    Applied, Decision, DependencyReader, Env, Invalid, Objects, Observed, Prepared, Reason,
    Reference, Refusal, SecretChanges, Stage, Voters,
};

/// A kind whose pods are Quorate's own members, in StatefulSets.
pub trait StatefulKind: Send + Sync + 'static {
    /// The custom resource.
    type Resource: Resource<DynamicType = ()>
        + CustomResourceExt
        + HasSpec<Spec: KindSpec>
        + HasStatus<Status = Self::Status>
        + Serialize
        + DeserializeOwned
        + Send
        + Sync;
    /// The validated spec.
    type Valid: Send + Sync;
    /// The resource's status.
    type Status: KindStatus;
    /// The CRD's validation rules. A `static`, because it caches their compiled form and their results.
    const RULES: &'static Rules<Self::Resource>;
    /// The names and labels of its objects.
    const NAMES: KindNames;
    /// The name of the members' binary, which an image has on its PATH.
    const BINARY: &'static str;
    /// Its pools; the first is the one that `kubectl scale` scales.
    const POOLS: &'static [PoolName];
    /// How many of its pools, from the first, accept connections and so need names in the certificate.
    const SERVING_POOLS: usize = usize::MAX;
    /// Status fields, at any depth, that change constantly. Writes that change only these are rate-limited.
    const VOLATILE: &'static [&'static str];
    /// Fields of a member's kind-specific status, at any depth, that client requests change. While
    /// the decision [is idle](Decision::is_idle), they may affect only [`Self::VOLATILE`] fields.
    const MEMBER_COUNTERS: &'static [&'static str] = &[];
    /// The refusals that this kind can report.
    const REFUSALS: &'static [Refusal] = Refusal::ALL;
    /// The names of requests to members.
    const REQUESTS: &'static [&'static str];
    /// How clients connect.
    const BINDING: &'static BindingSpec = &BindingSpec::HTTP;
    /// The other resource that its spec may name.
    const REFERENCE: Option<Reference> = None;
    /// The fields of [`StatefulKind::impacts`] that have a default, such as `spec.limits.maxRecords`.
    /// The CRD leaves their defaults to the operator, which can then tell whether they are stated.
    const CONSENT_FIELDS: &'static [&'static str] = &[];
    /// What is lost when all members restart together, as the end of a sentence.
    const FULL_RESTART_LOSS: &'static str = "what is only in the members' memory is lost";
    /// The fixture for tests that run over all kinds.
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example;

    /// The names of this resource's objects. They differ from [`StatefulKind::NAMES`] if an earlier release named them differently.
    fn names_of(_resource: &Self::Resource) -> KindNames {
        Self::NAMES
    }
    /// What a valid spec gives up without saying so. The CLI prints it.
    fn warnings(_resource: &Self::Resource) -> Vec<String> {
        Vec::new()
    }
    /// The pools of this resource, which may be invalid. If they depend on the spec, [`StatefulKind::POOLS`] has the default ones.
    fn pool_names(_resource: &Self::Resource) -> Vec<PoolName> {
        Self::POOLS.to_vec()
    }
    /// Records in the status what the objects of an earlier release imply for this resource. Hosts call it on every
    /// observation, before anything else reads the resource.
    fn migrate(_resource: &mut Value, _objects: StoredObjects<'_>) {}
    /// States what the absent fields meant in a spec that an operator before 0.7.0 recorded in the
    /// status. `auth` and `tls` are converted afterwards.
    fn convert_recorded_spec(_spec: &mut Value) {}
    /// The defaults that the API server stored before 0.7.0, and that stood for "not set".
    fn former_defaults(_spec: &Value) -> Vec<FormerDefault> {
        Vec::new()
    }
    /// See [`AnyKind::auth`]. `spec` has its defaults, and `base` is the resource's name with its kind's tag.
    fn auth(spec: &Value, base: &str) -> Value {
        let auth = serde::Deserialize::deserialize(&spec["auth"]).ok();
        let secret = auth.and_then(|auth| password_secret(&auth, base));
        secret.map_or(
            Value::Null,
            |name| serde_json::json!({ "secretName": name }),
        )
    }
    /// Validates the resource and returns all errors at once.
    fn validate(resource: &Self::Resource, env: &Env) -> Result<Self::Valid, Vec<Invalid>>;
    /// Checks a transition that no CEL rule can express. `old` has its status. An API server admits
    /// the change, so [`StatefulKind::validate`] must refuse it too.
    fn validate_update(_old: &Self::Resource, _new: &Self::Resource) -> Result<(), Invalid> {
        Ok(())
    }
    /// What an edit costs, apart from the blocks that all kinds have. `old` has the
    /// spec that the members run, and the status. `new` may be invalid.
    fn impacts(old: &Self::Resource, new: &Self::Resource) -> Vec<Impact>;
    /// The pools that a spec asks for, in the order of [`StatefulKind::pool_names`].
    fn pools(valid: &Self::Valid) -> Vec<Pool>;
    /// Which members of the first pool vote. `None` if they form no Raft group.
    fn voters(valid: &Self::Valid) -> Option<Voters>;
    /// Which volumes the data depends on, so that their loss is reported and costs no backup.
    fn durability(valid: &Self::Valid) -> Durability;
    /// The losses that the members of the first pool report, in a kind whose shards can give up data in order to serve again.
    fn shard_reports(_valid: &Self::Valid, _members: &ObservedMembers<'_>) -> pool::ShardReports {
        pool::ShardReports::default()
    }
    /// Ranks the pools that hold data as sources of a backup, best first.
    fn backup_sources(
        resource: &Self::Resource,
        pools: &[&ObservedMembers<'_>],
    ) -> Vec<BackupSource>;
    /// For fake members: the kind-specific status after a kind-specific request (path and body), or the initial one for `None`.
    /// A file of their ConfigMap counts as a request: the path is its name, and the body has `pool` and `content`.
    /// Returns `None` for a request that does not belong to this kind, and a
    /// [`merge_patch`](crate::fake::merge_patch) for one that changes only some fields.
    fn fake_kind_status(_asked: Option<(&str, &Value)>) -> Option<Value> {
        None
    }
    /// The request classes that members count. SLOs are defined per class.
    fn classes() -> Vec<RequestClass>;
    /// SLIs that measure something other than requests.
    fn indicators() -> Vec<Indicator> {
        Vec::new()
    }
    /// The kind's own part of its dashboard.
    fn panels() -> KindPanels;
    /// The kind's alerts, in addition to the common ones.
    fn alerts(valid: &Self::Valid) -> Vec<AlertSpec>;
    /// The free space at which writes stop, for the disk alerts. `None` if a full volume stops no write.
    fn disk_reserve(valid: &Self::Valid) -> Option<DiskReserve>;
    /// Decides the next step. Pure.
    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<Self::Status>;
    /// The objects to apply. A kind overrides it if its stages have a temporary pool.
    fn build(desired: &Desired<Self>, stage: &Stage, _observed: &Observed) -> Objects<Prepared>
    where
        Self: Sized,
    {
        desired.build(stage)
    }
    /// Writes the status fields that depend only on the observation. The pools are in the order of [`StatefulKind::pool_names`].
    fn report_status(
        resource: &Self::Resource,
        pools: &[&ObservedMembers<'_>],
        status: &mut Self::Status,
    );
    /// Example commands that use a ready resource.
    fn example_commands(resource: &Self::Resource) -> Vec<String>;
}

/// The objects that hold a resource's data, by name, as in [`Observed`].
#[derive(Clone, Copy, Debug)]
pub struct StoredObjects<'a> {
    /// The StatefulSets that the resource owns.
    pub stateful_sets: &'a BTreeMap<String, StatefulSet>,
    /// The claims with its name in their labels, including those of an earlier resource of that name.
    pub claims: &'a BTreeMap<String, PersistentVolumeClaim>,
}

pub trait KindStatus: Clone + Debug + Default + Serialize + Send + Sync + 'static {
    /// The fields common to all kinds.
    fn common(&mut self) -> &mut Status;
    /// The backup status, if the kind has backups.
    fn backup(&mut self) -> Option<&mut Option<BackupStatus>>;

    /// The record of [`RemovedTokens::remaining`], if the kind's tokens depend on its spec.
    fn removed_tokens(&mut self) -> Option<&mut Vec<String>> {
        None
    }

    /// Whether clients may have written to the resource, so that its backup must not be restored again.
    fn has_served(&mut self) -> bool;

    /// Clears the fields that are valid only while an operator observes the members.
    fn clear_observed(&mut self) {}
}

/// For kinds without status fields of their own.
impl KindStatus for Status {
    fn common(&mut self) -> &mut Status {
        self
    }

    fn backup(&mut self) -> Option<&mut Option<BackupStatus>> {
        None
    }

    fn has_served(&mut self) -> bool {
        self.stable.is_some()
    }
}

/// A status whose type was erased.
pub trait AnyStatus: Debug + Send + Sync {
    /// The fields common to all kinds.
    fn common(&mut self) -> &mut Status;
    /// Records [`RemovedTokens::remaining`].
    fn set_removed_tokens(&mut self, tokens: Vec<String>);
    /// The status as JSON.
    fn json(&self) -> Value;
}

impl<S: KindStatus> AnyStatus for S {
    fn common(&mut self) -> &mut Status {
        KindStatus::common(self)
    }

    fn set_removed_tokens(&mut self, tokens: Vec<String>) {
        if let Some(recorded) = self.removed_tokens() {
            *recorded = tokens;
        }
    }

    fn json(&self) -> Value {
        serde_json::to_value(self).unwrap_or(Value::Null)
    }
}

/// The desired state: a resource with its validated spec.
#[derive(Clone, Debug)]
pub struct Desired<K: StatefulKind + ?Sized> {
    /// The resource as the host has it, with its metadata and status.
    pub resource: K::Resource,
    /// The validated spec.
    pub valid: K::Valid,
    /// The pools that it asks for.
    pub pools: Vec<Pool>,
    /// The environment that it was validated against.
    pub env: Env,
    /// Set if `resource` has the spec that the members run, in place of the stored one.
    hold: Option<Hold>,
}

impl<K: StatefulKind + ?Sized> Desired<K> {
    /// Validates a resource.
    ///
    /// # Errors
    /// All validation errors.
    pub fn of(resource: K::Resource, env: &Env) -> Result<Self, Vec<Invalid>> {
        let valid = K::validate(&resource, env)?;
        let pools = Self::pools(&resource, &valid, env);
        if let Some(tls) = pools[0].tls_state.with_remaining_plaintext() {
            Self::validate_with_plaintext(&resource, &tls, env)?;
        }
        Ok(Desired {
            pools,
            resource,
            valid,
            env: env.clone(),
            hold: None,
        })
    }

    /// The state that a resource keeps until these errors are corrected. `None` if the spec that
    /// it runs is not valid either.
    fn held(resource: &Value, errors: &[Invalid], env: &Env) -> Option<Self> {
        let mut held = Self::of(read::<K>(&hold::running_resource(resource))?, env).ok()?;
        let mut stored = held.resource.status()?.clone();
        hold::hold_pools(&mut held.pools, KindStatus::common(&mut stored));
        held.hold = Some(Hold::new(errors));
        Some(held)
    }

    /// A setting that needs TLS, such as a public replication port, is unsafe until plaintext ends.
    fn validate_with_plaintext(
        resource: &K::Resource,
        tls: &quorate_api::Tls,
        env: &Env,
    ) -> Result<(), Vec<Invalid>> {
        let mut plain = serde_json::json!(resource);
        plain["spec"]["tls"] = serde_json::json!(tls);
        let plain = read::<K>(&plain).expect("only spec.tls was replaced");
        K::validate(&plain, env).map(drop).map_err(|mut errors| {
            for error in &mut errors {
                error.message += " (members still accept plaintext: set tls alone, and add this once the resource is Ready)";
            }
            errors
        })
    }

    /// The pools of the spec, or those of the stable spec after a rollback.
    fn pools(resource: &K::Resource, valid: &K::Valid, env: &Env) -> Vec<Pool> {
        let mut pools = K::pools(valid);
        let mut status = resource.status().cloned();
        let status = status.as_mut().map(|status| &*KindStatus::common(status));
        if let Some(status) = status {
            for pool in &mut pools {
                pool.common.owner.read_status(status);
                pool.stored_defaults.clone_from(&status.stored_defaults);
            }
        }
        let Some(first) = pools.first() else {
            return pools;
        };
        let objectives = slo::objectives(&pools, &K::classes());
        let template = revision::template(&tls_transition::apply(pools.clone(), status), env);
        let rollout_plan = RolloutPlan::of(first, template, objectives, resource.meta(), status);
        if let Some(stable) = status.filter(|_| rollout_plan.is_rolled_back) {
            pools = revision::rolled_back_pools(pools, stable, |spec| {
                Self::pools_of_stable_spec(resource, spec, env)
            });
        }
        for pool in &mut pools {
            pool.rollout_plan = Some(rollout_plan.clone());
        }
        tls_transition::apply(pools, status)
    }

    /// The pools of an earlier spec, with the current storage. `None` if that spec no longer parses, or if an irreversible
    /// change was made since (clients may depend on it).
    fn pools_of_stable_spec(resource: &K::Resource, spec: &str, env: &Env) -> Option<Vec<Pool>> {
        let mut before = serde_json::to_value(resource).ok()?;
        let storage = before["spec"].get("storage").cloned();
        before["spec"] = serde_json::from_str(spec).ok()?;
        if let Some(storage) = storage {
            before["spec"]["storage"] = storage;
        }
        let before = read::<K>(&before)?;
        K::RULES.validate_update(resource, &before).ok()?;
        Some(K::pools(&K::validate(&before, env).ok()?))
    }

    /// The decision while members are too old for a rolling upgrade. It applies no object.
    fn decide_full_restart(
        &self,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<Decision<K::Status>> {
        let mut stored = self.resource.status().cloned();
        let stored = stored.as_mut().map(|it| &*KindStatus::common(it));
        let view = |pool| pool::View::of(pool, &self.env, stored, observed, now);
        let views = Vec::from_iter(self.pools.iter().map(view));
        let meta = self.resource.meta();
        let restart = FullRestart::of(&views, meta, K::FULL_RESTART_LOSS)?;

        let mut status = self.resource.status().cloned().unwrap_or_default();
        let members = Vec::from_iter(views.iter().map(|it| &it.observed_members));
        K::report_status(&self.resource, &members, &mut status);
        Some(restart.decide(&views, meta.generation, status))
    }

    /// It must precede the backups of the same reconcile, or an empty member's would count as good.
    fn detect_reset(
        &self,
        status: &mut K::Status,
        has_no_leader: bool,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<crate::Event> {
        let detector = ResetDetector {
            durability: K::durability(&self.valid),
            pools: &self.pools,
            meta: self.resource.meta(),
            platform: self.env.platform,
            observed,
            has_no_leader,
            now,
        };
        let backups = status.backup().and_then(|it| it.clone());
        detector.update(KindStatus::common(status), backups.as_ref(), |members| {
            K::shard_reports(&self.valid, members)
        })
    }

    fn backups<'a>(
        &'a self,
        status: &mut K::Status,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Option<Backups<'a>> {
        let data = KindStatus::common(status).data.as_ref();
        let is_group = K::voters(&self.valid).is_some();
        Backups::of(
            &self.pools,
            is_group,
            |members| K::backup_sources(&self.resource, members),
            observed,
            now,
        )
        .map(|backups| backups.after_reset(data.and_then(|it| it.reset.as_ref())))
    }

    /// Backups run beside all other phases, and never delay them.
    fn advance_backups(
        &self,
        decision: &mut Decision<K::Status>,
        observed: &Observed,
        now: Timestamp,
    ) {
        let has_served = decision.status.has_served();
        if decision.stage.is_some()
            && let Some(backups) = self.backups(&mut decision.status, observed, now)
            && let Some(status) = decision.status.backup()
        {
            let step = backups.advance(
                self.resource.meta(),
                has_served,
                status.get_or_insert_default(),
            );
            decision.actions.extend(step.actions);
            decision.events.extend(step.events);
        }
    }

    fn add_warnings(
        &self,
        decision: &mut Decision<K::Status>,
        observed: &Observed,
        now: Timestamp,
    ) {
        let status = &mut decision.status;
        let due = self.pools.first().and_then(|it| it.backup.config.due);
        let backup = status.backup().and_then(|it| it.as_ref()).zip(due);
        let backup = backup.and_then(|(it, due)| warnings::failing_backup(it, due));
        let all = [
            warnings::missing_object(observed),
            backup,
            warnings::pending_load_balancer(observed, &self.env, now),
        ];
        decision
            .health
            .add(Rank::Warning, all.into_iter().flatten());
    }

    /// Builds the objects of a stage. Pure and infallible, because the spec is validated. A pool missing from the stage is
    /// built as specified.
    pub fn build(&self, stage: &Stage) -> Objects<Prepared> {
        let objects = self.pools.iter().flat_map(|pool| {
            let specified = pool.specified();
            let stage = stage.pools.get(&*pool.name.name).unwrap_or(&specified);
            pool::build::build(pool, &self.pools, stage, &self.env)
        });
        Objects::prepared(objects.collect())
    }

    /// The resource's SLOs, alerts and dashboard.
    pub fn slo(&self) -> Slo {
        let mut alerts = K::alerts(&self.valid);
        if let Some(reserve) = K::disk_reserve(&self.valid) {
            alerts.extend(reserve.alerts(&self.pools));
        }
        Slo::of(&self.pools, K::classes(), alerts, K::panels).with_indicators(&K::indicators())
    }
}

/// Why a resource cannot be reconciled.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Rejected {
    /// It does not match the schema, so no status can be written.
    #[error("the resource does not follow its schema: {0}")]
    Schema(String),
    /// It matches the schema but fails validation.
    #[error("the resource is invalid: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Invalid(Vec<Invalid>),
}

/// The API names of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    /// As `RaftCluster`.
    pub kind: String,
    /// As `quorate.dev/v1alpha1`.
    pub api_version: String,
    /// As `raftclusters`.
    pub plural: String,
    /// As `raftcluster`.
    pub singular: String,
    /// As `rcl`.
    pub short: Vec<String>,
}

impl Names {
    pub(crate) fn of<R: Resource<DynamicType = ()> + CustomResourceExt>() -> Self {
        Names {
            kind: R::kind(&()).into_owned(),
            api_version: R::api_version(&()).into_owned(),
            plural: R::plural(&()).into_owned(),
            singular: R::kind(&()).to_ascii_lowercase(),
            short: R::shortnames()
                .iter()
                .map(|name| (*name).to_owned())
                .collect(),
        }
    }
}

/// What the hosts and the CLI need of every kind. The defaults suit a kind without members.
pub trait AnyKind: Send + Sync {
    /// The API names.
    fn names(&self) -> &Names;
    /// Whether it is a [`StatefulKind`]. The pods of other kinds run a user's application.
    fn has_members(&self) -> bool;
    /// See [`StatefulKind::warnings`].
    fn warnings(&self, _resource: &Value) -> Vec<String> {
        Vec::new()
    }
    /// What is lost if `new` replaces `old`, the stored resource with its status.
    fn impacts(&self, old: &Value, new: &Value) -> Vec<Impact>;
    /// See [`StatefulKind::BINDING`].
    fn binding_spec(&self) -> Option<&'static BindingSpec> {
        None
    }
    fn crd(&self) -> CustomResourceDefinition;
    /// Adds the defaults of [`StatefulKind::CONSENT_FIELDS`] to a stored resource.
    fn fill_defaults(&self, _resource: &mut Value) {}
    /// See [`StatefulKind::NAMES`].
    fn kind_names(&self) -> KindNames;
    /// What the StatefulSets of a new resource of this name are called, in the order of [`StatefulKind::POOLS`].
    fn set_names(&self, _resource: &str) -> Vec<String> {
        Vec::new()
    }
    /// What the StatefulSets of an existing resource are called; see [`StatefulKind::names_of`].
    fn set_names_of(&self, _resource: &Value) -> Vec<String> {
        Vec::new()
    }
    /// See [`StatefulKind::SERVING_POOLS`].
    fn serving_pools(&self) -> usize {
        0
    }
    /// Records the cluster ID of adopted claims in the status, then calls [`StatefulKind::migrate`]. The claims decide, so a lost
    /// status loses nothing.
    fn migrate(&self, _resource: &mut Value, _objects: StoredObjects<'_>) {}
    /// See [`StatefulKind::REFERENCE`].
    fn reference(&self) -> Option<Reference> {
        None
    }
    /// Reads and checks a resource. If it is valid but lacks a consent, the result is
    /// [held](AnyDesired::hold).
    fn validate(&self, resource: &Value, env: &Env) -> Result<Box<dyn AnyDesired>, Rejected>;
    /// Holds a resource with these validation errors, if they may come from defaults that have
    /// changed since its members were started.
    fn hold(
        &self,
        _resource: &Value,
        _errors: &[Invalid],
        _env: &Env,
    ) -> Option<Box<dyn AnyDesired>> {
        None
    }
    /// The status of an invalid resource, whose pods keep running, and what its conditions are to be written
    /// from. `None` if it does not match the schema.
    fn invalid_status(
        &self,
        resource: &Value,
        errors: &[Invalid],
        observed: &Observed,
        now: Timestamp,
    ) -> Option<(Box<dyn AnyStatus>, Health)>;
    /// The work that continues for an invalid resource. `None` if it is paused, is being deleted or was never valid.
    fn maintenance(
        &self,
        _resource: &Value,
        _env: &Env,
        _observed: &Observed,
        _now: Timestamp,
    ) -> Option<Maintenance> {
        None
    }
    /// Checks the CRD's transition rules, for a host without an API server. Both resources are valid.
    fn validate_update(&self, _old: &Value, _new: &Value) -> Result<(), Vec<Invalid>> {
        Ok(())
    }
    /// See [`StatefulKind::fake_kind_status`].
    fn fake_kind_status(&self, _requested: Option<(&str, &Value)>) -> Option<Value> {
        None
    }
    /// See [`StatefulKind::example_commands`].
    fn example_commands(&self, resource: &Value, endpoint: &str) -> Vec<String>;
    /// The `auth` that the members run, with the names of generated Secrets filled in. Null if
    /// clients are anonymous, or if the kind has no such field.
    fn auth(&self, _resource: &Value) -> Value {
        Value::Null
    }
    /// Converts a spec that an operator before 0.7.0 recorded in the status. A later one stays as it is.
    fn convert_recorded_spec(&self, _spec: &mut Value) {}
    /// The certificates that the members run with, which may lag behind the spec.
    fn tls_state(&self, _resource: &Value) -> TlsState {
        TlsState::default()
    }
    /// The status after [`KindStatus::clear_observed`].
    fn without_observed(&self, status: &Value) -> Value {
        status.clone()
    }
    /// See [`StatefulKind::VOLATILE`].
    fn volatile(&self) -> &'static [&'static str] {
        &[]
    }
    /// See [`StatefulKind::MEMBER_COUNTERS`].
    fn member_counters(&self) -> &'static [&'static str] {
        &[]
    }
    /// See [`StatefulKind::REFUSALS`].
    fn refusals(&self) -> &'static [Refusal];
    /// See [`StatefulKind::REQUESTS`].
    fn requests(&self) -> &'static [&'static str] {
        &[]
    }
    /// See [`StatefulKind::EXAMPLE`].
    #[cfg(feature = "testing")]
    fn example(&self) -> &'static crate::testing::Example;
}

impl fmt::Debug for dyn AnyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().kind)
    }
}

/// A validated resource of any kind.
pub trait AnyDesired: Send + Sync {
    /// The resource's metadata.
    fn metadata(&self) -> &ObjectMeta;
    /// What the manifest lacks, if this is the spec that the members run instead of the stored one.
    fn hold(&self) -> Option<&str> {
        None
    }
    /// The JSON merge patch of the spec that rolls back to the previous revision, if one is recorded.
    fn undo_patch(&self) -> Option<Value>;
    /// See [`StatefulKind::decide`]. The conditions are those that hold if no operation fails.
    fn decide(&self, observed: &Observed, now: Timestamp) -> Decision<Box<dyn AnyStatus>>;
    /// See [`StatefulKind::voters`].
    fn voters(&self) -> Option<Voters> {
        None
    }
    /// See [`Desired::build`].
    fn build(&self, stage: &Stage) -> Objects<Prepared>;
    /// The objects to apply. An application's depend on the observation instead of the stage.
    fn build_observed(&self, stage: &Stage, _observed: &Observed) -> Objects<Prepared> {
        self.build(stage)
    }
    /// Closes the NetworkPolicies among `objects` if other policies isolate their pods.
    /// [`AnyDesired::build_observed`] includes this.
    fn isolate(&self, objects: Objects<Prepared>, observed: &Observed) -> Objects<Prepared>;
    /// What a client needs to connect, or why that is not known.
    fn binding(
        &self,
        _login: Login<'_>,
        _reader: &mut DependencyReader<'_>,
    ) -> Result<Binding, String> {
        Err("it has no Service Binding".into())
    }
    /// The pods that serve a client. Unlike the binding, they depend on no Secret.
    fn servers(&self, _login: Login<'_>) -> Option<binding::Servers> {
        None
    }
    /// The NetworkPolicies that it has in addition to those of [`AnyDesired::build`], once it is
    /// connected to the ones that it uses of these `resources` of its namespace.
    fn connection_policies(&self, _resources: &[Value]) -> Vec<crate::Object> {
        Vec::new()
    }
    /// Its Service Binding Secrets. It also requests every dependency of [`AnyDesired::decide`].
    fn binding_secrets(
        &self,
        _observed: &Observed,
        _reader: &mut DependencyReader<'_>,
    ) -> SecretChanges {
        SecretChanges::default()
    }
    /// The next step of a change of credentials. `None` for a kind without members.
    fn overlap(
        &self,
        _observed: &Observed,
        _reader: &mut DependencyReader<'_>,
        _now: Timestamp,
    ) -> Option<OverlapStep> {
        None
    }
    /// Whether applying it makes running members ask for a password for the first time.
    fn turns_on_authentication(&self, _observed: &Observed) -> bool {
        false
    }
    /// The Secrets with generated tokens that its pods mount.
    fn token_secrets(&self) -> Vec<TokenSecret> {
        Vec::new()
    }
    /// The generated tokens that the spec no longer has.
    fn removed_tokens(&self, _observed: &Observed) -> RemovedTokens {
        RemovedTokens::default()
    }
    /// Requests the objects that [`AnyDesired::decide`] needs during a change of `spec.tls`.
    fn request_certificates(&self, _reader: &mut DependencyReader<'_>) {}
    /// The certificates to issue, the active one first.
    fn certificates(&self) -> Vec<ManagedCertificate> {
        Vec::new()
    }
    /// The pods that the spec asks for. `None` stands for those that exist.
    fn wanted_pods(&self) -> Option<slo::WantedPods> {
        None
    }
    /// See [`Desired::slo`].
    fn slo(&self) -> Slo;
    /// Adds what depends on the applied objects.
    fn finish_status(&self, applied: &Objects<Applied>, status: &mut Status, health: &mut Health);
}

/// Adapts a [`StatefulKind`] to [`AnyKind`].
pub struct Erased<K> {
    kind: PhantomData<K>,
    names: OnceLock<Names>,
    /// Generating a schema is slow, so a process does it once, and only for the kinds that it uses.
    crd: OnceLock<CustomResourceDefinition>,
}

impl<K> Erased<K> {
    /// Creates the adapter. The names are computed on first use.
    pub const fn new() -> Self {
        Self {
            kind: PhantomData,
            names: OnceLock::new(),
            crd: OnceLock::new(),
        }
    }
}

impl<K> Default for Erased<K> {
    fn default() -> Self {
        Self::new()
    }
}

fn read<K: StatefulKind + ?Sized>(resource: &Value) -> Option<K::Resource> {
    serde::Deserialize::deserialize(resource).ok()
}

/// Whether an invalid spec is the one that the members run, and is valid, once its absent fields
/// mean what they did before 0.7.0. Its `auth` and `tls` may have been stated since.
fn is_unedited_old_spec<K: StatefulKind>(resource: &Value, env: &Env) -> bool {
    let mut converted = resource.clone();
    K::convert_recorded_spec(&mut converted["spec"]);
    let mut running = hold::running_resource(resource);
    for field in ["auth", "tls"] {
        running["spec"][field] = resource["spec"][field].clone();
    }
    if let Some(spec) = running["spec"].as_object_mut() {
        spec.retain(|_, value| !value.is_null());
    }
    let json = |it: &K::Resource| serde_json::json!(it.spec());
    let both = read::<K>(&converted).zip(read::<K>(&running));
    both.is_some_and(|(converted, running)| {
        json(&converted) == json(&running) && Desired::<K>::of(converted, env).is_ok()
    })
}

/// The resource's name with its kind's tag.
fn base_name<K: StatefulKind + ?Sized>(resource: &K::Resource) -> String {
    let name = resource.meta().name.as_deref().unwrap_or_default();
    set_name(name, K::names_of(resource), PoolName::new("", ""))
}

fn set_names(resource: &str, names: KindNames, pools: &[PoolName]) -> Vec<String> {
    let pools = pools.iter();
    pools.map(|pool| set_name(resource, names, *pool)).collect()
}

impl<K: StatefulKind> AnyKind for Erased<K>
where
    K::Status: DeserializeOwned,
{
    fn names(&self) -> &Names {
        self.names.get_or_init(Names::of::<K::Resource>)
    }

    fn crd(&self) -> CustomResourceDefinition {
        let generate = || {
            with_default_status(defaults::without_defaults(
                K::Resource::crd(),
                K::CONSENT_FIELDS,
            ))
        };
        self.crd.get_or_init(generate).clone()
    }

    fn fill_defaults(&self, resource: &mut Value) {
        if let Some(parsed) = read::<K>(resource) {
            let complete = serde_json::json!({ "spec": parsed.spec() });
            defaults::fill(resource, &complete, K::CONSENT_FIELDS);
        }
    }

    fn reference(&self) -> Option<Reference> {
        K::REFERENCE
    }

    fn has_members(&self) -> bool {
        true
    }

    fn warnings(&self, resource: &Value) -> Vec<String> {
        read::<K>(resource).map_or_else(Vec::new, |resource| K::warnings(&resource))
    }

    fn impacts(&self, old: &Value, new: &Value) -> Vec<Impact> {
        let written = &new["spec"];
        let Some((old, new)) = read::<K>(&impact::in_effect(old)).zip(read::<K>(new)) else {
            return Vec::new();
        };
        let [old_spec, new_spec] = [&old, &new].map(|it| serde_json::json!(it.spec()));
        let base = base_name::<K>(&old);
        let auth = |spec: &Value| K::auth(spec, &base);
        let mut found = impact::access::of_omitted_fields(&old_spec, &new_spec, written, auth);
        found.extend(K::impacts(&old, &new));
        found.extend(impact::of_common_fields(&old_spec, &new_spec));
        found
    }

    fn binding_spec(&self) -> Option<&'static BindingSpec> {
        Some(K::BINDING)
    }

    fn serving_pools(&self) -> usize {
        K::SERVING_POOLS
    }

    fn kind_names(&self) -> KindNames {
        K::NAMES
    }

    fn set_names(&self, resource: &str) -> Vec<String> {
        set_names(resource, K::NAMES, K::POOLS)
    }

    fn set_names_of(&self, resource: &Value) -> Vec<String> {
        let name = resource["metadata"]["name"].as_str().unwrap_or_default();
        match read::<K>(resource) {
            Some(resource) => set_names(name, K::names_of(&resource), &K::pool_names(&resource)),
            None => self.set_names(name),
        }
    }

    fn migrate(&self, resource: &mut Value, objects: StoredObjects<'_>) {
        restore_adoption(resource, objects.stateful_sets, objects.claims);
        lost_status::restore_record(resource, &Vec::from_iter(objects.stateful_sets.values()));
        tls_transition::restore(resource, objects.stateful_sets);
        stored_defaults::migrate(resource, objects.stateful_sets.values(), K::former_defaults);
        recorded_spec::migrate(self, resource);
        K::migrate(resource, objects);
    }

    fn validate(&self, resource: &Value, env: &Env) -> Result<Box<dyn AnyDesired>, Rejected> {
        let resource = &*stored_defaults::without_listed(resource, K::former_defaults);
        let parsed: K::Resource = serde_path_to_error::deserialize(resource)
            .map_err(|error| Rejected::Schema(error.to_string()))?;
        let mut desired = Desired::<K>::of(parsed, env).map_err(Rejected::Invalid)?;
        if desired.pools[0].adopts_claims && resource["status"]["stable"].is_null() {
            let missing = lost_status::missing_consents(self, resource);
            for pool in &mut desired.pools {
                pool.missing_for_old_claims = missing.iter().map(ToString::to_string).collect();
            }
        }
        let spec = || serde_json::json!(desired.resource.spec()).to_string();
        let is_edited = maintenance::applied_spec(resource).is_some_and(|it| it != spec());
        if !is_edited {
            return Ok(Box::new(desired));
        }
        let missing = impact::missing_consents(&self.impacts(resource, resource), resource);
        if missing.is_empty() {
            return Ok(Box::new(desired));
        }
        let held = Desired::<K>::held(resource, &missing, env);
        Ok(Box::new(held.ok_or(Rejected::Invalid(missing))?))
    }

    fn hold(&self, resource: &Value, errors: &[Invalid], env: &Env) -> Option<Box<dyn AnyDesired>> {
        maintenance::applied_spec(resource)?;
        let mut all = impact::missing_consents(&self.impacts(resource, resource), resource);
        if all.is_empty() && !is_unedited_old_spec::<K>(resource, env) {
            return None;
        }
        all.extend_from_slice(errors);
        Some(Box::new(Desired::<K>::held(resource, &all, env)?))
    }

    fn invalid_status(
        &self,
        resource: &Value,
        errors: &[Invalid],
        observed: &Observed,
        now: Timestamp,
    ) -> Option<(Box<dyn AnyStatus>, Health)> {
        let uid = crate::label_uid(resource);
        let resource = read::<K>(resource)?;
        let meta = resource.meta();
        let mut status = resource.status().cloned().unwrap_or_default();
        if let Some(name) = meta.name.as_deref() {
            let sets =
                set_names(name, K::names_of(&resource), &K::pool_names(&resource)).into_iter();
            let adopted = KindStatus::common(&mut status).adopted_cluster_id.clone();
            let cluster_id = adopted.as_deref().unwrap_or(uid);
            let pools: Vec<_> = sets
                .map(|set| ObservedMembers::of(set, uid, cluster_id, observed, now))
                .collect();
            let endpoints = KindStatus::common(&mut status).endpoints.clone();
            K::report_status(&resource, &pools.iter().collect::<Vec<_>>(), &mut status);
            pool::service_endpoints::keep(
                endpoints,
                &mut KindStatus::common(&mut status).endpoints,
            );
        }
        let health = Health::invalid(
            errors,
            meta.generation,
            now,
            KindStatus::common(&mut status),
        );
        Some((Box::new(status), health))
    }

    fn maintenance(
        &self,
        resource: &Value,
        env: &Env,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<Maintenance> {
        if resource["spec"]["paused"] == true
            || !resource["metadata"]["deletionTimestamp"].is_null()
        {
            return None;
        }
        let desired = Desired::<K>::of(maintenance::last_applied(resource)?, env).ok()?;
        let mut work = Maintenance {
            certificates: ManagedCertificate::all(&desired.pools, env),
            ..Maintenance::default()
        };
        let mut status = desired.resource.status()?.clone();
        let (meta, has_served) = (desired.resource.meta(), status.has_served());
        let mut stored = KindStatus::common(&mut status).conditions.iter();
        let has_no_leader = stored.any(|it| it.reason == Reason::NO_LEADER.name());
        work.events
            .extend(desired.detect_reset(&mut status, has_no_leader, observed, now));
        work.status = Some(KindStatus::common(&mut status).clone());
        if let Some((backups, status)) = desired
            .backups(&mut status, observed, now)
            .zip(status.backup())
        {
            work.backup = status.take();
            work.advance_backups(&backups, meta, has_served, &desired.pools, observed);
        }
        Some(work)
    }

    fn validate_update(&self, old: &Value, new: &Value) -> Result<(), Vec<Invalid>> {
        match (read::<K>(old), read::<K>(new)) {
            (Some(old), Some(new)) => {
                K::RULES.validate_update(&old, &new)?;
                K::validate_update(&old, &new).map_err(|error| vec![error])
            }
            // Allow any update of a resource that only an older schema accepted, so that it can be fixed.
            _ => Ok(()),
        }
    }

    fn fake_kind_status(&self, requested: Option<(&str, &Value)>) -> Option<Value> {
        K::fake_kind_status(requested)
    }

    fn auth(&self, resource: &Value) -> Value {
        let mut running = resource.clone();
        running["spec"] = maintenance::running_spec(resource);
        read::<K>(&running).map_or(Value::Null, |running| {
            K::auth(
                &serde_json::json!(running.spec()),
                &base_name::<K>(&running),
            )
        })
    }

    fn convert_recorded_spec(&self, spec: &mut Value) {
        recorded_spec::convert::<K>(spec);
    }

    fn example_commands(&self, resource: &Value, _: &str) -> Vec<String> {
        read::<K>(resource)
            .map(|resource| K::example_commands(&resource))
            .unwrap_or_default()
    }

    fn tls_state(&self, resource: &Value) -> TlsState {
        // The members do not mount a Secret that an invalid spec names.
        let applied = maintenance::is_reported_invalid(resource)
            .then(|| maintenance::last_applied::<K::Resource>(resource));
        let Some(resource) = applied.flatten().or_else(|| read::<K>(resource)) else {
            return TlsState::default();
        };
        let base = base_name::<K>(&resource);
        let mut status = resource.status().cloned().unwrap_or_default();
        TlsState::of(
            base,
            resource.spec().common().tls,
            Some(KindStatus::common(&mut status)),
        )
    }

    fn without_observed(&self, status: &Value) -> Value {
        match <K::Status as serde::Deserialize>::deserialize(status) {
            Ok(mut status) => {
                status.clear_observed();
                AnyStatus::json(&status)
            }
            Err(_) => status.clone(),
        }
    }

    fn volatile(&self) -> &'static [&'static str] {
        K::VOLATILE
    }

    fn member_counters(&self) -> &'static [&'static str] {
        K::MEMBER_COUNTERS
    }

    fn refusals(&self) -> &'static [Refusal] {
        K::REFUSALS
    }

    fn requests(&self) -> &'static [&'static str] {
        K::REQUESTS
    }

    #[cfg(feature = "testing")]
    fn example(&self) -> &'static crate::testing::Example {
        K::EXAMPLE
    }
}

impl<K: StatefulKind> AnyDesired for Desired<K> {
    fn metadata(&self) -> &ObjectMeta {
        self.resource.meta()
    }

    fn hold(&self) -> Option<&str> {
        Some(&self.hold.as_ref()?.message)
    }

    fn undo_patch(&self) -> Option<Value> {
        // The patch would be relative to another spec than the stored one.
        if self.hold.is_some() {
            return None;
        }
        history::undo_patch(&serde_json::to_value(&self.resource).ok()?)
    }

    fn decide(&self, observed: &Observed, now: Timestamp) -> Decision<Box<dyn AnyStatus>> {
        let mut decision = self
            .decide_full_restart(observed, now)
            .unwrap_or_else(|| K::decide(self, observed, now));
        // A stage with only a temporary pool does not apply the spec.
        let temporary = decision.stage.take_if(|stage| {
            !self
                .pools
                .iter()
                .any(|pool| stage.pools.contains_key(&*pool.name.name))
        });
        let has_no_leader = decision.health.has(Reason::NO_LEADER);
        let reset = self.detect_reset(&mut decision.status, has_no_leader, observed, now);
        decision.events.extend(reset);
        let loss = data_reset::lasting_loss(KindStatus::common(&mut decision.status));
        decision.health.add(Rank::DataLoss, loss);
        let transition = Transition {
            pools: &self.pools,
            env: &self.env,
            meta: self.resource.meta(),
            client_overlap_seconds: self.resource.spec().common().client_overlap_seconds,
            observed,
            now,
        };
        if self.hold.is_none() {
            transition.advance(&mut decision);
        }
        let endpoints = &mut KindStatus::common(&mut decision.status).endpoints;
        pool::service_endpoints::report(K::BINDING, &self.pools, &self.env, observed, endpoints);
        let status = KindStatus::common(&mut decision.status);
        pool::volumes::report_size(&self.pools, observed, now, status);
        self.advance_backups(&mut decision, observed, now);
        let is_applied = decision.stage.is_some();
        if is_applied {
            decision
                .actions
                .extend(pool::delete_disabled_policies(&self.pools, observed));
        }
        decision.stage = decision.stage.or(temporary);
        wait::enforce_deadline(&mut decision, observed, now);
        // No member has run the spec, so nothing in it binds the edit that allows an adoption.
        let mut refusals = decision.refusals.iter();
        let awaits_adoption =
            observed.pods.is_empty() && refusals.any(|it| it.refusal == Refusal::ForeignClaim);
        let is_applied = is_applied && !awaits_adoption;
        let status = KindStatus::common(&mut decision.status);
        if let Some(hold) = &self.hold {
            decision.events.extend(hold.report(&mut decision.health));
            // An interrupted rollout or rollback continues from here.
            let mut stored = self.resource.status().cloned().unwrap_or_default();
            status.rollout = KindStatus::common(&mut stored).rollout.take();
        } else {
            let spec = serde_json::json!(self.resource.spec());
            history::record_spec(&spec, is_applied, decision.health.is_ready(), status);
        }
        self.add_warnings(&mut decision, observed, now);
        let status = KindStatus::common(&mut decision.status);
        decision.health.write(&mut status.conditions);
        decision.map(|status| Box::new(status) as Box<dyn AnyStatus>)
    }

    fn voters(&self) -> Option<Voters> {
        K::voters(&self.valid)
    }

    fn build(&self, stage: &Stage) -> Objects<Prepared> {
        Desired::build(self, stage)
    }

    fn build_observed(&self, stage: &Stage, observed: &Observed) -> Objects<Prepared> {
        let objects = self.isolate(K::build(self, stage, observed), observed);
        match self.hold {
            Some(_) => hold::with_live_templates(objects, observed),
            None => objects,
        }
    }

    fn isolate(&self, objects: Objects<Prepared>, observed: &Observed) -> Objects<Prepared> {
        crate::common::isolation::apply(objects, observed, |name, rules| {
            pool::build::network::close(name, rules, &self.pools, &self.env);
        })
    }

    fn binding(
        &self,
        login: Login<'_>,
        reader: &mut DependencyReader<'_>,
    ) -> Result<Binding, String> {
        let mut status = self.resource.status().cloned().unwrap_or_default();
        let secret = overlap::mount::secret_name(&self.pools[0].owner);
        // The resource's own reconcile has the Secret before the status names it.
        let mut overlap = overlap::State::default();
        if KindStatus::common(&mut status).overlap.is_some() || reader.has_read(&secret) {
            overlap = overlap::State::read(&secret, reader);
        }
        let request = binding::Request {
            spec: &serde_json::json!(self.resource.spec()),
            pools: &self.pools,
            login,
            overlap: &overlap,
        };
        Binding::resolve(K::BINDING, &request, &self.env, reader)
    }

    fn overlap(
        &self,
        observed: &Observed,
        reader: &mut DependencyReader<'_>,
        now: Timestamp,
    ) -> Option<OverlapStep> {
        let mut status = self.resource.status().cloned().unwrap_or_default();
        let rotation = Rotation {
            kind: K::BINDING,
            spec: &serde_json::json!(self.resource.spec()),
            status: KindStatus::common(&mut status),
            pools: &self.pools,
            cap_seconds: self.resource.spec().common().client_overlap_seconds,
            observed,
            now,
        };
        Some(rotation.step(reader))
    }

    fn turns_on_authentication(&self, observed: &Observed) -> bool {
        overlap::turns_on_authentication(&self.pools, observed)
    }

    fn servers(&self, login: Login<'_>) -> Option<binding::Servers> {
        let pool = login.pool(&self.pools).ok()?;
        Some(binding::Servers::of(K::BINDING, pool))
    }

    fn connection_policies(&self, resources: &[Value]) -> Vec<crate::Object> {
        let policy = binding::preview::upstream_policy(&self.pools[0], resources, &self.env);
        Vec::from_iter(policy)
    }

    fn binding_secrets(&self, _: &Observed, reader: &mut DependencyReader<'_>) -> SecretChanges {
        let owner = &self.pools[0].owner;
        // A missing password or CA also keeps the members from starting, which the status reports.
        let found = self.binding(Login::default(), reader).ok();
        let secret = found.map(|it| it.secret(owner, binding::published_name(owner)));
        let bundle = tls_transition::bundle(&self.pools[0], reader);
        SecretChanges {
            wanted: bundle.into_iter().chain(secret).collect(),
            unused: Vec::new(),
        }
    }

    fn certificates(&self) -> Vec<ManagedCertificate> {
        ManagedCertificate::all(&self.pools, &self.env)
    }

    fn request_certificates(&self, reader: &mut DependencyReader<'_>) {
        Transition::request(&self.pools[0], reader);
    }

    fn token_secrets(&self) -> Vec<TokenSecret> {
        self.pools.iter().flat_map(TokenSecret::of).collect()
    }

    fn removed_tokens(&self, observed: &Observed) -> RemovedTokens {
        let mut status = self.resource.status().cloned().unwrap_or_default();
        status
            .removed_tokens()
            .map_or_else(RemovedTokens::default, |recorded| {
                RemovedTokens::of(&self.pools, || K::pools(&self.valid), recorded, observed)
            })
    }

    fn wanted_pods(&self) -> Option<slo::WantedPods> {
        Some(slo::WantedPods::of(&self.pools))
    }

    fn slo(&self) -> Slo {
        Desired::slo(self)
    }

    fn finish_status(&self, applied: &Objects<Applied>, status: &mut Status, health: &mut Health) {
        pool::finish_status(&self.pools, applied, status, health);
        let name = binding::published_name(&self.pools[0].owner);
        status.binding = Some(BindingReference { name });
    }
}
