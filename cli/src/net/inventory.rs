//! The objects that an answer is based on: manifests, a cluster, or manifests over a cluster.

use anyhow::Result;
use quorate_resource_client::{Query, ResourceClient};
use serde_json::{Value, json};

use super::kinds::{Kind, NAMESPACE, metadata};

pub(super) struct Inventory {
    /// The documents of `-f`, and the objects that the operator would generate from them.
    pub manifests: Vec<Value>,
    client: Option<ResourceClient>,
    /// The namespace of arguments and documents that name none.
    pub namespace: String,
}

/// An object, and where its pods are to be found.
pub(super) struct Found {
    pub object: Value,
    pub is_live: bool,
}

impl Inventory {
    pub fn new(
        mut manifests: Vec<Value>,
        client: Option<ResourceClient>,
        namespace: Option<String>,
    ) -> Self {
        let of_client = client.as_ref().map(|client| client.namespace().to_owned());
        let namespace = of_client.or(namespace).unwrap_or_else(|| "default".into());
        for document in &mut manifests {
            if !NAMESPACE.matches(document) && metadata(document, "namespace").is_empty() {
                document["metadata"]["namespace"] = json!(namespace);
            }
        }
        Self {
            manifests,
            client,
            namespace,
        }
    }

    pub fn has_cluster(&self) -> bool {
        self.client.is_some()
    }

    /// The manifests of a kind, in one namespace or in all.
    pub fn documents(
        &self,
        kind: Kind,
        namespace: Option<&str>,
    ) -> impl DoubleEndedIterator<Item = &Value> {
        self.manifests.iter().filter(move |it| {
            kind.matches(it) && namespace.is_none_or(|name| metadata(it, "namespace") == name)
        })
    }

    /// The cluster's matching objects; none without a cluster.
    pub async fn live(&self, query: Query) -> Result<Vec<Value>> {
        match &self.client {
            Some(client) => Ok(client.list(&query).await?),
            None => Ok(Vec::new()),
        }
    }

    /// Like [`Inventory::live`], but `None` if the user lacks the permission.
    pub async fn live_if_permitted(&self, query: Query) -> Result<Option<Vec<Value>>> {
        let Some(client) = &self.client else {
            return Ok(Some(Vec::new()));
        };
        match client.list(&query).await {
            Err(error) if error.is_forbidden() => Ok(None),
            listed => Ok(Some(listed?)),
        }
    }

    /// The objects of a kind in all namespaces: the manifests, then those that the user may list.
    pub async fn all(&self, kind: Kind) -> Result<Vec<Value>> {
        let live = self.live_if_permitted(kind.query(None)).await?;
        let documents = self.documents(kind, None).cloned();
        Ok(documents.chain(live.into_iter().flatten()).collect())
    }

    /// The manifest of an object. Of several the last counts, as with `kubectl apply`.
    pub fn document(&self, kind: Kind, namespace: Option<&str>, name: &str) -> Option<&Value> {
        (self.documents(kind, namespace)).rfind(|it| metadata(it, "name") == name)
    }

    /// An object from the manifests, or else from the cluster.
    pub async fn find(&self, kind: Kind, namespace: &str, name: &str) -> Result<Option<Found>> {
        if let Some(document) = self.document(kind, Some(namespace), name) {
            return Ok(Some(Found {
                object: document.clone(),
                is_live: false,
            }));
        }
        let live = self
            .live(kind.query(Some(namespace)).name(name))
            .await?
            .pop();
        Ok(live.map(|object| Found {
            object,
            is_live: true,
        }))
    }
}
