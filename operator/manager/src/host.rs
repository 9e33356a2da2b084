//! The engine's `Host` on Kubernetes: observes one resource and carries out actions.

use std::collections::BTreeMap;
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
use quorate_engine::{Failure, Host, Key, Snapshot};
use quorate_plan::slo::{RuleOptions, RulesAs};
use quorate_plan::{
    Action, AnalysisRun, AnyKind, Argo, Env, Event, Object, Observed, StoredObjects, analysis_run,
    certificate_names, co_owner_reference, is_analysed, is_pod_of, owner_reference,
};
use quorate_wire::{CertificateFault, MemberRequest};
use serde_json::{Value, json};

use crate::apply::failure;
use crate::budgets::Budgets;
use crate::caches::Caches;
use crate::denials::Denials;
use crate::events::Reporter;
use crate::inputs::{Cached, Inputs};
use crate::ledger::{Ledger, Task, belongs};
use crate::members::{Admin, Status, identity, targets};
use crate::metrics::Metrics;
use crate::packed::Owner;
use crate::{CLAIMS, OBJECTS, OWNERS, SIZES, STATUS};

/// The prefix of our annotations on claims.
const MARKS: &str = "quorate.dev/";

/// Clients, caches and settings shared by the hosts of all resources.
#[derive(Clone)]
pub(crate) struct Surroundings {
    pub client: Client,
    pub caches: Caches,
    pub members: Status,
    pub reporter: Reporter,
    pub metrics: Metrics,
    pub env: Env,
    pub rules_as: RulesAs,
    pub rule_options: RuleOptions,
    pub argo: Argo,
    pub budgets: Budgets,
}

/// The host of one resource.
pub(crate) struct KubeHost {
    around: Arc<Surroundings>,
    resource: ApiResource,
    resources: Store<DynamicObject>,
    /// Kept only during a reconcile.
    seen: Option<Seen>,
    inputs: Option<Inputs>,
    ledger: Ledger,
    denials: Denials,
    admin: Admin,
    judged: Option<Judged>,
}

/// How often the TLS Secret is read while no pod waits for it.
const LOOKS: Duration = Duration::from_secs(10);

/// The last validation of the TLS Secret.
struct Judged {
    secret: String,
    at: Instant,
    content: Result<ClientCertificate, String>,
    /// When a poll last found the same content.
    confirmed: Instant,
    fault: Option<CertificateFault>,
}

/// The last observation.
#[derive(Clone, Debug)]
struct Seen {
    key: Key,
    resource: Value,
    /// The Secret with the members' certificates.
    certificates: Option<String>,
    stateful_sets: BTreeMap<String, StatefulSet>,
    pods: BTreeMap<String, Pod>,
    claims: BTreeMap<String, PersistentVolumeClaim>,
}

impl Seen {
    fn uid(&self) -> &str {
        self.resource["metadata"]["uid"]
            .as_str()
            .unwrap_or_default()
    }

    /// Whether an object of this kind must have existed. Each kind has one object whatever the spec, and the status gets its
    /// selector after the last is applied. StatefulSets are excepted because the operator may orphan their pods itself, and
    /// Prometheus rules because their CRD may have been installed later.
    fn was_applied(&self, kind: &str) -> bool {
        let pods = self.pods.values();
        let mut owners = pods.flat_map(|pod| pod.metadata.owner_references.iter().flatten());
        let is_away = kind == "StatefulSet" && owners.any(|owner| owner.uid == self.uid());
        let is_newer = kind == "PrometheusRule";
        self.resource["status"]["selector"].is_string() && !is_away && !is_newer
    }
}

impl KubeHost {
    pub fn new(
        around: &Arc<Surroundings>,
        resource: &ApiResource,
        resources: &Store<DynamicObject>,
    ) -> Self {
        Self {
            around: Arc::clone(around),
            resource: resource.clone(),
            resources: resources.clone(),
            seen: None,
            inputs: None,
            ledger: Ledger::default(),
            denials: Denials::default(),
            admin: Admin::default(),
            judged: None,
        }
    }

    /// Whether a reconcile would observe the same as the last one. It parses no cached object, and queries the members.
    pub async fn is_unchanged(&mut self, kind: &dyn AnyKind, key: &Key) -> bool {
        if self.denials.is_due() || self.has_secret_changed(key).await {
            return false;
        }
        let cached = self.cached(kind, key);
        match &mut self.inputs {
            Some(inputs) => inputs.poll(cached, &self.around.members).await,
            None => false,
        }
    }

    /// Frees the copies of objects that the reconcile needed.
    pub fn end_reconcile(&mut self) {
        self.seen = None;
    }

    fn cached(&self, kind: &dyn AnyKind, key: &Key) -> Cached {
        let mut hasher = DefaultHasher::new();
        let at = ObjectRef::new_with(&key.name, self.resource.clone()).within(&key.namespace);
        if let Some(resource) = self.resources.get(&at) {
            resource.metadata.resource_version.hash(&mut hasher);
        }
        let owner = Owner {
            app: kind.marks().app.to_owned(),
            resource: key.clone(),
        };
        self.around.caches.hash_versions(&owner, &mut hasher);
        Cached {
            versions: hasher.finish(),
            budget: self.around.budgets.of(&kind.names().kind, key),
        }
    }

    /// Reads the TLS Secret again if that is due. A failed read counts as a change.
    async fn has_secret_changed(&mut self, key: &Key) -> bool {
        let judged = self.judged.as_mut();
        let Some(judged) = judged.filter(|judged| judged.confirmed.elapsed() >= LOOKS) else {
            return false;
        };
        let secrets = Api::<Secret>::namespaced(self.around.client.clone(), &key.namespace);
        let content = identity(&secrets, &judged.secret).await;
        let is_same = content.is_ok_and(|content| content == judged.content);
        if is_same {
            judged.confirmed = Instant::now();
        }
        !is_same
    }

    fn seen(&self) -> Result<&Seen, Failure> {
        let unseen = || Failure::Unavailable("nothing was observed yet".to_owned());
        self.seen.as_ref().ok_or_else(unseen)
    }

    fn api<K>(&self) -> Result<Api<K>, Failure>
    where
        K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>,
    {
        let namespace = &self.seen()?.key.namespace;
        Ok(Api::namespaced(self.around.client.clone(), namespace))
    }

    async fn mark(
        &self,
        name: &str,
        uid: &str,
        annotations: &BTreeMap<String, String>,
        owned: bool,
    ) -> Result<(), Failure> {
        let seen = self.seen()?;
        // An apply must repeat all fields that we own, including earlier annotations.
        let claim = seen.claims.get(name);
        let old = claim.and_then(|claim| claim.metadata.annotations.as_ref());
        let marks = old.into_iter().flatten();
        let mut marks: BTreeMap<_, _> = marks.filter(|(key, _)| key.starts_with(MARKS)).collect();
        marks.extend(annotations);
        let owner = owned.then(|| owner_reference(&seen.resource));
        let wanted = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {
                "name": name, "uid": uid, "annotations": marks,
                "ownerReferences": owner.into_iter().collect::<Vec<_>>(),
            },
        });
        self.say::<PersistentVolumeClaim>(CLAIMS, name, &wanted)
            .await
    }

    async fn grow(&self, name: &str, uid: &str, size: &str) -> Result<(), Failure> {
        let wanted = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "name": name, "uid": uid },
            "spec": { "resources": { "requests": { "storage": size } } },
        });
        self.say::<PersistentVolumeClaim>(SIZES, name, &wanted)
            .await
    }

    async fn own(&self, name: &str, uid: &str, owned: bool) -> Result<(), Failure> {
        let resource = &self.seen()?.resource;
        let owner = owned.then(|| co_owner_reference(resource));
        let wanted = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name, "uid": uid, "ownerReferences": owner.into_iter().collect::<Vec<_>>(),
            },
        });
        self.say::<Pod>(OWNERS, name, &wanted).await
    }

    /// Applies fields as the field manager `writer`, to the object with that UID.
    async fn say<K>(&self, writer: &str, name: &str, wanted: &Value) -> Result<(), Failure>
    where
        K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + serde::de::DeserializeOwned,
    {
        let params = PatchParams::apply(writer).force();
        let said = self
            .api::<K>()?
            .patch(name, &params, &Patch::Apply(wanted))
            .await;
        said.map(drop)
            .map_err(|error| failure(&format!("{} {name}", K::kind(&())), error))
    }

    /// Validates the members' TLS Secret. The operator may not list or watch Secrets, so it polls: periodically, and at every
    /// reconcile while a pod without an address may be waiting for the Secret.
    async fn judge_secret(
        &mut self,
        name: Option<&str>,
        kind: &dyn AnyKind,
        resource: &Value,
        pods: &BTreeMap<String, Pod>,
    ) -> Option<CertificateFault> {
        let Some(name) = name else {
            self.judged = None;
            return None;
        };
        let waits = |pod: &Pod| {
            let status = pod.status.as_ref();
            status.is_none_or(|status| status.pod_ip.is_none())
        };
        if let Some(judged) = &self.judged
            && judged.secret == name
            && judged.at.elapsed() < LOOKS
            && !pods.values().any(waits)
        {
            return judged.fault.clone();
        }
        let namespace = resource["metadata"]["namespace"].as_str()?;
        let secrets = Api::<Secret>::namespaced(self.around.client.clone(), namespace);
        let Ok(content) = identity(&secrets, name).await else {
            // The previous result stands. The next poll must not be skipped.
            self.inputs = None;
            return self.judged.as_ref()?.fault.clone();
        };
        let fault = match &content {
            Ok(identity) => {
                let domain = &self.around.env.cluster_domain;
                let names = certificate_names(kind, resource, pods, domain);
                identity.fault(name, &names, self.now())
            }
            Err(why) => Some(CertificateFault::useless(why.clone())),
        };
        self.judged = Some(Judged {
            secret: name.to_owned(),
            at: Instant::now(),
            content,
            confirmed: Instant::now(),
            fault: fault.clone(),
        });
        fault
    }

    /// Whether Argo Rollouts can analyse revisions, and this resource's AnalysisRuns.
    fn argo(&self, key: &Key, resource: &Value) -> Argo {
        let runs = self.around.caches.analyses.as_ref();
        let named = runs.zip(analysis_run(resource)).and_then(|(runs, name)| {
            runs.get(&Key {
                namespace: key.namespace.clone(),
                name: name.to_owned(),
            })
        });
        let uid = resource["metadata"]["uid"].as_str().unwrap_or_default();
        let own = named.filter(|run| belongs(&run.metadata, uid));
        self.around.argo.clone().with(own)
    }

    async fn ask(&mut self, name: &str, uid: &str, request: &MemberRequest) -> Result<(), Failure> {
        let seen = self.seen()?;
        let pod = seen.pods.get(name);
        let pod = pod
            .filter(|pod| pod.metadata.uid.as_deref() == Some(uid))
            .cloned()
            .ok_or_else(|| Failure::Conflict(format!("pod {name}")))?;
        let identity = match &seen.certificates {
            None => None,
            Some(secret) => {
                let identity = identity(&self.api::<Secret>()?, secret).await?;
                Some(identity.map_err(Failure::Unavailable)?)
            }
        };
        let domain = &self.around.env.cluster_domain;
        self.admin.ask(&pod, domain, identity, request).await
    }
}

/// Deletes an object with a UID precondition.
async fn delete<K>(api: Api<K>, params: DeleteParams, name: &str, uid: &str) -> Result<(), Failure>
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
        self.around.env.clone()
    }

    fn rules_as(&self) -> Option<RulesAs> {
        Some(self.around.rules_as)
    }

    fn rule_options(&self) -> RuleOptions {
        self.around.rule_options.clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    async fn observe(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> Result<Option<Snapshot>, Failure> {
        // Before the caches are read: a change in between then shows at the next poll.
        let cached = self.cached(kind, key);
        let at = ObjectRef::new_with(&key.name, self.resource.clone()).within(&key.namespace);
        let Some(found) = self.resources.get(&at) else {
            return Ok(None);
        };
        let mut resource = serde_json::to_value(&*found)
            .map_err(|error| Failure::Unavailable(error.to_string()))?;
        // List items omit `apiVersion` and `kind`.
        resource["apiVersion"] = json!(self.resource.api_version);
        resource["kind"] = json!(self.resource.kind);
        let uid = found.metadata.uid.clone().unwrap_or_default();

        let caches = &self.around.caches;
        let owner = Owner {
            app: kind.marks().app.to_owned(),
            resource: key.clone(),
        };
        let stateful_sets = named(
            caches
                .stateful_sets
                .of(&owner)
                .filter(|set| belongs(&set.metadata, &uid)),
        );
        let pods = caches.pods.of(&owner);
        let pods = named(pods.filter(|pod| is_pod_of(pod, &uid, &stateful_sets)));
        let claims = named(caches.claims.of(&owner));
        let stored = StoredObjects {
            stateful_sets: &stateful_sets,
            claims: &claims,
        };
        kind.migrate(&mut resource, stored);
        let mut objects = caches.objects(&owner);
        objects.retain(|object| belongs(object.metadata(), &uid));
        let targets = targets(&pods);
        let polled = self
            .inputs
            .take()
            .and_then(|inputs| inputs.into_polled(cached));
        let members = match polled {
            Some(answers) => answers,
            None => self.around.members.of(&targets).await,
        };
        self.inputs = Some(Inputs::new(cached, targets, &members));
        let shown = match is_analysed(&resource) {
            true => self.around.members.metrics(&pods).await,
            false => BTreeMap::new(),
        };
        let certificates = kind.certificates(&resource);
        let named = certificates.as_deref();
        let secret = self.judge_secret(named, kind, &resource, &pods).await;
        let denials = self
            .denials
            .of(&self.around.client, key, &stateful_sets, &pods)
            .await;

        self.seen = Some(Seen {
            key: key.clone(),
            resource: resource.clone(),
            certificates,
            stateful_sets: stateful_sets.clone(),
            pods: pods.clone(),
            claims: claims.clone(),
        });
        let observed = Observed {
            stateful_sets,
            pods,
            claims,
            objects,
            denials,
            secret,
            budget: cached.budget,
            members,
            shown,
            argo: self.argo(key, &resource),
            ..Observed::default()
        };
        Ok(Some(Snapshot { resource, observed }))
    }

    async fn apply(&mut self, object: Object) -> Result<Object, Failure> {
        let seen = self.seen()?;
        let (kind, name) = (object.kind(), object.name().to_owned());
        let living = match kind {
            // Use the version that the plan was based on, even if a newer one exists.
            "StatefulSet" => seen
                .stateful_sets
                .get(&name)
                .cloned()
                .map(Object::StatefulSet),
            _ => self.around.caches.object(
                kind,
                &Key {
                    namespace: seen.key.namespace.clone(),
                    name: name.clone(),
                },
            ),
        };
        let existed = seen.was_applied(kind);
        let (client, namespace) = (&self.around.client, &seen.key.namespace);
        let task = Task::new(client, namespace, seen.uid(), &object)?;
        let found = self.ledger.compare(&task, living, existed).await?;
        if let Some(drift) = found.drift {
            self.around.metrics.drifted(kind, drift);
            let event = Event {
                warning: true,
                reason: "DriftRepaired",
                message: format!("{kind} {name} was {drift} outside the operator: it is restored"),
            };
            // A lost event does not fail the reconcile.
            let _ = self.emit(&event).await;
        }
        self.ledger.settle(&task, found.todo).await
    }

    async fn act(&mut self, action: &Action) -> Result<(), Failure> {
        tracing::info!(?action, "acting");
        match action {
            Action::MarkClaim {
                name,
                uid,
                annotations,
                owned,
            } => self.mark(name, uid, annotations, *owned).await,
            Action::GrowClaim { name, uid, size } => self.grow(name, uid, size).await,
            Action::OwnPod { name, uid, owned } => self.own(name, uid, *owned).await,
            Action::OrphanSet { name, uid } => {
                self.ledger.forget("StatefulSet", name);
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
            Action::DeletePod { name, uid } => {
                delete(self.api::<Pod>()?, DeleteParams::default(), name, uid).await
            }
            Action::Ask {
                pod,
                pod_uid,
                request,
            } => self.ask(pod, pod_uid, request).await,
        }
    }

    async fn analyse(&mut self, run: &AnalysisRun) -> Result<(), Failure> {
        let params = PostParams {
            field_manager: Some(OBJECTS.to_owned()),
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

    async fn emit(&mut self, event: &Event) -> Result<(), Failure> {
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
            namespace = seen.key.namespace,
            name = seen.key.name,
            reason = event.reason,
            "{}",
            event.message
        );
        let told = self.around.reporter.tell(&about, event).await;
        if let Err(error) = &told {
            tracing::warn!(%error, reason = event.reason, "an event was lost");
        }
        told.map_err(|error| failure("event", error))
    }

    async fn write_status(&mut self, status: Value) -> Result<String, Failure> {
        let seen = self.seen()?;
        let wanted = json!({
            "apiVersion": seen.resource["apiVersion"],
            "kind": seen.resource["kind"],
            "metadata": {
                "name": seen.key.name,
                "uid": seen.resource["metadata"]["uid"],
                "resourceVersion": seen.resource["metadata"]["resourceVersion"],
            },
            "status": status,
        });
        let resources: Api<DynamicObject> = Api::namespaced_with(
            self.around.client.clone(),
            &seen.key.namespace,
            &self.resource,
        );
        let params = PatchParams::apply(STATUS).force();
        let written = resources
            .patch_status(&seen.key.name, &params, &Patch::Apply(&wanted))
            .await;
        let written = written.map_err(|error| failure(&seen.key.name, error))?;
        Ok(written.metadata.resource_version.unwrap_or_default())
    }
}
