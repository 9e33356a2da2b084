//! What `quorate up` runs in place of Kubernetes' built-in controllers: StatefulSets, PersistentVolumeClaims, DNS names and
//! garbage collection.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use quorate_statefulset_model::{Change, FeatureGates};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::application::assign_port;
use crate::env::CLUSTER_DOMAIN;
use crate::node::{Node, is_owned_by};
use crate::process_spec::address;
use crate::remove_tree::remove_tree;
use crate::state_dir::{Durability, replace_file};
use crate::store::{ObjectKey, StoreError};

/// The annotation with the directory of a claim's data.
pub(crate) const FOLDER_ANNOTATION: &str = "quorate.dev/folder";

/// Runs every controller once. Any change triggers another run. Returns false if one is needed even
/// without a change.
pub(crate) fn run_controllers(node: &Node) -> bool {
    let mut is_synced = true;
    for set in node.store.list("statefulsets", None) {
        // `minReadySeconds` passes without a change of any object.
        let count = |field: &str| set["status"][field].as_i64().unwrap_or(0);
        is_synced &= count("availableReplicas") == count("readyReplicas");
        if let Err(error) = sync_set(node, &set) {
            node.notify_once(format!(
                "StatefulSet {}: {error}",
                set["metadata"]["name"].as_str().unwrap_or_default()
            ));
            is_synced = false;
        }
    }
    for (key, uid) in node.store.orphans() {
        // A conflict or a missing object is a race; the next run sees the new state.
        is_synced &= node.store.delete(&key, Some(&uid)).is_ok();
    }
    let terminating = node.store.filter("persistentvolumeclaims", None, |claim| {
        !claim["metadata"]["deletionTimestamp"].is_null()
    });
    if !terminating.is_empty() {
        finalize_claims(node, &terminating);
        is_synced = false;
    }
    if let Err(error) = publish_names(node) {
        node.notify_once(format!("cannot update the members' hosts file: {error}"));
        is_synced = false;
    }
    is_synced
}

fn sync_set(node: &Node, object: &Value) -> anyhow::Result<()> {
    let set: StatefulSet = serde_json::from_value(object.clone())?;
    let (namespace, name, uid) = identity(object);
    adopt(node, namespace, &set)?;
    let owned = |plural: &str| node.owned(plural, namespace, uid);
    let revisions: Vec<ControllerRevision> = typed(owned("controllerrevisions"));
    let pods: BTreeMap<String, Pod> = named(owned("pods"));
    // A set's claims are named TEMPLATE-SET-ORDINAL.
    let claims = node
        .store
        .filter("persistentvolumeclaims", Some(namespace), |claim| {
            identity(claim).1.contains(name)
        });
    let claims: BTreeMap<String, PersistentVolumeClaim> = named(claims);
    let outcome = quorate_statefulset_model::sync(
        FeatureGates::default(),
        &set,
        revisions.clone(),
        &pods,
        &claims,
        Timestamp::now(),
    )?;
    store_revisions(node, namespace, &revisions, &outcome.revisions)?;
    for change in outcome.changes {
        match apply_change(node, namespace, change) {
            // The next reconcile sees the object as it is.
            Err(error) if error.downcast_ref::<StoreError>().is_some_and(is_race) => {}
            other => other?,
        }
    }
    let status = serde_json::to_value(outcome.status)?;
    let key = ObjectKey::new("statefulsets", namespace, name);
    match node
        .store
        .edit(&key, Some(uid), None, |set| set["status"] = status)
    {
        Err(error) if !is_race(&error) => Err(error.into()),
        _ => Ok(()),
    }
}

/// Adopts the pods that a StatefulSet of the same name orphaned.
fn adopt(node: &Node, namespace: &str, set: &StatefulSet) -> Result<(), StoreError> {
    let free = node.store.filter("pods", Some(namespace), |pod| {
        let owners = pod["metadata"]["ownerReferences"].as_array();
        let mut owners = owners.into_iter().flatten();
        !owners.any(|owner| owner["controller"] == true)
    });
    for (name, mut pod) in named::<Pod>(free) {
        if quorate_statefulset_model::adopt(set, &mut pod) {
            let key = ObjectKey::new("pods", namespace, &name);
            let owners = json!(pod.metadata.owner_references);
            let adopted = node
                .store
                .edit(&key, pod.metadata.uid.as_deref(), None, |pod| {
                    pod["metadata"]["ownerReferences"] = owners;
                });
            match adopted {
                Err(error) if !is_race(&error) => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Deletes a StatefulSet and orphans its pods, which keep their other owners.
pub(crate) fn orphan_set(
    node: &Node,
    namespace: &str,
    name: &str,
    uid: &str,
) -> Result<(), StoreError> {
    for pod in node.store.list("pods", Some(namespace)) {
        if is_owned_by(&pod, uid) {
            let key = ObjectKey::of("pods", &pod)?;
            node.store.edit(&key, None, None, |pod| {
                if let Some(owners) = pod["metadata"]["ownerReferences"].as_array_mut() {
                    owners.retain(|owner| owner["uid"] != uid);
                }
            })?;
        }
    }
    // Its revisions are garbage collected. Its successor's revisions get the same names, which derive from the template.
    let key = ObjectKey::new("statefulsets", namespace, name);
    node.store.remove(&key, Some(uid)).map(drop)
}

fn is_race(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Exists(_) | StoreError::NotFound(_) | StoreError::Conflict(_)
    )
}

/// Stores every revision before a pod is created from it.
fn store_revisions(
    node: &Node,
    namespace: &str,
    old: &[ControllerRevision],
    new: &[ControllerRevision],
) -> anyhow::Result<()> {
    let find = |revisions: &[ControllerRevision], name: &Option<String>| {
        revisions.iter().find(|r| &r.metadata.name == name).cloned()
    };
    for revision in new {
        match find(old, &revision.metadata.name) {
            None => drop(
                node.store
                    .create("controllerrevisions", serde_json::to_value(revision)?)?,
            ),
            Some(old) if old != *revision => drop(
                node.store
                    .replace("controllerrevisions", serde_json::to_value(revision)?)?,
            ),
            Some(_) => {}
        }
    }
    for gone in old
        .iter()
        .filter(|revision| find(new, &revision.metadata.name).is_none())
    {
        let name = gone.metadata.name.as_deref().unwrap_or_default();
        node.store.remove(
            &ObjectKey::new("controllerrevisions", namespace, name),
            gone.metadata.uid.as_deref(),
        )?;
    }
    Ok(())
}

fn apply_change(node: &Node, namespace: &str, change: Change) -> anyhow::Result<()> {
    match change {
        Change::CreateClaim(claim) => {
            let mut claim = serde_json::to_value(claim)?;
            let name = claim["metadata"]["name"].as_str().unwrap_or_default();
            claim["metadata"]["annotations"][FOLDER_ANNOTATION] =
                json!(node.dir.volume(namespace, name));
            claim["status"] = json!({ "phase": "Bound" });
            node.store.create("persistentvolumeclaims", claim)?;
        }
        Change::UpdateClaim(claim) => drop(
            node.store
                .replace("persistentvolumeclaims", serde_json::to_value(claim)?)?,
        ),
        Change::CreatePod(mut pod) => {
            let address =
                node.assign_address(namespace, pod.metadata.name.as_deref().unwrap_or_default())?;
            assign_port(&mut pod, address, &node.store.list_as("pods", None))?;
            let mut pod = serde_json::to_value(pod)?;
            pod["status"] = json!({ "phase": "Pending", "podIP": address, "podIPs": [{ "ip": address }], "hostIP": "127.0.0.1" });
            node.store.create("pods", pod)?;
        }
        Change::DeletePod { name, uid } => node
            .store
            .delete(&ObjectKey::new("pods", namespace, &name), Some(&uid))?,
    }
    Ok(())
}

/// Removes terminating claims that no pod uses. The data is deleted before the object, so a removed claim leaves nothing behind.
fn finalize_claims(node: &Node, terminating: &[Value]) {
    let pods = node.store.list("pods", None);
    for claim in terminating {
        let (namespace, name, uid) = identity(claim);
        let used = pods
            .iter()
            .filter(|pod| pod["metadata"]["namespace"] == namespace)
            .any(|pod| {
                let volumes = pod["spec"]["volumes"].as_array();
                volumes
                    .into_iter()
                    .flatten()
                    .any(|volume| volume["persistentVolumeClaim"]["claimName"] == name)
            });
        if used {
            continue;
        }
        let folder = node.dir.volume(namespace, name);
        match remove_tree(&folder) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                node.notify_once(format!(
                    "claim {name}: cannot remove {}: {error}; remove it yourself",
                    folder.display()
                ));
            }
            _ => drop(node.store.remove(
                &ObjectKey::new("persistentvolumeclaims", namespace, name),
                Some(uid),
            )),
        }
    }
}

/// `IP NAME` lines for each Service, or for the pods behind a headless one, as the cluster's DNS would answer.
fn publish_names(node: &Node) -> anyhow::Result<()> {
    let pods: Vec<Pod> = node.store.list_as("pods", None);
    let mut names = BTreeMap::new();
    for service in node.store.list_as::<Service>("services", None) {
        names.extend(names_of(&service, &pods));
    }
    // The folder may have moved while the other controllers ran.
    node.store.check_not_moved()?;
    if node.hosts.replace(names.clone()) {
        let lines: String = names
            .iter()
            .map(|(name, address)| format!("{address} {name}\n"))
            .collect();
        node.open_dir.write(&node.dir.hosts_file(), |file| {
            replace_file(file, lines.as_bytes(), Durability::Process)
        })?;
    }
    Ok(())
}

fn names_of(service: &Service, pods: &[Pod]) -> Vec<(String, std::net::Ipv4Addr)> {
    let Some(spec) = &service.spec else {
        return Vec::new();
    };
    let (Some(name), Some(namespace), Some(selector)) = (
        &service.metadata.name,
        &service.metadata.namespace,
        &spec.selector,
    ) else {
        return Vec::new();
    };
    let domain = format!("{name}.{namespace}.svc.{CLUSTER_DOMAIN}");
    let is_headless = spec.cluster_ip.as_deref() == Some("None");
    let all = !is_headless || spec.publish_not_ready_addresses == Some(true);
    let behind = pods.iter().filter(|pod| {
        let labels = pod.metadata.labels.as_ref();
        let selected = selector
            .iter()
            .all(|(key, value)| labels.and_then(|labels| labels.get(key)) == Some(value));
        selected
            && pod.metadata.namespace.as_ref() == Some(namespace)
            && (all || quorate_statefulset_model::is_ready(pod))
    });
    if !is_headless {
        // Few Services have a proxy, so the name leads to one pod: a Ready one if possible.
        let ranked = behind
            .filter_map(|pod| Some((!quorate_statefulset_model::is_ready(pod), address(pod)?)));
        return Vec::from_iter(ranked.min().map(|(_, address)| (domain, address)));
    }
    let named = behind.filter(|pod| {
        pod.spec
            .as_ref()
            .is_some_and(|spec| spec.subdomain.as_ref() == Some(name))
    });
    named
        .filter_map(|pod| {
            Some((
                format!("{}.{domain}", pod.spec.as_ref()?.hostname.as_deref()?),
                address(pod)?,
            ))
        })
        .collect()
}

fn identity(object: &Value) -> (&str, &str, &str) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    (text("namespace"), text("name"), text("uid"))
}

fn typed<T: DeserializeOwned>(objects: Vec<Value>) -> Vec<T> {
    objects
        .into_iter()
        .filter_map(|object| serde_json::from_value(object).ok())
        .collect()
}

/// Typed objects by name.
pub(crate) fn named<T: DeserializeOwned>(objects: Vec<Value>) -> BTreeMap<String, T> {
    let name = |object: &Value| {
        object["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    objects
        .into_iter()
        .filter_map(|object| Some((name(&object), serde_json::from_value(object).ok()?)))
        .collect()
}
