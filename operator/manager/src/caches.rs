//! The operator's informer caches of all custom resources and the objects that they own.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::SelectAll;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{Lookup, ObjectRef, Store, reflector};
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource};
use quorate_engine::{HostError, Key};
use quorate_plan::slo::RulesFormat;
use quorate_plan::{AnalysisRun, AnyKind, Object, ObjectType, PrometheusRule};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::foreign_policies::{self, ForeignPolicies};
use crate::integrations::Integrations;
use crate::packed::{Detail, Owner, Packed};
use crate::watch_health::WatchHealth;

/// Selects all objects that the operator manages, including claims and pods.
const MANAGED_SELECTOR: &str = "app.kubernetes.io/managed-by=quorate";

/// Objects per page of a list. A page is parsed whole, and all kinds are listed at once, so this bounds the memory at startup.
const PAGE_SIZE: u32 = 50;

/// How long a reconcile waits for a cache that may lack its permissions.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The caches that every reconcile reads.
const COMMON_PLURALS: [&str; 9] = [
    "statefulsets",
    "pods",
    "persistentvolumeclaims",
    "serviceaccounts",
    "configmaps",
    "services",
    "networkpolicies",
    "poddisruptionbudgets",
    foreign_policies::WATCH,
];

/// A stream of the resources whose objects changed.
pub(crate) type ChangedOwners = SelectAll<Pin<Box<dyn Stream<Item = Owner> + Send>>>;

/// The caches of what resources own.
#[derive(Clone, Debug)]
pub(crate) struct Caches {
    pub stateful_sets: Cache<StatefulSet>,
    pub pods: Cache<Pod>,
    pub claims: Cache<PersistentVolumeClaim>,
    pub service_accounts: Cache<ServiceAccount>,
    pub config_maps: Cache<ConfigMap>,
    pub services: Cache<Service>,
    pub network_policies: Cache<NetworkPolicy>,
    pub foreign_policies: ForeignPolicies,
    pub budgets: Cache<PodDisruptionBudget>,
    /// Present only if the CRD is installed. Startup does not wait for it to sync.
    pub rules: Option<Cache<PrometheusRule>>,
    /// Optional, like `rules`.
    pub analyses: Option<Cache<AnalysisRun>>,
    /// Only applications wait for these to sync.
    applications: Vec<(&'static ObjectType, Cache<DynamicObject>)>,
    pub watches: WatchHealth,
}

impl Caches {
    /// Starts the caches. They are updated while the returned stream is polled; it yields the owners of changed or deleted
    /// objects.
    pub fn start(
        client: &Client,
        namespace: Option<&str>,
        neighbours: Integrations,
    ) -> (Self, ChangedOwners) {
        let mut touched = ChangedOwners::new();
        let watches = WatchHealth::default();
        let foreign_policies = ForeignPolicies::default();
        // They have no owner. The periodic poll of each resource notices their changes.
        let updates = foreign_policies.watch(api_of(client, namespace), &watches);
        touched.push(Box::pin(updates.filter_map(|()| std::future::ready(None))));
        let rules = (neighbours.rules_as == RulesFormat::PrometheusRule)
            .then(|| cache(client, namespace, |_| {}, &watches, &mut touched));
        let analyses = neighbours.analyses.then(|| {
            cache(
                client,
                namespace,
                strip_managed_fields,
                &watches,
                &mut touched,
            )
        });
        let applications = neighbours.application_types().map(|it| {
            let (group, version) = it.group_version();
            let resource = ApiResource::from_gvk_with_plural(
                &GroupVersionKind::gvk(group, version, it.kind),
                it.plural,
            );
            (
                it,
                cache_of(
                    all_of(client, namespace, &resource),
                    |_| {},
                    &watches,
                    &mut touched,
                ),
            )
        });
        let caches = Self {
            applications: applications.collect(),
            stateful_sets: cache(client, namespace, |_| {}, &watches, &mut touched),
            pods: cache(
                client,
                namespace,
                strip_managed_fields,
                &watches,
                &mut touched,
            ),
            claims: cache(
                client,
                namespace,
                strip_managed_fields,
                &watches,
                &mut touched,
            ),
            service_accounts: cache(client, namespace, |_| {}, &watches, &mut touched),
            config_maps: cache(client, namespace, |_| {}, &watches, &mut touched),
            services: cache(client, namespace, |_| {}, &watches, &mut touched),
            network_policies: cache(client, namespace, |_| {}, &watches, &mut touched),
            budgets: cache(client, namespace, |_| {}, &watches, &mut touched),
            foreign_policies,
            rules,
            analyses,
            watches,
        };
        (caches, touched)
    }

    /// Waits for each cache's initial sync, unless a watch fails.
    pub async fn wait_until_synced(&self) {
        while tokio::time::timeout(SYNC_TIMEOUT, self.all_synced())
            .await
            .is_err()
            && self.watches.check(COMMON_PLURALS).is_ok()
        {}
    }

    /// Fails before the initial sync. An empty cache would look like a resource without objects.
    pub fn check_synced(&self) -> Result<(), HostError> {
        self.watches.check_synced(COMMON_PLURALS)
    }

    /// Fails if a watch fails that this kind depends on.
    pub fn check_watches(&self, kind: &dyn AnyKind) -> Result<(), HostError> {
        self.watches.check(COMMON_PLURALS)?;
        // A watch that this operator does not run never fails.
        self.watches
            .check(["endpointslices", "nodes", "prometheusrules"])?;
        let applications = self.applications.iter().filter(|_| !kind.has_members());
        self.watches.check(applications.map(|(it, _)| it.plural))?;
        self.watches.check([kind.names().plural.as_str()])
    }

    async fn all_synced(&self) {
        // A dropped writer stops the operator elsewhere.
        let _ = futures::join!(
            self.stateful_sets.store.wait_until_ready(),
            self.pods.store.wait_until_ready(),
            self.claims.store.wait_until_ready(),
            self.service_accounts.store.wait_until_ready(),
            self.config_maps.store.wait_until_ready(),
            self.services.store.wait_until_ready(),
            self.network_policies.store.wait_until_ready(),
            self.foreign_policies.wait_until_synced(),
            self.budgets.store.wait_until_ready(),
        );
    }

    /// Waits for the initial sync of the caches that only applications need.
    pub async fn wait_for_application_types(&self) -> Result<(), HostError> {
        for (ObjectType { plural, .. }, cache) in &self.applications {
            if tokio::time::timeout(SYNC_TIMEOUT, cache.store.wait_until_ready())
                .await
                .is_err()
            {
                self.watches.check([*plural])?;
                return Err(HostError::Unavailable(format!(
                    "{plural} are not listed yet; check the operator's role"
                )));
            }
        }
        Ok(())
    }

    pub fn application_types(&self) -> Vec<&'static ObjectType> {
        self.applications
            .iter()
            .map(|(object_type, _)| *object_type)
            .collect()
    }

    /// Hashes the names and versions of all objects of a resource, without parsing any.
    pub fn hash_versions(&self, owner: &Owner, hasher: &mut impl Hasher) {
        let Self {
            stateful_sets,
            pods,
            claims,
            service_accounts,
            config_maps,
            services,
            network_policies,
            foreign_policies,
            budgets,
            rules,
            analyses,
            applications,
            watches: _,
        } = self;
        foreign_policies.hash_versions(&owner.resource.namespace, hasher);
        let objects = [
            stateful_sets.packed(owner),
            pods.packed(owner),
            claims.packed(owner),
            service_accounts.packed(owner),
            config_maps.packed(owner),
            services.packed(owner),
            network_policies.packed(owner),
            budgets.packed(owner),
            rules
                .as_ref()
                .map_or_else(Vec::new, |rules| rules.packed(owner)),
            analyses
                .as_ref()
                .map_or_else(Vec::new, |runs| runs.packed(owner)),
            applications
                .iter()
                .flat_map(|(_, cache)| cache.packed(owner))
                .collect(),
        ];
        for object in objects.iter().flatten() {
            (&object.key.name, &object.resource_version).hash(hasher);
        }
    }

    /// The cached object of this kind and name, except StatefulSets.
    pub fn object(&self, kind: &str, key: &Key) -> Option<Object> {
        match kind {
            "ServiceAccount" => self.service_accounts.get(key).map(Object::ServiceAccount),
            "ConfigMap" => self.config_maps.get(key).map(Object::ConfigMap),
            "Service" => self.services.get(key).map(Object::Service),
            "NetworkPolicy" => self.network_policies.get(key).map(Object::NetworkPolicy),
            "PodDisruptionBudget" => self.budgets.get(key).map(Object::PodDisruptionBudget),
            "PrometheusRule" => self.rules.as_ref()?.get(key).map(Object::PrometheusRule),
            _ => {
                let (object_type, cache) =
                    self.applications.iter().find(|(it, _)| it.kind == kind)?;
                cache
                    .get(key)
                    .map(|it| object_type.object(it.metadata, it.data))
            }
        }
    }

    /// All objects of a resource, except StatefulSets.
    pub fn objects(&self, key: &Owner, detail: Detail) -> Vec<Object> {
        let service_accounts = self
            .service_accounts
            .of(key, detail)
            .map(Object::ServiceAccount);
        let config_maps = self
            .config_maps
            .packed(key)
            .into_iter()
            .filter(|it| detail == Detail::Full || !it.key.name.ends_with("-rules"))
            .map(|it| Object::ConfigMap(it.unpack(detail)));
        let services = self.services.of(key, detail).map(Object::Service);
        let network_policies = self
            .network_policies
            .of(key, detail)
            .map(Object::NetworkPolicy);
        let budgets = self
            .budgets
            .of(key, detail)
            .map(Object::PodDisruptionBudget);
        service_accounts
            .chain(config_maps)
            .chain(services)
            .chain(network_policies)
            .chain(budgets)
            .chain(self.applications.iter().flat_map(|(object_type, cache)| {
                cache
                    .of(key, detail)
                    .map(|it| object_type.object(it.metadata, it.data))
            }))
            .collect()
    }
}

/// The cache of one object kind, indexed by owner. Scanning it for each resource would take quadratic time.
#[derive(Clone, Debug)]
pub(crate) struct Cache<K> {
    store: Store<Packed>,
    names: Arc<Mutex<Names>>,
    kind: PhantomData<fn() -> K>,
}

impl<K: Resource + DeserializeOwned> Cache<K> {
    fn new(store: Store<Packed>) -> Self {
        Self {
            store,
            names: Arc::default(),
            kind: PhantomData,
        }
    }

    /// The object of this name.
    pub fn get(&self, key: &Key) -> Option<K> {
        let at = ObjectRef::new(&key.name).within(&key.namespace);
        self.store
            .get(&at)
            .map(|object| object.unpack(Detail::Full))
    }

    /// The objects of a resource.
    pub fn of(&self, owner: &Owner, detail: Detail) -> impl Iterator<Item = K> {
        self.packed(owner)
            .into_iter()
            .map(move |object| object.unpack(detail))
    }

    fn packed(&self, owner: &Owner) -> Vec<Arc<Packed>> {
        let names = self.names();
        let references = names.0.get(owner).into_iter().flatten();
        let found = references.filter_map(|at| self.store.get(at));
        // A relabelled object stays in the index of its former owner until the next list.
        found
            .filter(|object| object.owner.as_ref() == Some(owner))
            .collect()
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the index after the store has seen the event. Listed objects are indexed before the store shows them, so the index
    /// is complete when the store reports that it is synced.
    fn index(&self, event: &Event<Packed>) {
        let mut names = self.names();
        match event {
            Event::Apply(object) | Event::InitApply(object) => names.insert(object),
            Event::Delete(object) => names.remove(object),
            // A deletion during a watch gap shows only as an absence from the new list.
            Event::InitDone => {
                names.0.clear();
                for object in self.store.state() {
                    names.insert(&object);
                }
            }
            Event::Init => {}
        }
    }
}

/// The objects of each resource, ordered by name. Every poll looks them up.
#[derive(Debug, Default)]
struct Names(HashMap<Owner, Vec<ObjectRef<Packed>>>);

impl Names {
    fn insert(&mut self, object: &Packed) {
        let Some(owner) = &object.owner else { return };
        let Key { namespace, name } = &object.key;
        let references = self.0.entry(owner.clone()).or_default();
        if let Err(index) = references.binary_search_by(|at| at.name.cmp(name)) {
            references.insert(index, ObjectRef::new(name).within(namespace));
        }
    }

    fn remove(&mut self, object: &Packed) {
        if let Some(owner) = &object.owner
            && let Some(references) = self.0.get_mut(owner)
        {
            references.retain(|at| at.name != object.key.name);
            if references.is_empty() {
                self.0.remove(owner);
            }
        }
    }
}

fn pack<K: Resource + Serialize>(event: Event<K>) -> Event<Packed> {
    match event {
        Event::Apply(object) => Event::Apply(Packed::new(object)),
        Event::Delete(object) => Event::Delete(Packed::new(object)),
        Event::InitApply(object) => Event::InitApply(Packed::new(object)),
        Event::Init => Event::Init,
        Event::InitDone => Event::InitDone,
    }
}

/// Drops `managedFields`, which are half of a pod's size and needed only for objects that we apply.
fn strip_managed_fields<K: Resource>(object: &mut K) {
    object.meta_mut().managed_fields = None;
}

/// Keeps only the `managedFields` of the spec, which tell a stated value from a default.
fn strip_status_fields(resource: &mut DynamicObject) {
    if let Some(managers) = &mut resource.metadata.managed_fields {
        managers.retain(|it| it.subresource.as_deref() != Some("status"));
    }
}

fn cache<K>(
    client: &Client,
    namespace: Option<&str>,
    trim: fn(&mut K),
    watches: &WatchHealth,
    touched: &mut ChangedOwners,
) -> Cache<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
        + Send
        + Sync
        + 'static,
{
    cache_of(api_of(client, namespace), trim, watches, touched)
}

fn api_of<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

fn cache_of<K>(
    api: Api<K>,
    trim: fn(&mut K),
    watches: &WatchHealth,
    touched: &mut ChangedOwners,
) -> Cache<K>
where
    K: Resource + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let (store, writer) = kube::runtime::reflector::store();
    let cache = Cache::new(store);
    let index = cache.clone();
    let config = watcher_config().labels(MANAGED_SELECTOR);
    let events = watches.watch(api, config).default_backoff().modify(trim);
    let events = reflector(writer, events.map_ok(pack)).inspect_ok(move |event| index.index(event));
    let owners = changed(events, cache.store.clone(), |object| object.owner.clone());
    touched.push(Box::pin(owners));
    cache
}

/// The cache of a kind's resources, and a stream of changed keys that drives it.
pub(crate) fn resources(
    client: &Client,
    namespace: Option<&str>,
    kind: &dyn AnyKind,
    watches: &WatchHealth,
) -> (
    Store<DynamicObject>,
    ApiResource,
    impl Stream<Item = Key> + Send + use<>,
) {
    let resource = api_resource(kind);
    let api = all_of(client, namespace, &resource);
    let writer = Writer::new(resource.clone());
    let store = writer.as_reader();
    let events = watches.watch(api, watcher_config()).default_backoff();
    let events = events.modify(strip_status_fields).reflect(writer);
    let keys = changed(events, store.clone(), |object| {
        Some(Key {
            namespace: object.metadata.namespace.clone()?,
            name: object.metadata.name.clone()?,
        })
    });
    (store, resource, keys)
}

/// The resources of a kind, in a namespace or in all.
pub(crate) fn all_of(
    client: &Client,
    namespace: Option<&str>,
    resource: &ApiResource,
) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

/// The kind's API group, version and plural.
pub(crate) fn api_resource(kind: &dyn AnyKind) -> ApiResource {
    let names = kind.names();
    let (group, version) = names.api_version.split_once('/').unwrap_or_default();
    ApiResource::from_gvk_with_plural(
        &GroupVersionKind::gvk(group, version, &names.kind),
        &names.plural,
    )
}

/// The configuration of every watch.
pub(crate) fn watcher_config() -> watcher::Config {
    watcher::Config::default().page_size(PAGE_SIZE)
}

/// The keys of the objects that a watch reports as changed or deleted. Listed objects are reported after the last page, because
/// the store does not show them before. Errors are logged; the watch retries by itself.
fn changed<K, T: Send>(
    events: impl Stream<Item = watcher::Result<Event<K>>> + Send,
    store: Store<K>,
    key: fn(&K) -> Option<T>,
) -> impl Stream<Item = T> + Send
where
    K: Lookup<DynamicType: Eq + Hash + Clone + Send + Sync> + Clone + Send + Sync,
{
    events.flat_map(move |event| {
        stream::iter(match event {
            Ok(Event::Apply(object) | Event::Delete(object)) => Vec::from_iter(key(&object)),
            Ok(Event::InitDone) => store
                .state()
                .iter()
                .filter_map(|object| key(object))
                .collect(),
            Ok(Event::Init | Event::InitApply(_)) => Vec::new(),
            Err(error) => {
                tracing::warn!(%error, "a watch failed; retrying");
                Vec::new()
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use quorate_plan::{APP, INSTANCE};
    use serde_json::json;

    use super::*;

    fn pod(name: &str, instance: &str) -> Pod {
        let labels = json!({ APP: "app", INSTANCE: instance });
        let metadata = json!({ "namespace": "a", "name": name, "labels": labels });
        serde_json::from_value(json!({ "metadata": metadata })).unwrap()
    }

    fn owner(app: &str, name: &str) -> Owner {
        let resource = Key {
            namespace: "a".into(),
            name: name.into(),
        };
        let app = app.into();
        Owner { app, resource }
    }

    #[tokio::test]
    async fn a_listed_object_is_reported_when_the_store_shows_it() {
        let (store, writer) = kube::runtime::reflector::store();
        let events = [
            Event::Init,
            Event::InitApply(pod("x-0", "x")),
            Event::InitDone,
            Event::Apply(pod("y-0", "y")),
            Event::Delete(pod("x-0", "x")),
        ];
        let events = reflector(writer, stream::iter(events.map(Ok)));
        let names = changed(events, store.clone(), |pod| pod.metadata.name.clone());
        let seen = names.map(|name| format!("{name} of {}", store.len()));
        let seen: Vec<_> = seen.collect().await;
        assert_eq!(seen, ["x-0 of 1", "y-0 of 2", "x-0 of 1"]);
    }

    #[test]
    fn the_owner_index_matches_the_store() {
        let (store, mut writer) = kube::runtime::reflector::store();
        let cache = Cache::<Pod>::new(store);
        let mut see = |event: Event<Pod>| {
            let event = pack(event);
            writer.apply_watcher_event(&event);
            cache.index(&event);
        };
        let of = |instance| {
            let instance = owner("app", instance);
            let names = cache
                .of(&instance, Detail::Full)
                .map(|pod: Pod| pod.metadata.name);
            names.flatten().collect::<Vec<_>>()
        };
        see(Event::Init);
        see(Event::InitApply(pod("x-0", "x")));
        see(Event::InitApply(pod("y-0", "y")));
        see(Event::InitDone);
        see(Event::Apply(pod("x-1", "x")));
        assert_eq!(
            (of("x"), of("y")),
            (vec!["x-0".into(), "x-1".into()], vec!["y-0".into()])
        );
        let other_kind_count = cache.of(&owner("other", "x"), Detail::Full).count();
        assert_eq!(
            other_kind_count, 0,
            "resources of different kinds may share a name"
        );
        see(Event::Delete(pod("x-0", "x")));
        see(Event::Apply(pod("y-0", "x")));
        assert_eq!(
            (of("x"), of("y")),
            (vec!["x-1".into(), "y-0".into()], vec![])
        );

        // A relist: the old state holds until it ends, and objects that it omits are deleted.
        see(Event::Init);
        see(Event::InitApply(pod("x-2", "x")));
        assert_eq!(of("x"), ["x-1", "y-0"]);
        see(Event::InitDone);
        assert_eq!((of("x"), of("y")), (vec!["x-2".into()], vec![]));
    }
}
