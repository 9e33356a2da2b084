//! Writes to existing objects. Each has a precondition, because the caches may be behind.

use std::fmt::Debug;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Error, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::pod_status::condition;

const MAX_CONCURRENT_REQUESTS: usize = 16;

/// Runs all steps, whether or not some fail. The results are in no particular order.
pub(crate) async fn run_all<T: Send>(steps: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    stream::iter(steps)
        .buffer_unordered(MAX_CONCURRENT_REQUESTS)
        .collect()
        .boxed()
        .await
}

/// Whether a write was applied. A conflict or a missing object means that the cache is behind, and
/// the next pass sees the truth.
fn is_applied<T>(result: Result<T, Error>) -> Result<bool, Error> {
    match result {
        Err(Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        other => other.map(|_| true),
    }
}

fn api_of<K>(client: &Client, object: &K) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    Api::namespaced(client.clone(), &object.namespace().unwrap_or_default())
}

pub(crate) async fn delete(client: &Client, pod: &Pod) -> Result<(), Error> {
    let parameters = DeleteParams {
        preconditions: Some(Preconditions {
            uid: pod.uid(),
            resource_version: None,
        }),
        ..DeleteParams::default()
    };
    is_applied(
        api_of(client, pod)
            .delete(&pod.name_any(), &parameters)
            .await,
    )
    .map(drop)
}

pub(crate) async fn bind(client: &Client, pod: &Pod, node: &str) -> Result<bool, Error> {
    let (api, name) = (api_of(client, pod), pod.name_any());
    let binding = json!({
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": { "name": name, "uid": pod.uid() },
        "target": { "kind": "Node", "name": node },
    });
    is_applied::<Value>(
        api.create_subresource("binding", &name, &PostParams::default(), &binding)
            .await,
    )
}

/// Applies a strategic merge patch to exactly this version of the object.
pub(crate) async fn patch<K>(client: &Client, object: &K, mut patch: Value) -> Result<bool, Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    patch["metadata"]["resourceVersion"] = json!(object.resource_version());
    let (api, patch) = (api_of(client, object), Patch::Strategic(patch));
    is_applied(
        api.patch(&object.name_any(), &PatchParams::default(), &patch)
            .await,
    )
}

/// A condition that a Pod should have.
pub(crate) struct Condition<'a> {
    pub type_: &'static str,
    pub status: &'static str,
    pub reason: &'static str,
    pub message: &'a str,
}

impl<'a> Condition<'a> {
    pub fn not_scheduled(reason: &'static str, message: &'a str) -> Self {
        Self {
            type_: "PodScheduled",
            status: "False",
            reason,
            message,
        }
    }

    pub fn is_on(&self, pod: &Pod) -> bool {
        condition(pod, self.type_, self.status).is_some_and(|it| {
            it.reason.as_deref() == Some(self.reason) && it.message.as_deref() == Some(self.message)
        })
    }

    /// Returns whether the Pod has the condition now.
    pub async fn set(self, client: &Client, pod: &Pod) -> Result<bool, Error> {
        if self.is_on(pod) {
            return Ok(true);
        }
        let since =
            condition(pod, self.type_, self.status).and_then(|it| it.last_transition_time.clone());
        let condition = json!({
            "type": self.type_,
            "status": self.status,
            "reason": self.reason,
            "message": self.message,
            "lastTransitionTime": since.unwrap_or_else(|| Time(jiff::Timestamp::now())),
        });
        let patch = Patch::Strategic(json!({
            "metadata": { "resourceVersion": pod.resource_version() },
            "status": { "conditions": [condition] },
        }));
        let api = api_of(client, pod);
        is_applied(
            api.patch_status(&pod.name_any(), &PatchParams::default(), &patch)
                .await,
        )
    }
}
