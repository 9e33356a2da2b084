//! Loads and checks the NetworkPolicies and the labels of the namespaces at both ends of a connection.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use quorate_net_policy::{Cluster, Labels, Name, Policy};
use serde_json::{Value, json};

use super::generated::is_resource;
use super::inventory::Inventory;
use super::kinds::{NAMESPACE, POLICY, metadata};
use crate::warn;

const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The policies of the namespaces at both ends.
#[derive(Default)]
pub(super) struct Policies {
    pub cluster: Cluster,
    /// The policies that need more of a namespace than its name.
    label_users: BTreeSet<Name>,
    /// The namespaces whose labels could not be read.
    unknown: BTreeSet<String>,
}

impl Policies {
    pub async fn load(inventory: &Inventory, namespaces: &BTreeSet<&str>) -> Result<Self> {
        warn_of_other_policies(inventory);
        let mut loaded = Self::default();
        for &namespace in namespaces {
            let mut live = inventory.live(POLICY.query(Some(namespace))).await?;
            live.retain(|policy| !is_regenerated(inventory, policy));
            for document in live
                .iter()
                .chain(inventory.documents(POLICY, Some(namespace)))
            {
                let name = Name::new(namespace, metadata(document, "name"));
                let policy = parse(document).with_context(|| format!("NetworkPolicy {name}"))?;
                if selects_namespaces_by_label(&document["spec"]) {
                    loaded.label_users.insert(name.clone());
                }
                loaded.cluster.policies.insert(name, policy);
            }
            let labels = namespace_labels(inventory, namespace).await?;
            if labels.is_none() {
                loaded.unknown.insert(namespace.into());
            }
            loaded
                .cluster
                .insert_namespace(namespace, labels.unwrap_or_default());
        }
        Ok(loaded)
    }

    /// Whether these policies might allow a peer in `namespace` if its labels were known.
    pub fn lack_labels_of(&self, namespace: &str, policies: &[Name]) -> bool {
        self.unknown.contains(namespace) && policies.iter().any(|it| self.label_users.contains(it))
    }
}

/// Whether a live policy belongs to a resource in the manifests, whose own policies replace it.
fn is_regenerated(inventory: &Inventory, policy: &Value) -> bool {
    let owner = &policy["metadata"]["ownerReferences"][0];
    inventory.manifests.iter().any(|it| {
        it["kind"] == owner["kind"]
            && it["metadata"]["name"] == owner["name"]
            && metadata(it, "namespace") == metadata(policy, "namespace")
            && is_resource(it)
    })
}

async fn namespace_labels(inventory: &Inventory, name: &str) -> Result<Option<Labels>> {
    let live = inventory
        .live_if_permitted(NAMESPACE.query(None).name(name))
        .await?;
    let documents = live
        .iter()
        .flatten()
        .chain(inventory.document(NAMESPACE, None, name));
    let mut merged: Option<Labels> = None;
    for document in documents {
        let labels: Option<Labels> = serde_json::from_value(document["metadata"]["labels"].clone())
            .with_context(|| format!("the labels of namespace {name}"))?;
        merged
            .get_or_insert_default()
            .extend(labels.into_iter().flatten());
    }
    Ok(merged)
}

fn parse(document: &Value) -> Result<Policy> {
    ensure!(
        !metadata(document, "name").is_empty(),
        "metadata.name is missing"
    );
    let typed: NetworkPolicy = serde_path_to_error::deserialize(document)?;
    // Deserializing drops a misspelled field, and a selector without it matches every pod.
    let mut written = document.clone();
    written["metadata"] = Value::Null;
    written["status"] = Value::Null;
    if let Some(path) = dropped_field(&written, &json!(typed)) {
        bail!("{}: unknown field", path.trim_start_matches('.'));
    }
    let policy = Policy::from(&typed);
    ensure!(policy.problems().is_empty(), policy.problems().join("; "));
    Ok(policy)
}

/// The path of a field that `written` has and `kept` lacks.
fn dropped_field(written: &Value, kept: &Value) -> Option<String> {
    match written {
        Value::Object(fields) => fields
            .iter()
            .find_map(|(name, value)| match kept.get(name) {
                None if value.is_null() => None,
                None => Some(format!(".{name}")),
                Some(kept) => dropped_field(value, kept).map(|path| format!(".{name}{path}")),
            }),
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            dropped_field(item, &kept[index]).map(|path| format!("[{index}]{path}"))
        }),
        _ => None,
    }
}

/// Whether a peer needs more of a namespace than its name.
fn selects_namespaces_by_label(spec: &Value) -> bool {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let from = items(&spec["ingress"]).flat_map(|rule| items(&rule["from"]));
    let to = items(&spec["egress"]).flat_map(|rule| items(&rule["to"]));
    from.chain(to).any(|peer| {
        let selector = &peer["namespaceSelector"];
        let mut labels = selector["matchLabels"].as_object().into_iter().flatten();
        labels.any(|(key, _)| key != NAME_LABEL)
            || items(&selector["matchExpressions"]).any(|it| it["key"] != NAME_LABEL)
    })
}

/// Network plugins have policy kinds of their own, such as CiliumNetworkPolicy.
fn warn_of_other_policies(inventory: &Inventory) {
    for document in inventory.manifests.iter().filter(|it| !POLICY.matches(it)) {
        let text = |field: &str| document[field].as_str().unwrap_or_default();
        if text("kind").ends_with("NetworkPolicy") {
            warn(&format!(
                "{} {} ({}) is ignored: only NetworkPolicy of networking.k8s.io/v1 is evaluated",
                text("kind"),
                metadata(document, "name"),
                text("apiVersion")
            ));
        }
    }
}
