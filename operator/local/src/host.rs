//! Connects the operator's reconcile loop to the local processes of `quorate up`: observes a resource and executes actions.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use quorate_client::{Client, ClientCertificate, Resolver, Timeouts};
use quorate_engine::{Expectations, Host, HostError, IssuedSecret, Key, Snapshot, renewed_secret};
use quorate_plan::slo::budget;
use quorate_plan::{
    APP, Action, AnyKind, BoundClient, DependencyKey, Env, ErrorBudget, Event, INSTANCE,
    ManagedCertificate, Object, Observed, Reference, StoredObjects, TlsState, TokenSecret,
    admin_address, admin_secret_name, certificate_names, co_owner_reference, is_analysed,
    is_pod_of, owner_reference,
};
use quorate_wire::{CertificateProblem, MemberRequest};
use serde_json::{Value, json};

use crate::controllers::{named, orphan_set};
use crate::env::{CLUSTER_DOMAIN, env};
use crate::events::emit;
use crate::fields::audit;
use crate::node::{Node, is_owned_by};
use crate::store::{ObjectKey, StoreError};

/// The host of one resource.
pub(crate) struct LocalHost {
    node: Arc<Node>,
    /// The resource as it was observed last, and its plural.
    seen: Option<(ObjectKey, Value)>,
    /// uid and resourceVersion of the StatefulSets as they were observed last.
    sets: BTreeMap<String, (Value, Value)>,
    /// The pods and the error budget as they were observed last.
    pods: Vec<ObjectKey>,
    budget: Option<ErrorBudget>,
    has_certificate_problem: bool,
    tls: TlsState,
    /// The admin client, and the certificate that it was built with.
    client: Option<(Option<ClientCertificate>, Client)>,
}

impl LocalHost {
    pub fn new(node: &Arc<Node>) -> Self {
        Self {
            node: Arc::clone(node),
            seen: None,
            sets: BTreeMap::new(),
            pods: Vec::new(),
            budget: None,
            has_certificate_problem: false,
            tls: TlsState::default(),
            client: None,
        }
    }

    fn resource(&self) -> Result<(&ObjectKey, &Value, &str), HostError> {
        let (key, resource) = self
            .seen
            .as_ref()
            .ok_or_else(|| HostError::Unavailable("nothing was observed yet".to_owned()))?;
        Ok((
            key,
            resource,
            resource["metadata"]["uid"].as_str().unwrap_or_default(),
        ))
    }

    /// Returns whether the resource is still in steady state, given that no object has changed.
    pub async fn poll(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
        expectations: &mut Expectations,
    ) -> bool {
        // Time alone ends or worsens a certificate's problem.
        if self.has_certificate_problem
            || self.budget != self.current_budget(kind, &key.namespace, &key.name)
        {
            return false;
        }
        let response =
            |pod: &ObjectKey| Some((pod.name.clone(), self.node.members.latest_status(pod)?));
        let members: BTreeMap<_, _> = self.pods.iter().filter_map(response).collect();
        // The reconcile repeats a failed write, and reports a lasting failure.
        quorate_engine::poll(self, kind, key, expectations, &members).await == Ok(true)
    }

    fn current_budget(
        &self,
        kind: &dyn AnyKind,
        namespace: &str,
        name: &str,
    ) -> Option<ErrorBudget> {
        self.node.objectives.read(|results, is_complete| {
            budget(&kind.names().kind, namespace, name, results, is_complete)
        })
    }

    /// Remembers the resource after a write of its status, and returns its resourceVersion.
    fn record_written(&mut self, key: ObjectKey, stored: Value) -> String {
        let version = stored["metadata"]["resourceVersion"].as_str();
        let version = version.expect("the store sets it").to_owned();
        self.seen = Some((key, stored));
        version
    }

    /// The resource and its resourceVersion, if it was last seen paused and without a StatefulSet.
    /// Only an edit then gives the operator something to do or to report.
    pub fn dormant_version(&self) -> Option<(&ObjectKey, &str)> {
        let (key, resource) = self.seen.as_ref()?;
        let version = resource["metadata"]["resourceVersion"].as_str()?;
        (resource["spec"]["paused"] == true && self.sets.is_empty()).then_some((key, version))
    }

    /// The objects that earlier resources of the same name left behind.
    pub fn leftovers(&self, kind: &dyn AnyKind, key: &Key) -> Observed {
        self.members_of(kind.kind_names().app, &key.namespace, "", &key.name)
    }

    /// The resource's reference, if its spec has one, and the resource that it names, if that exists.
    pub fn referenced(
        &self,
        kind: &dyn AnyKind,
        resource: &Value,
    ) -> Option<(Reference, Option<Value>)> {
        let (reference, namespace) = (
            kind.reference()?,
            resource["metadata"]["namespace"].as_str()?,
        );
        let key = ObjectKey::new(reference.plural, namespace, reference.name(resource)?);
        Some((reference, self.node.store.get(&key)))
    }

    fn members_of(&self, app: &str, namespace: &str, uid: &str, name: &str) -> Observed {
        let store = &self.node.store;
        let owned = |plural: &str| self.node.owned(plural, namespace, uid);
        let stateful_sets = named(owned("statefulsets"));
        // Every resource looks at every pod of its namespace, so only the metadata is parsed first.
        let pods: BTreeMap<String, Pod> = named(store.filter("pods", Some(namespace), |pod| {
            serde_json::from_value(pod["metadata"].clone()).is_ok_and(|metadata| {
                let pod = Pod {
                    metadata,
                    ..Pod::default()
                };
                is_pod_of(&pod, uid, &stateful_sets)
            })
        }));
        let claims = store.filter("persistentvolumeclaims", Some(namespace), |claim| {
            let labels = &claim["metadata"]["labels"];
            labels[APP] == app && labels[INSTANCE] == name
        });
        let response = |name: &String| {
            let key = ObjectKey::new("pods", namespace, name);
            Some((name.clone(), self.node.members.latest_status(&key)?))
        };
        let others = [
            "serviceaccounts",
            "configmaps",
            "services",
            "networkpolicies",
            "poddisruptionbudgets",
        ];
        Observed {
            members: pods.keys().filter_map(response).collect(),
            stateful_sets,
            pods,
            claims: named(claims),
            objects: others
                .into_iter()
                .flat_map(owned)
                .filter_map(Object::of)
                .collect(),
            ..Observed::default()
        }
    }

    /// The client of a pod's admin listener, with the certificates of its Secret as it is now.
    fn client(&mut self, pod: &Pod) -> Result<Client, HostError> {
        let (key, _, _) = self.resource()?;
        let identity = match admin_secret_name(pod, self.tls.secret()) {
            None => None,
            Some(name) => Some(self.client_certificate(&key.namespace, name)?),
        };
        if let Some((cached_identity, client)) = &self.client
            && *cached_identity == identity
        {
            return Ok(client.clone());
        }
        let hosts = Arc::clone(&self.node.hosts);
        let resolver = Resolver::table(move |name| hosts.lookup(name).map(IpAddr::V4));
        let client = Client::new(resolver, identity.as_ref(), Timeouts::default())
            .map_err(|error| HostError::Unavailable(format!("the certificates: {error}")))?;
        self.client = Some((identity, client.clone()));
        Ok(client)
    }

    /// Validates the Secret that holds the members' certificates.
    fn validate_secret(
        &self,
        kind: &dyn AnyKind,
        resource: &Value,
        pods: &BTreeMap<String, Pod>,
    ) -> Option<CertificateProblem> {
        let name = self.tls.secret_to_validate()?;
        let namespace = resource["metadata"]["namespace"].as_str()?;
        match self.client_certificate(namespace, name) {
            Ok(identity) => {
                let names = certificate_names(kind, resource, pods, CLUSTER_DOMAIN);
                identity.validate(name, &names, self.now())
            }
            Err(failure) => Some(CertificateProblem::fatal(failure)),
        }
    }

    fn client_certificate(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<ClientCertificate, HostError> {
        let secret: Option<Secret> = self.node.store.get_as("secrets", namespace, name);
        let mut data = secret
            .ok_or_else(|| {
                HostError::Unavailable(format!(
                    "there is no Secret `{name}` with the certificates; apply it"
                ))
            })?
            .data
            .unwrap_or_default();
        ClientCertificate::from_secret_data(|key| data.remove(key).map(|bytes| bytes.0))
            .map_err(|key| HostError::Unavailable(format!("Secret `{name}` has no {key}; add it")))
    }

    async fn admin_request(
        &mut self,
        pod_name: &str,
        pod_uid: &str,
        request: &MemberRequest,
    ) -> Result<(), HostError> {
        let (key, _, _) = self.resource()?;
        let pod: Option<Pod> = self.node.store.get_as("pods", &key.namespace, pod_name);
        let pod = pod
            .filter(|pod| pod.metadata.uid.as_deref() == Some(pod_uid))
            .ok_or_else(|| HostError::Conflict(format!("pod {pod_name}")))?;
        let admin = admin_address(&pod, CLUSTER_DOMAIN).ok_or_else(|| {
            HostError::Unavailable(format!("pod {pod_name} has no name or no port `admin`"))
        })?;
        let client = self.client(&pod)?;
        let response = client.admin_request(&admin, request).await;
        response
            .map(drop)
            .map_err(|error| HostError::of_member(pod_name, error.problem(), &error))
    }
}

fn failure(error: StoreError) -> HostError {
    match error {
        StoreError::NotFound(key) | StoreError::Exists(key) | StoreError::Conflict(key) => {
            HostError::Conflict(key.to_string())
        }
        other => HostError::Unavailable(other.to_string()),
    }
}

fn patch_metadata(object: &mut Value, patch: &quorate_plan::MetadataPatch) {
    let mut metadata =
        serde_json::from_value(object["metadata"].take()).expect("stored metadata is valid");
    patch.apply(&mut metadata);
    object["metadata"] = json!(metadata);
}

impl Host for LocalHost {
    fn env(&self) -> Env {
        env()
    }

    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    async fn observe(
        &mut self,
        kind: &dyn AnyKind,
        key: &Key,
    ) -> Result<Option<Snapshot>, HostError> {
        let key = ObjectKey::new(&kind.names().plural, &key.namespace, &key.name);
        let Some(mut resource) = self.node.store.get(&key) else {
            return Ok(None);
        };
        let uid = resource["metadata"]["uid"].as_str().unwrap_or_default();
        let mut observed = self.members_of(kind.kind_names().app, &key.namespace, uid, &key.name);
        let stored = StoredObjects {
            stateful_sets: &observed.stateful_sets,
            claims: &observed.claims,
        };
        kind.migrate(&mut resource, stored);
        if let Some((reference, other)) = self.referenced(kind, &resource) {
            (reference.resolve)(&mut resource, other.as_ref());
        }
        for client in BoundClient::kinds() {
            let found =
                self.node
                    .store
                    .select(&client.names().plural, Some(&key.namespace), |it| {
                        let name = it["metadata"]["name"].as_str()?;
                        Some(BoundClient::find(
                            (client, name),
                            &it["status"],
                            (kind, &key.name),
                        ))
                    });
            observed.clients.extend(found.into_iter().flatten());
        }
        observed.budget = self.current_budget(kind, &key.namespace, &key.name);
        self.budget = observed.budget;
        let pod_key = |name: &String| ObjectKey::new("pods", &key.namespace, name);
        self.pods = observed.pods.keys().map(pod_key).collect();
        let version = |set: &Option<String>| json!(set);
        self.sets = observed
            .stateful_sets
            .iter()
            .map(|(name, set)| {
                (
                    name.clone(),
                    (
                        version(&set.metadata.uid),
                        version(&set.metadata.resource_version),
                    ),
                )
            })
            .collect();
        if is_analysed(&resource) {
            observed.metrics = self.node.members.metrics(&observed.pods).await;
        }
        self.tls = kind.tls_state(&resource);
        observed.certificate_problem = self.validate_secret(kind, &resource, &observed.pods);
        self.has_certificate_problem = observed.certificate_problem.is_some();
        self.seen = Some((key, resource.clone()));
        Ok(Some(Snapshot { resource, observed }))
    }

    async fn ensure_certificate(
        &mut self,
        certificate: &ManagedCertificate,
    ) -> Result<Option<IssuedSecret>, HostError> {
        let (store, (key, ..)) = (&self.node.store, self.resource()?);
        let live: Option<Secret> = store.get_as("secrets", &key.namespace, &certificate.name);
        // Without cluster DNS, clients connect by address. Covering the subnet saves a renewal for each new pod.
        let mut certificate = certificate.clone();
        certificate.request.names.extend(
            self.node
                .subnet
                .addresses()
                .map(|address| address.to_string()),
        );
        let issued = renewed_secret(
            &certificate,
            live.as_ref(),
            self.now(),
            quorate_client::issue,
        )?;
        match live {
            None => {
                _ = store
                    .create("secrets", json!(issued.secret))
                    .map_err(failure)?
            }
            Some(live) if live == issued.secret => {}
            Some(_) => {
                _ = store
                    .replace("secrets", json!(issued.secret))
                    .map_err(failure)?
            }
        }
        Ok(Some(issued))
    }

    async fn read(&mut self, dependency: &DependencyKey) -> Result<Option<Value>, HostError> {
        let (key, ..) = self.resource()?;
        Ok(self.node.store.get(&ObjectKey::new(
            dependency.plural,
            &key.namespace,
            &dependency.name,
        )))
    }

    async fn write_secret(&mut self, secret: &Secret) -> Result<Value, HostError> {
        let stored = match secret.metadata.resource_version {
            None => self.node.store.create("secrets", json!(secret)),
            Some(_) => self.node.store.replace("secrets", json!(secret)),
        };
        stored.map_err(failure)
    }

    async fn ensure_token(&mut self, secret: &TokenSecret) -> Result<(), HostError> {
        let (key, ..) = self.resource()?;
        let store = &self.node.store;
        let Some(live) = store.get_as::<Secret>("secrets", &key.namespace, secret.name()) else {
            let random = quorate_client::random_bytes().map_err(HostError::Unavailable)?;
            let created = store.create("secrets", json!(secret.build(random)));
            return created
                .map(drop)
                .map_err(|error| HostError::Unavailable(error.to_string()));
        };
        if let Some(metadata) = secret.updated_metadata(&live.metadata) {
            let key = ObjectKey::new("secrets", &key.namespace, secret.name());
            let edit = |secret: &mut Value| secret["metadata"] = json!(metadata);
            let edited = store.edit(&key, live.metadata.uid.as_deref(), None, edit);
            edited.map_err(failure)?;
        }
        Ok(())
    }

    async fn delete_token(&mut self, secret: &TokenSecret) -> Result<(), HostError> {
        let (key, ..) = self.resource()?;
        let store = &self.node.store;
        let live: Option<Secret> = store.get_as("secrets", &key.namespace, secret.name());
        if let Some(live) = live.filter(|live| secret.is_generated(&live.metadata)) {
            let key = ObjectKey::new("secrets", &key.namespace, secret.name());
            store
                .delete(&key, live.metadata.uid.as_deref())
                .map_err(failure)?;
        }
        Ok(())
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        let (key, _, uid) = self.resource()?;
        let mut value = serde_json::to_value(&object)
            .map_err(|error| HostError::Unavailable(error.to_string()))?;
        let (kind, name) = (object.kind(), object.name().to_owned());
        let types = self.node.store.types;
        let resource = types.of_object(&value).ok_or_else(|| {
            HostError::Unavailable(format!("`quorate up` does not support {kind}"))
        })?;
        let found = audit(&value);
        if let Some(refusal) = found.refusal(&format!("{kind} {name}")) {
            return Err(HostError::Unavailable(refusal));
        }
        if !found.ignored.is_empty() {
            let fields: Vec<_> = found.ignored.into_iter().collect();
            self.node.detail_once(format!(
                "{kind} {name}: without effect on this machine: {}",
                fields.join(", ")
            ));
        }
        value["metadata"]["namespace"] = json!(key.namespace);
        let at = ObjectKey::new(&resource.plural, &key.namespace, &name);
        let stored = match self.node.store.get(&at) {
            None if self.sets.contains_key(&name) && kind == "StatefulSet" => {
                return Err(HostError::Conflict(format!("{kind} {name}")));
            }
            None => self.node.store.create(&resource.plural, value),
            Some(old) if !is_owned_by(&old, uid) => {
                return Err(HostError::NotOwned(format!("{kind} {name}")));
            }
            Some(old) => {
                // A StatefulSet must still have the observed version. Other objects need only the same uid.
                let (uid, version) = match kind {
                    "StatefulSet" => self
                        .sets
                        .get(&name)
                        .cloned()
                        .ok_or_else(|| HostError::Conflict(format!("{kind} {name}")))?,
                    _ => (old["metadata"]["uid"].clone(), Value::Null),
                };
                value["metadata"]["uid"] = uid;
                value["metadata"]["resourceVersion"] = version;
                self.node.store.replace(&resource.plural, value)
            }
        };
        let stored = stored.map_err(failure)?;
        Object::of(stored)
            .ok_or_else(|| HostError::Unavailable(format!("{kind} {name} cannot be read back")))
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        let (key, resource, _) = self.resource()?;
        let (plural, namespace) = ("persistentvolumeclaims", key.namespace.as_str());
        match action {
            Action::MarkClaim {
                name,
                uid,
                annotations,
                owned,
            } => {
                let owner = owned.then(|| owner_reference(resource));
                let marked = self.node.store.edit(
                    &ObjectKey::new(plural, namespace, name),
                    Some(uid),
                    None,
                    |claim| {
                        for (key, value) in annotations {
                            claim["metadata"]["annotations"][key] = json!(value);
                        }
                        claim["metadata"]["ownerReferences"] =
                            json!(owner.into_iter().collect::<Vec<_>>());
                    },
                );
                marked.map(drop).map_err(failure)
            }
            Action::LabelClaim { name, uid, patch } => {
                let key = ObjectKey::new(plural, namespace, name);
                let edit = |claim: &mut Value| patch_metadata(claim, patch);
                let edited = self.node.store.edit(&key, Some(uid), None, edit);
                edited.map(drop).map_err(failure)
            }
            // A directory has no size to change.
            Action::GrowClaim { name, uid, size } => {
                let key = ObjectKey::new(plural, namespace, name);
                let grown = self.node.store.edit(&key, Some(uid), None, |claim| {
                    claim["spec"]["resources"]["requests"]["storage"] = json!(size);
                });
                grown.map(drop).map_err(failure)
            }
            Action::OwnPod { name, uid, owned } => {
                let key = ObjectKey::new("pods", namespace, name);
                let owner = co_owner_reference(resource);
                let edited = self.node.store.edit(&key, Some(uid), None, |pod| {
                    if let Some(owners) = pod["metadata"]["ownerReferences"].as_array_mut() {
                        owners.retain(|other| *other != owner);
                        owners.extend(owned.then_some(owner));
                    }
                });
                edited.map(drop).map_err(failure)
            }
            Action::PatchRolloutStatus { name, .. } => Err(HostError::Denied(format!(
                "Rollout {name}: this host does not support Argo Rollouts"
            ))),
            Action::OrphanSet { name, uid } => {
                orphan_set(&self.node, namespace, name, uid).map_err(failure)
            }
            Action::DeleteClaim { name, uid } => self
                .node
                .store
                .delete(&ObjectKey::new(plural, namespace, name), Some(uid))
                .map_err(failure),
            Action::DeleteObject {
                api_version,
                kind,
                name,
                uid,
            } => {
                let store = &self.node.store;
                let object = json!({ "apiVersion": api_version, "kind": kind });
                let unsupported =
                    || HostError::Unavailable(format!("this host does not support {kind}"));
                let plural = &store
                    .types
                    .of_object(&object)
                    .ok_or_else(unsupported)?
                    .plural;
                let key = ObjectKey::new(plural, namespace, name);
                store.delete(&key, Some(uid)).map_err(failure)
            }
            Action::DeletePod { name, uid } => self
                .node
                .store
                .delete(&ObjectKey::new("pods", namespace, name), Some(uid))
                .map_err(failure),
            Action::AdminRequest {
                pod,
                pod_uid,
                request,
            } => self.admin_request(pod, pod_uid, request).await,
        }
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        let (key, resource, _) = self.resource()?;
        emit(&self.node, key, resource, event).map_err(failure)
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        let (key, resource, uid) = self.resource()?;
        let version = resource["metadata"]["resourceVersion"].as_str();
        let stored = self
            .node
            .store
            .edit(key, Some(uid), version, |resource| {
                resource["status"] = status
            })
            .map_err(failure)?;
        let key = key.clone();
        Ok(self.record_written(key, stored))
    }

    async fn write_counters(
        &mut self,
        resource: &Value,
        status: Value,
    ) -> Result<String, HostError> {
        let key = self.resource()?.0.clone();
        let version = resource["metadata"]["resourceVersion"].as_str();
        let stored = self
            .node
            .store
            .set_counters(&key, version, status)
            .map_err(failure)?;
        Ok(self.record_written(key, stored))
    }
}
