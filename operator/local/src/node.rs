//! [`Node`]: the state shared by all parts of `quorate up`, such as the object store and the pods' addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use quorate_client::QueryCache;
use serde_json::Value;
use tokio::sync::mpsc::UnboundedSender;

use crate::application::{find_program, is_application};
use crate::connections::Connections;
use crate::images::Images;
use crate::launch::PodFiles;
use crate::members::Members;
use crate::network::Subnet;
use crate::open_folder::OpenFolder;
use crate::resource_metrics::ResourceStates;
use crate::resources::{ResourceType, ResourceTypes};
use crate::state_dir::StateDir;
use crate::store::{ObjectKey, Store};

/// Whether `up` is running or shutting down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunMode {
    /// It keeps everything running.
    Supervise,
    /// Members get SIGTERM and their grace periods.
    Drain,
    /// Members are killed at once.
    Kill,
}

/// A message for the user of `up`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The message.
    pub text: String,
    /// Whether it is routine and shown only in verbose output.
    pub detail: bool,
}

/// State shared by all parts of `quorate up`.
#[derive(Debug)]
pub struct Node {
    /// The state folder.
    pub dir: StateDir,
    pub(crate) open_dir: OpenFolder,
    /// The objects.
    pub store: Store,
    pub(crate) images: Images,
    pub(crate) launcher: Vec<PathBuf>,
    pub(crate) members: Arc<Members>,
    pub(crate) hosts: Arc<Hosts>,
    pub(crate) connections: Connections,
    /// Cached error budget queries, if a Prometheus is configured.
    pub(crate) objectives: QueryCache,
    pub(crate) resource_states: ResourceStates,
    pub(crate) subnet: Subnet,
    /// See [`crate::Options::insecure`].
    pub(crate) insecure: bool,
    started_at: Timestamp,
    notices: UnboundedSender<Notice>,
    reported: Mutex<BTreeSet<String>>,
}

/// The pods' names and addresses, as the hosts file has them.
#[derive(Debug, Default)]
pub(crate) struct Hosts(Mutex<BTreeMap<String, Ipv4Addr>>);

impl Hosts {
    /// The address of a name.
    pub fn lookup(&self, name: &str) -> Option<Ipv4Addr> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(name)
            .copied()
    }

    /// Replaces all entries and returns whether anything changed.
    pub fn replace(&self, names: BTreeMap<String, Ipv4Addr>) -> bool {
        let mut old = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *old, names.clone()) != names
    }
}

impl Node {
    pub(crate) fn new(
        dir: StateDir,
        types: &'static ResourceTypes,
        images: Images,
        launcher: Vec<PathBuf>,
        subnet: Subnet,
        insecure: bool,
        notices: UnboundedSender<Notice>,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            open_dir: OpenFolder::open(dir.root())?,
            store: Store::open(&dir.objects(), types)?,
            members: Arc::new(Members::new()?),
            hosts: Arc::default(),
            connections: Connections::default(),
            objectives: QueryCache::default(),
            resource_states: ResourceStates::default(),
            reported: Mutex::default(),
            started_at: Timestamp::now(),
            dir,
            images,
            launcher,
            subnet,
            insecure,
            notices,
        })
    }

    /// When this `up` started.
    pub(crate) fn started_at(&self) -> Timestamp {
        self.started_at
    }

    /// Sends a notice unless the same text was already sent.
    pub(crate) fn notify_once(&self, text: String) {
        self.send_notice_once(text, false);
    }

    /// Sends a verbose notice unless the same text was already sent.
    pub(crate) fn detail_once(&self, text: String) {
        self.send_notice_once(text, true);
    }

    fn send_notice_once(&self, text: String, detail: bool) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.insert(text.clone()) {
            self.send_notice(text, detail);
        }
    }

    /// Sends a notice.
    pub(crate) fn notify(&self, text: String) {
        self.send_notice(text, false);
    }

    pub(crate) fn send_notice(&self, text: String, detail: bool) {
        // The receiver is gone only during shutdown.
        let _ = self.notices.send(Notice { text, detail });
    }

    pub(crate) fn pod_files(&self, key: &ObjectKey) -> PodFiles {
        PodFiles::new(
            self.dir.pod(&key.namespace, &key.name),
            self.dir.log(&key.namespace, &key.name),
        )
    }

    /// Whether an address is one of this folder's.
    pub(crate) fn has_address(&self, address: &str) -> bool {
        address
            .parse()
            .is_ok_and(|address| self.subnet.contains(address))
    }

    /// An address for a new pod or Service proxy.
    pub(crate) fn assign_address(&self, namespace: &str, name: &str) -> anyhow::Result<Ipv4Addr> {
        let address = |pod: &Value| pod["status"]["podIP"].as_str()?.parse().ok();
        let proxy = |service: &Value| quorate_plan::proxy_address(service)?.parse().ok();
        let mut taken: BTreeSet<Ipv4Addr> =
            BTreeSet::from_iter(self.store.select("pods", None, address));
        taken.extend(self.store.select::<Ipv4Addr>("services", None, proxy));
        Ok(self.subnet.assign(&format!("{namespace}/{name}"), &taken)?)
    }

    /// The binary for a member's image, or the program of an application's command.
    pub(crate) fn program(&self, pod: &Pod) -> anyhow::Result<PathBuf> {
        let container = pod.spec.as_ref().and_then(|spec| spec.containers.first());
        let image = container.and_then(|container| container.image.as_deref());
        let command = container.and_then(|container| container.command.as_deref());
        if let Some([program, ..]) = command
            && container.is_some_and(is_application)
        {
            return find_program(program);
        }
        let Some([binary]) = command else {
            anyhow::bail!(
                "{}: its command must be the name of a binary, without arguments; delete the pod to recreate it",
                pod.metadata.name.as_deref().unwrap_or("a pod")
            );
        };
        Ok(self.images.resolve(image.unwrap_or_default(), binary)?)
    }

    /// The objects of a type that name this owner.
    pub(crate) fn owned(&self, plural: &str, namespace: &str, uid: &str) -> Vec<Value> {
        self.store
            .filter(plural, Some(namespace), |object| is_owned_by(object, uid))
    }

    /// The custom resources, with their types.
    pub fn resources(&self) -> Vec<(&'static ResourceType, Value)> {
        self.select_resources(|resource_type, object| Some((resource_type, object.clone())))
    }

    /// Like [`Node::resources`], but copies only what `pick` returns. `pick` must not use the node.
    pub fn select_resources<T>(
        &self,
        mut pick: impl FnMut(&'static ResourceType, &Value) -> Option<T>,
    ) -> Vec<T> {
        let custom = self.store.types.iter().filter(|it| it.custom.is_some());
        let picked = custom.flat_map(|resource_type| {
            let plural = &resource_type.plural;
            self.store
                .select(plural, None, |object| pick(resource_type, object))
        });
        picked.collect()
    }
}

/// Whether an object names this owner.
pub(crate) fn is_owned_by(object: &Value, uid: &str) -> bool {
    object["metadata"]["ownerReferences"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|owner| owner["uid"] == uid)
}
