//! Connects the operator's reconcile loop to a Kubernetes API server: observes one resource and executes actions.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolumeClaim, Pod, Secret};
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions,
};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Client, Error, Resource};
use quorate_client::ClientCertificate;
use quorate_engine::{Expectations, Host, HostError, IssuedSecret, Key, Snapshot};
use quorate_plan::slo::{RuleOptions, RulesFormat};
use quorate_plan::{
    Action, AnalysisRun, AnyKind, Argo, DependencyKey, Env, Event, ManagedCertificate,
    MetadataPatch, Object, Observed, Reason, StatusResponse, StoredObjects, TokenSecret,
    admin_secret_name, analysis_run, certificate_names, co_owner_reference, component,
    health_addresses, is_analysed, is_member_service, is_pod_of, label_uid, owner_reference,
};
use quorate_wire::{CertificateProblem, MemberRequest};
use serde_json::{Value, json};

use crate::apply::{Applier, failure};
use crate::budgets::ErrorBudgets;
use crate::caches::Caches;
use crate::certificates::Certificates;
use crate::dead_members::CheckSchedule;
use crate::dependencies::{DependencyPoller, Source};
use crate::drift::{DesiredObject, DriftTracker, SyncAction, is_owned_by};
use crate::events::Reporter;
use crate::inputs::Inputs;
use crate::members::{StatusPoller, admin_request, client_certificate};
use crate::metrics::Metrics;
use crate::nodes::NodeCache;
use crate::orphans::{Adopter, check_not_deleted};
use crate::packed::{Detail, Owner};
use crate::pod_annotations::FailedAnnotations;
use crate::pod_failures::PodFailures;
use crate::required_objects::RequiredObjects;
use crate::status::apply_status;
use crate::tokens::TokenSecrets;
use crate::{CLAIMS_MANAGER, OBJECTS_MANAGER, OWNERS_MANAGER, SIZES_MANAGER};

/// The prefix of our annotations on claims.
const ANNOTATION_PREFIX: &str = "quorate.dev/";

/// Clients, caches and settings shared by the hosts of all resources.
#[derive(Clone)]
pub(crate) struct SharedContext {
    pub client: Client,
    pub caches: Caches,
    pub nodes: NodeCache,
    pub liveness_checks: CheckSchedule,
    pub failed_annotations: FailedAnnotations,
    /// The cached resources of each kind, by its plural.
    pub resources: BTreeMap<String, (Store<DynamicObject>, ApiResource)>,
    pub member_metrics: quorate_client::Client,
    pub reporter: Reporter,
    pub metrics: Metrics,
    pub env: Env,
    pub rules_as: RulesFormat,
    pub rule_options: RuleOptions,
    pub argo: Argo,
    pub budgets: ErrorBudgets,
}

impl SharedContext {
    fn source<'a>(&'a self, namespace: &'a str) -> Source<'a> {
        Source {
            client: &self.client,
            resources: &self.resources,
            namespace,
        }
    }
}

/// The host of one resource.
pub(crate) struct KubeHost {
    shared: Arc<SharedContext>,
    resource: ApiResource,
    resources: Store<DynamicObject>,
    /// Kept only during a reconcile.
    seen: Option<LastObservation>,
    /// What the last reconcile observed.
    inputs: Option<Inputs>,
    /// Responses that ended the steady state. The reconcile that follows reuses them.
    polled: Option<BTreeMap<String, StatusResponse>>,
    counters_written: Option<Instant>,
    drift_tracker: DriftTracker,
    pod_failures: PodFailures,
    required_objects: RequiredObjects,
    members: StatusPoller,
    secret_check: Option<SecretCheck>,
    /// The first call that failed in the last observation, which went on without it.
    observation_error: Option<HostError>,
    tokens: TokenSecrets,
    /// By the name of their Secret.
    certificates: BTreeMap<String, Certificates>,
    dependencies: DependencyPoller,
    /// Present if the resource may adopt orphans.
    adopter: Option<Adopter>,
    /// The Secrets that are known not to be orphans.
    checked_secrets: BTreeSet<String>,
}

/// How often the TLS Secret is read while no pod waits for it.
const SECRET_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// A poll within this time after a write is taken to be caused by its watch event.
const MAX_WATCH_DELAY: Duration = Duration::from_millis(400);

/// The last validation of the TLS Secret.
struct SecretCheck {
    secret: String,
    at: Instant,
    content: Result<ClientCertificate, String>,
    /// When a poll last found the same content.
    confirmed: Instant,
    problem: Option<CertificateProblem>,
}

#[derive(Clone, Debug)]
struct LastObservation {
    key: Key,
    resource: Value,
    /// The Secret with the members' certificates.
    certificates: Option<String>,
    stateful_sets: BTreeMap<String, StatefulSet>,
    pods: BTreeMap<String, Pod>,
    claims: BTreeMap<String, PersistentVolumeClaim>,
    /// The objects of an application. `None` for a kind with members.
    application: Option<Vec<Object>>,
}

impl LastObservation {
    fn uid(&self) -> &str {
        self.resource["metadata"]["uid"]
            .as_str()
            .unwrap_or_default()
    }

    /// Whether an object of this kind must have existed. Each kind has one object whatever the spec, and the status gets its
    /// selector after the last is applied. StatefulSets are excepted because the operator may orphan their pods itself, and
    /// Prometheus rules because their CRD may have been installed later.
    /// The objects of a new pool, the Services of single members and a NetworkPolicy that was disabled come later.
    fn was_applied(&self, object: &Object) -> bool {
        if self.application.is_some() {
            // Which objects it has depends on the spec and on other resources.
            return false;
        }
        let kind = object.kind();
        let pods = self.pods.values();
        let mut owners = pods.flat_map(|pod| pod.metadata.owner_references.iter().flatten());
        let is_away = kind == "StatefulSet" && owners.any(|owner| owner.uid == self.uid());
        let is_newer = kind == "PrometheusRule";
        let is_later = is_member_service(object)
            || !self.has_pool_of(object)
            || kind == "NetworkPolicy" && self.was_policy_disabled();
        self.resource["status"]["selector"].is_string() && !is_away && !is_newer && !is_later
    }

    /// Whether the last spec that was Ready had no NetworkPolicy.
    fn was_policy_disabled(&self) -> bool {
        let spec = quorate_api::Revisions::json(&self.resource["status"])["stableSpec"].as_str();
        let spec = spec.and_then(|spec| serde_json::from_str::<Value>(spec).ok());
        spec.is_some_and(|spec| spec["networkPolicy"]["enabled"] == false)
    }

    /// Whether the object's pool is the one in the status' selector, or has a StatefulSet or a pod.
    fn has_pool_of(&self, object: &Object) -> bool {
        let pool = component(object.metadata());
        let selector = self.resource["status"]["selector"].as_str();
        let mut terms = selector.unwrap_or_default().split(',');
        let sets = self.stateful_sets.values().map(|set| &set.metadata);
        let mut known = sets.chain(self.pods.values().map(|pod| &pod.metadata));
        terms.any(|term| term.strip_prefix("app.kubernetes.io/component=") == pool)
            || known.any(|meta| component(meta) == pool)
    }
}

impl KubeHost {
    pub fn new(
        shared: &Arc<SharedContext>,
        resource: &ApiResource,
        resources: &Store<DynamicObject>,
    ) -> Self {
        Self {
            shared: Arc::clone(shared),
            resource: resource.clone(),
            resources: resources.clone(),
            seen: None,
            inputs: None,
            polled: None,
            counters_written: None,
            drift_tracker: DriftTracker::default(),
            pod_failures: PodFailures::default(),
            required_objects: RequiredObjects::default(),
            members: StatusPoller::default(),
            secret_check: None,
            observation_error: None,
            tokens: TokenSecrets::default(),
            certificates: BTreeMap::new(),
            dependencies: DependencyPoller::default(),
            adopter: None,
            checked_secrets: BTreeSet::new(),
        }
    }

    /// Returns whether the resource is still in steady state, so that no reconcile is needed.
    pub async fn poll(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
        expectations: &mut Expectations,
    ) -> bool {
        let client = self.shared.client.clone();
        if !expectations.is_settled(self.now())
            || self.shared.caches.check_watches(kind).is_err()
            || self.pod_failures.is_due()
            || self.has_secret_changed(key).await
            || self.required_objects.poll(&client, &key.namespace).await != Ok(false)
            || self
                .dependencies
                .has_changed(&self.shared.source(&key.namespace))
                .await
            || self.inputs != Some(self.cached(kind, key))
        {
            return false;
        }
        // The watch reports our own write, just before which the members were queried.
        let written = self.counters_written.take();
        if written.is_some_and(|at| at.elapsed() < MAX_WATCH_DELAY) {
            return true;
        }
        let members = self.poll_members(kind, key).await;
        match quorate_engine::poll(self, kind, key, expectations, &members).await {
            Ok(true) => return true,
            Ok(false) => self.polled = Some(members),
            // The reconcile repeats the write, and reports a lasting failure.
            Err(failure) => {
                tracing::debug!(namespace = key.namespace, name = key.name, "{failure}")
            }
        }
        false
    }

    async fn poll_members(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> BTreeMap<String, StatusResponse> {
        let started = Instant::now();
        let responses = self.members.poll().await;
        if responses.values().all(|it| it.status.is_ok()) {
            let owner = Owner::new(kind, key);
            self.shared.liveness_checks.postpone(owner, started);
        }
        responses
    }

    /// Frees the copies of objects that the reconcile needed.
    pub fn end_reconcile(&mut self) {
        self.seen = None;
        self.polled = None;
        self.dependencies.end_reconcile();
    }

    fn cached_resource(&self, key: &Key) -> Option<Arc<DynamicObject>> {
        let at = ObjectRef::new_with(&key.name, self.resource.clone()).within(&key.namespace);
        self.resources.get(&at)
    }

    fn cached(&self, kind: &dyn AnyKind, key: &Key) -> Inputs {
        let mut hasher = DefaultHasher::new();
        let resource = self.cached_resource(key);
        if let Some(other) = resource.as_ref().and_then(|it| self.referenced(kind, it)) {
            other.metadata.resource_version.hash(&mut hasher);
        }
        let owner = Owner::new(kind, key);
        self.shared.caches.hash_versions(&owner, &mut hasher);
        self.shared.nodes.version().hash(&mut hasher);
        self.shared.failed_annotations.count().hash(&mut hasher);
        let source = self.shared.source(&key.namespace);
        source.cached_clients(kind, &key.name).hash(&mut hasher);
        Inputs {
            resource_version: resource.and_then(|it| it.metadata.resource_version.clone()),
            versions: hasher.finish(),
            budget: self.shared.budgets.of(&kind.names().kind, key),
        }
    }

    fn resource_json(&self, found: &DynamicObject) -> Value {
        let mut resource = json!(found);
        // List items omit `apiVersion` and `kind`.
        resource["apiVersion"] = json!(self.resource.api_version);
        resource["kind"] = json!(self.resource.kind);
        resource
    }

    /// The part of an observation that needs no request. `resource` is `found` as JSON.
    fn snapshot(
        &self,
        kind: &dyn AnyKind,
        owner: &Owner,
        found: &DynamicObject,
        mut resource: Value,
        detail: Detail,
    ) -> Snapshot {
        let caches = &self.shared.caches;
        let uid = found.metadata.uid.clone().unwrap_or_default();
        let stateful_sets = named(
            caches
                .stateful_sets
                .of(owner, detail)
                .filter(|set| is_owned_by(&set.metadata, &uid)),
        );
        let pods = caches.pods.of(owner, detail);
        let pods = named(pods.filter(|pod| {
            is_pod_of(pod, &uid, &stateful_sets)
                || is_pod_of(pod, label_uid(&resource), &stateful_sets)
        }));
        let claims = named(caches.claims.of(owner, detail));
        let stored = StoredObjects {
            stateful_sets: &stateful_sets,
            claims: &claims,
        };
        kind.migrate(&mut resource, stored);
        if let Some(reference) = kind.reference() {
            let other = self.referenced(kind, found).map(|other| json!(*other));
            (reference.resolve)(&mut resource, other.as_ref());
        }
        let mut objects = caches.objects(owner, detail);
        objects.retain(|object| is_owned_by(object.metadata(), &uid));
        let observed = Observed {
            stateful_sets,
            pods,
            claims,
            objects,
            nodes: self.shared.nodes.nodes(),
            isolating_selectors: caches.foreign_policies.selectors(&owner.resource.namespace),
            argo: self.argo(&owner.resource, &resource),
            application_types: caches.application_types(),
            monitor_labels: self.shared.rule_options.labels.clone(),
            ..Observed::default()
        };
        Snapshot { resource, observed }
    }

    /// The other resource that this one names. The periodic poll notices its changes.
    fn referenced(
        &self,
        kind: &dyn AnyKind,
        resource: &DynamicObject,
    ) -> Option<Arc<DynamicObject>> {
        let reference = kind.reference()?;
        let (store, api) = self.shared.resources.get(reference.plural)?;
        let at = ObjectRef::new_with(reference.name(&resource.data)?, api.clone());
        store.get(&at.within(resource.metadata.namespace.as_deref()?))
    }

    /// Reads the TLS Secret again if that is due. A failed read counts as a change.
    async fn has_secret_changed(&mut self, key: &Key) -> bool {
        let secret_check = self.secret_check.as_mut();
        let Some(secret_check) = secret_check
            .filter(|secret_check| secret_check.confirmed.elapsed() >= SECRET_POLL_INTERVAL)
        else {
            return false;
        };
        let secrets = Api::<Secret>::namespaced(self.shared.client.clone(), &key.namespace);
        let content = client_certificate(&secrets, &secret_check.secret).await;
        let is_same = content.is_ok_and(|content| content == secret_check.content);
        if is_same {
            secret_check.confirmed = Instant::now();
        }
        !is_same
    }

    fn seen(&self) -> Result<&LastObservation, HostError> {
        let unseen = || HostError::Unavailable("nothing was observed yet".to_owned());
        self.seen.as_ref().ok_or_else(unseen)
    }

    fn api<K>(&self) -> Result<Api<K>, HostError>
    where
        K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>,
    {
        let namespace = &self.seen()?.key.namespace;
        Ok(Api::namespaced(self.shared.client.clone(), namespace))
    }

    /// Must precede every write that sets the resource as an owner.
    async fn check_not_deleted(&self) -> Result<(), HostError> {
        let seen = self.seen()?;
        check_not_deleted(&self.shared.client, &self.resource, &seen.key, seen.uid()).await
    }

    /// Adopts an orphaned Secret before its first use, or the `certificate` that issues it.
    async fn adopt_secret(
        &mut self,
        name: &str,
        certificate: Option<Value>,
    ) -> Result<(), HostError> {
        if let Some(adopter) = &self.adopter
            && !self.checked_secrets.contains(name)
        {
            match &certificate {
                Some(certificate) => adopter.adopt_certificate(certificate, name).await?,
                None => adopter.adopt_secret(name).await?,
            }
            self.dependencies.forget(name);
            self.checked_secrets.insert(name.to_owned());
        }
        Ok(())
    }

    async fn annotate_claim(
        &self,
        name: &str,
        uid: &str,
        annotations: &BTreeMap<String, String>,
        owned: bool,
    ) -> Result<(), HostError> {
        if owned {
            self.check_not_deleted().await?;
        }
        let seen = self.seen()?;
        // An apply must repeat all fields that we own, including earlier annotations.
        let claim = seen.claims.get(name);
        let old = claim.and_then(|claim| claim.metadata.annotations.as_ref());
        let marks = old.into_iter().flatten();
        let mut marks: BTreeMap<_, _> = marks
            .filter(|(key, _)| key.starts_with(ANNOTATION_PREFIX))
            .collect();
        marks.extend(annotations);
        let owner = owned.then(|| owner_reference(&seen.resource));
        let wanted = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {
                "name": name, "uid": uid, "annotations": marks,
                "ownerReferences": owner.into_iter().collect::<Vec<_>>(),
            },
        });
        self.apply_as::<PersistentVolumeClaim>(CLAIMS_MANAGER, name, &wanted)
            .await
    }

    /// An apply could not remove the labels that the claim got from its template.
    async fn label_claim(
        &self,
        name: &str,
        uid: &str,
        patch: &MetadataPatch,
    ) -> Result<(), HostError> {
        let mut patch = json!({ "metadata": patch });
        patch["metadata"]["uid"] = uid.into();
        let params = PatchParams {
            field_manager: Some(CLAIMS_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let claims = self.api::<PersistentVolumeClaim>()?;
        let patched = claims.patch(name, &params, &Patch::Merge(&patch)).await;
        patched
            .map(drop)
            .map_err(|error| failure(&format!("PersistentVolumeClaim {name}"), error))
    }

    async fn expand_claim(&self, name: &str, uid: &str, size: &str) -> Result<(), HostError> {
        let wanted = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "name": name, "uid": uid },
            "spec": { "resources": { "requests": { "storage": size } } },
        });
        self.apply_as::<PersistentVolumeClaim>(SIZES_MANAGER, name, &wanted)
            .await
    }

    async fn set_pod_owner(&self, name: &str, uid: &str, owned: bool) -> Result<(), HostError> {
        if owned {
            self.check_not_deleted().await?;
        }
        let resource = &self.seen()?.resource;
        let owner = owned.then(|| co_owner_reference(resource));
        let wanted = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name, "uid": uid, "ownerReferences": owner.into_iter().collect::<Vec<_>>(),
            },
        });
        self.apply_as::<Pod>(OWNERS_MANAGER, name, &wanted).await
    }

    /// Applies fields as the field manager `writer`, to the object with that UID.
    async fn apply_as<K>(&self, writer: &str, name: &str, wanted: &Value) -> Result<(), HostError>
    where
        K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + serde::de::DeserializeOwned,
    {
        let params = PatchParams::apply(writer).force();
        let response = self
            .api::<K>()?
            .patch(name, &params, &Patch::Apply(wanted))
            .await;
        response
            .map(drop)
            .map_err(|error| failure(&format!("{} {name}", K::kind(&())), error))
    }

    /// Validates the members' TLS Secret. The operator may not list or watch Secrets, so it polls: periodically, and at every
    /// reconcile while a pod without an address may be waiting for the Secret.
    async fn validate_secret(
        &mut self,
        name: Option<&str>,
        kind: &dyn AnyKind,
        resource: &Value,
        pods: &BTreeMap<String, Pod>,
    ) -> Option<CertificateProblem> {
        self.observation_error = None;
        let Some(name) = name else {
            self.secret_check = None;
            return None;
        };
        let waits = |pod: &Pod| {
            let status = pod.status.as_ref();
            status.is_none_or(|status| status.pod_ip.is_none())
        };
        if let Some(secret_check) = &self.secret_check
            && secret_check.secret == name
            && secret_check.at.elapsed() < SECRET_POLL_INTERVAL
            && !pods.values().any(waits)
        {
            return secret_check.problem.clone();
        }
        let namespace = resource["metadata"]["namespace"].as_str()?;
        let secrets = Api::<Secret>::namespaced(self.shared.client.clone(), namespace);
        let content = match client_certificate(&secrets, name).await {
            Ok(content) => content,
            Err(error) => {
                // The previous result stays valid.
                self.observation_error = Some(error);
                return self.secret_check.as_ref()?.problem.clone();
            }
        };
        let problem = match &content {
            Ok(identity) => {
                let domain = &self.shared.env.cluster_domain;
                let names = certificate_names(kind, resource, pods, domain);
                identity.validate(name, &names, self.now())
            }
            Err(why) => Some(CertificateProblem::fatal(why.clone())),
        };
        self.secret_check = Some(SecretCheck {
            secret: name.to_owned(),
            at: Instant::now(),
            content,
            confirmed: Instant::now(),
            problem: problem.clone(),
        });
        problem
    }

    /// Whether Argo Rollouts can analyse revisions, and this resource's AnalysisRuns.
    fn argo(&self, key: &Key, resource: &Value) -> Argo {
        let runs = self.shared.caches.analyses.as_ref();
        let named = runs.zip(analysis_run(resource)).and_then(|(runs, name)| {
            runs.get(&Key {
                namespace: key.namespace.clone(),
                name: name.to_owned(),
            })
        });
        let uid = resource["metadata"]["uid"].as_str().unwrap_or_default();
        let own = named.filter(|run| is_owned_by(&run.metadata, uid));
        self.shared.argo.clone().with_run(own)
    }

    async fn admin_request(
        &self,
        name: &str,
        uid: &str,
        request: &MemberRequest,
    ) -> Result<(), HostError> {
        let seen = self.seen()?;
        let pod = seen.pods.get(name);
        let pod = pod
            .filter(|pod| pod.metadata.uid.as_deref() == Some(uid))
            .ok_or_else(|| HostError::Conflict(format!("pod {name}")))?;
        let identity = match admin_secret_name(pod, seen.certificates.as_deref()) {
            None => None,
            Some(secret) => {
                let identity = client_certificate(&self.api::<Secret>()?, secret).await?;
                Some(identity.map_err(HostError::Unavailable)?)
            }
        };
        let domain = &self.shared.env.cluster_domain;
        admin_request(pod, domain, identity.as_ref(), request).await
    }
}

/// Deletes an object with a UID precondition.
async fn delete<K>(
    api: Api<K>,
    params: DeleteParams,
    name: &str,
    uid: &str,
) -> Result<(), HostError>
where
    K: Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    let params = params.preconditions(Preconditions {
        uid: Some(uid.to_owned()),
        resource_version: None,
    });
    let deleted = api.delete(name, &params).await;
    deleted
        .map(drop)
        .map_err(|error| failure(&format!("{} {name}", K::kind(&())), error))
}

fn named<K: Resource>(objects: impl Iterator<Item = K>) -> BTreeMap<String, K> {
    objects
        .filter_map(|object| Some((object.meta().name.clone()?, object)))
        .collect()
}

impl Host for KubeHost {
    fn env(&self) -> Env {
        self.shared.env.clone()
    }

    fn rules_format(&self) -> Option<RulesFormat> {
        Some(self.shared.rules_as)
    }

    fn rule_options(&self) -> RuleOptions {
        self.shared.rule_options.clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    async fn observe(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> Result<Option<Snapshot>, HostError> {
        self.shared.caches.check_synced()?;
        if !kind.has_members() {
            self.shared.caches.wait_for_application_types().await?;
        }
        // Before the caches are read: a change in between then shows at the next poll.
        let cached = self.cached(kind, key);
        let Some(found) = self.cached_resource(key) else {
            return Ok(None);
        };
        let resource = self.resource_json(&found);
        let clients = self
            .shared
            .source(&key.namespace)
            .clients(kind, &key.name)
            .await?;
        let caches = &self.shared.caches;
        let owner = Owner::new(kind, key);
        let adopter = Adopter::of(&self.shared.client, &self.resource, &owner, &resource);
        if adopter.as_ref().map(Adopter::uid) != self.adopter.as_ref().map(Adopter::uid) {
            self.checked_secrets.clear();
        }
        if let Some(adopter) = &adopter {
            adopter.adopt_cached(caches).await?;
        }
        self.adopter = adopter;
        let Snapshot {
            resource,
            mut observed,
        } = self.snapshot(kind, &owner, &found, resource, Detail::Full);
        observed.clients = clients;
        observed.budget = cached.budget;
        let pods = &observed.pods;
        self.members.set_pods(pods);
        observed.members = match self.polled.take() {
            Some(responses) if self.inputs.as_ref() == Some(&cached) => responses,
            _ => self.poll_members(kind, key).await,
        };
        self.inputs = Some(cached);
        if kind.has_members() && is_analysed(&resource) {
            let members = health_addresses(pods);
            observed.metrics = self.shared.member_metrics.metrics(members).await;
        }
        let tls = kind.tls_state(&resource);
        let named = tls.secret_to_validate();
        observed.certificate_problem = self.validate_secret(named, kind, &resource, pods).await;
        let client = &self.shared.client;
        let namespace = &key.namespace;
        let annotations = &self.shared.failed_annotations;
        let results = [
            annotations.retry(client, namespace, pods).await,
            self.pod_failures.add_to(&mut observed, client, key).await,
            self.required_objects
                .add_to(&mut observed, client, namespace)
                .await,
        ];
        let error = results.into_iter().find_map(Result::err);
        self.observation_error = self.observation_error.take().or(error);

        self.dependencies.published = resource["status"]["binding"]["name"]
            .as_str()
            .map(DependencyKey::secret);
        self.seen = Some(LastObservation {
            key: key.clone(),
            resource: resource.clone(),
            certificates: tls.secret().map(Into::into),
            stateful_sets: observed.stateful_sets.clone(),
            pods: observed.pods.clone(),
            claims: observed.claims.clone(),
            application: (!kind.has_members()).then(|| observed.objects.clone()),
        });
        Ok(Some(Snapshot { resource, observed }))
    }

    fn observe_resource(&mut self, key: &Key) -> Option<Value> {
        let found = self.cached_resource(key)?;
        let resource = self.resource_json(&found);
        self.seen = Some(LastObservation {
            key: key.clone(),
            resource: resource.clone(),
            certificates: None,
            stateful_sets: BTreeMap::new(),
            pods: BTreeMap::new(),
            claims: BTreeMap::new(),
            application: None,
        });
        Some(resource)
    }

    fn check_observation(&mut self, kind: &dyn AnyKind) -> Result<(), HostError> {
        let caches = &self.shared.caches;
        caches.check_watches(kind)?;
        if analysis_run(&self.seen()?.resource).is_some() {
            caches.watches.check(["analysisruns"])?;
        }
        self.observation_error.clone().map_or(Ok(()), Err)
    }

    fn check_repeated_drift(&mut self) -> Result<(), HostError> {
        self.drift_tracker.history.check(Instant::now())
    }

    async fn observe_unchanged(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> Result<Option<Snapshot>, HostError> {
        // An edit may have arrived while the members were queried. `write_counters` would hide it.
        let cached = self.cached(kind, key);
        let found = self.cached_resource(key);
        let Some(found) = found.filter(|_| self.inputs.as_ref() == Some(&cached)) else {
            return Ok(None);
        };
        let owner = Owner::new(kind, key);
        let resource = self.resource_json(&found);
        let mut seen = self.snapshot(kind, &owner, &found, resource, Detail::Decision);
        let source = self.shared.source(&key.namespace);
        let secret_check = self.secret_check.as_ref();
        seen.observed.clients = source.cached_clients(kind, &key.name);
        seen.observed.budget = cached.budget;
        seen.observed.certificate_problem = secret_check.and_then(|it| it.problem.clone());
        Ok(Some(seen))
    }

    async fn ensure_certificate(
        &mut self,
        certificate: &ManagedCertificate,
    ) -> Result<Option<IssuedSecret>, HostError> {
        self.adopt_secret(&certificate.name, certificate.cert_manager_certificate())
            .await?;
        let namespace = self.seen()?.key.namespace.clone();
        let issued = self
            .certificates
            .entry(certificate.name.clone())
            .or_default()
            .ensure(&self.shared.client, &namespace, certificate)
            .await?;
        // The Secret that was missing exists now.
        self.secret_check.take_if(|check| {
            check.secret == certificate.name
                && check.content.is_err()
                && issued.as_ref().is_some_and(|it| it.next_change.is_some())
        });
        Ok(issued)
    }

    async fn read(&mut self, key: &DependencyKey) -> Result<Option<Value>, HostError> {
        if key.plural == "secrets" {
            self.adopt_secret(&key.name, None).await?;
        }
        let namespace = self.seen()?.key.namespace.clone();
        self.dependencies
            .read(&self.shared.source(&namespace), key)
            .await
    }

    async fn write_secret(&mut self, secret: &Secret) -> Result<Value, HostError> {
        let namespace = self.seen()?.key.namespace.clone();
        self.dependencies
            .write_secret(&self.shared.source(&namespace), secret)
            .await
    }

    async fn ensure_token(&mut self, secret: &TokenSecret) -> Result<(), HostError> {
        self.adopt_secret(secret.name(), None).await?;
        let api = self.api()?;
        self.tokens.ensure(&api, secret).await
    }

    async fn delete_token(&mut self, secret: &TokenSecret) -> Result<(), HostError> {
        let api = self.api()?;
        self.tokens.delete(&api, secret).await
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        let seen = self.seen()?;
        let (kind, name) = (object.kind(), object.name().to_owned());
        let live_object = match kind {
            // Use the version that the plan was based on, even if a newer one exists.
            "StatefulSet" => seen
                .stateful_sets
                .get(&name)
                .cloned()
                .map(Object::StatefulSet),
            "Deployment" | "Rollout" => seen
                .application
                .iter()
                .flatten()
                .find(|it| it.kind() == kind && it.name() == name)
                .cloned(),
            _ => self.shared.caches.object(
                kind,
                &Key {
                    namespace: seen.key.namespace.clone(),
                    name: name.clone(),
                },
            ),
        };
        let existed = seen.was_applied(&object);
        let (client, namespace) = (&self.shared.client, &seen.key.namespace);
        let task = DesiredObject::new(client, namespace, seen.uid(), &object)?;
        let found = self
            .drift_tracker
            .compare(&task, live_object, existed)
            .await?;
        if !matches!(found.todo, SyncAction::Keep(_))
            && let Err(failure) = self.check_not_deleted().await
        {
            self.drift_tracker.set_unreported(&task);
            return Err(failure);
        }
        if let Some(drift) = found.drift {
            self.shared.metrics.drifted(kind, drift);
            let history = &mut self.drift_tracker.history;
            history.record(format!("{kind} {name}"), found.managers, Instant::now());
            let event = Event {
                warning: true,
                reason: Reason::DRIFT_REPAIRED,
                message: format!("{kind} {name} was {drift} outside the operator: it is restored"),
            };
            // A lost event does not fail the reconcile.
            let _ = self.emit(&event).await;
        }
        self.drift_tracker.sync(&task, found.todo).await
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        tracing::info!(?action, "acting");
        match action {
            Action::MarkClaim {
                name,
                uid,
                annotations,
                owned,
            } => self.annotate_claim(name, uid, annotations, *owned).await,
            Action::LabelClaim { name, uid, patch } => self.label_claim(name, uid, patch).await,
            Action::GrowClaim { name, uid, size } => self.expand_claim(name, uid, size).await,
            Action::OwnPod { name, uid, owned } => self.set_pod_owner(name, uid, *owned).await,
            Action::OrphanSet { name, uid } => {
                self.drift_tracker.forget("StatefulSet", name);
                delete(
                    self.api::<StatefulSet>()?,
                    DeleteParams::orphan(),
                    name,
                    uid,
                )
                .await
            }
            Action::DeleteClaim { name, uid } => {
                let claims = self.api::<PersistentVolumeClaim>()?;
                delete(claims, DeleteParams::default(), name, uid).await
            }
            Action::DeleteObject {
                api_version,
                kind,
                name,
                uid,
            } => {
                self.drift_tracker.forget(kind, name);
                self.dependencies.forget(name);
                self.certificates.remove(name);
                let (client, namespace) = (&self.shared.client, &self.seen()?.key.namespace);
                let object = json!({ "apiVersion": api_version });
                Applier::new(client, namespace, &object, kind, name)
                    .delete(uid)
                    .await
            }
            Action::PatchRolloutStatus {
                name,
                resource_version,
                patch,
            } => {
                let (client, namespace) = (&self.shared.client, &self.seen()?.key.namespace);
                let object = json!({ "apiVersion": "argoproj.io/v1alpha1" });
                Applier::new(client, namespace, &object, "Rollout", name)
                    .merge_status(resource_version, patch)
                    .await
            }
            Action::DeletePod { name, uid } => {
                delete(self.api::<Pod>()?, DeleteParams::default(), name, uid).await
            }
            Action::AdminRequest {
                pod,
                pod_uid,
                request,
            } => self.admin_request(pod, pod_uid, request).await,
        }
    }

    async fn create_analysis_run(&mut self, run: &AnalysisRun) -> Result<(), HostError> {
        let params = PostParams {
            field_manager: Some(OBJECTS_MANAGER.to_owned()),
            ..PostParams::default()
        };
        match self.api::<AnalysisRun>()?.create(&params, run).await {
            Err(Error::Api(status)) if status.is_already_exists() => Ok(()),
            made => {
                let name = run.metadata.name.as_deref().unwrap_or_default();
                made.map(drop)
                    .map_err(|error| failure(&format!("AnalysisRun {name}"), error))
            }
        }
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        let seen = self.seen()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let about = ObjectReference {
            api_version: text(&seen.resource["apiVersion"]),
            kind: text(&seen.resource["kind"]),
            name: Some(seen.key.name.clone()),
            namespace: Some(seen.key.namespace.clone()),
            uid: Some(seen.uid().to_owned()),
            ..ObjectReference::default()
        };
        tracing::info!(
            kind = about.kind.as_deref(),
            namespace = seen.key.namespace,
            name = seen.key.name,
            reason = event.reason.name(),
            "{}",
            event.message
        );
        // The API server would refuse the event for an invalid label, which this event may report.
        let inherited = (event.reason != Reason::INVALID_SPEC)
            .then(|| seen.resource["spec"]["inheritedMetadata"].clone())
            .and_then(|it| serde_json::from_value(it).ok());
        let reporter = &self.shared.reporter;
        let emitted = reporter
            .emit(&about, inherited.unwrap_or_default(), event)
            .await;
        if let Err(error) = &emitted {
            tracing::warn!(%error, reason = event.reason.name(), "cannot record an event");
        }
        emitted.map_err(|error| failure("event", error))
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        let resource = &self.seen()?.resource;
        apply_status(&self.shared.client, &self.resource, resource, status).await
    }

    async fn write_counters(
        &mut self,
        resource: &Value,
        status: Value,
    ) -> Result<String, HostError> {
        let version = apply_status(&self.shared.client, &self.resource, resource, status).await?;
        // The write's precondition ensures that the new version has no other change.
        if let Some(inputs) = &mut self.inputs {
            inputs.resource_version = Some(version.clone());
        }
        self.counters_written = Some(Instant::now());
        Ok(version)
    }
}
