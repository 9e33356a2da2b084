//! Copies a node's zone to an annotation of the member pods on it. Kubernetes labels pods with their zone only since 1.35.
//!
//! The zone comes from the EndpointSlices of the peer Service, which list a pod as soon as it has an IP address. Reading nodes
//! instead would need a cluster-wide right, even for an operator that is limited to one namespace. This runs beside the reconcile
//! loop, because a starting member waits for its zone, also when its resource is paused.

use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use kube::api::{Patch, PatchParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, ResourceExt};
use quorate_engine::Key;
use quorate_plan::{ZONE, ZONE_ANNOTATION, ZONE_VOLUME};
use serde_json::json;

use crate::caches::{Caches, watcher_config};

/// An EndpointSlice inherits the labels of its Service.
const PEER_SLICES: &str = "app.kubernetes.io/managed-by=quorate,service.kubernetes.io/headless";
const FIELD_MANAGER: &str = "quorate/zones";
/// The annotation's value for a node without a zone, which ends the member's wait. No label value can be `-`.
const NO_ZONE: &str = "-";

const CONCURRENCY: usize = 32;
const ATTEMPTS: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Annotates pods for as long as it is polled.
pub(crate) async fn annotate_pods(client: &Client, namespace: Option<&str>, caches: &Caches) {
    caches.wait_until_synced().await;
    let slices: Api<EndpointSlice> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    watcher(slices, watcher_config().labels(PEER_SLICES))
        .default_backoff()
        .applied_objects()
        .for_each_concurrent(CONCURRENCY, |slice| async move {
            match slice {
                Ok(slice) => {
                    let namespace = slice.namespace().unwrap_or_default();
                    for endpoint in &slice.endpoints {
                        annotate(client, caches, &namespace, endpoint).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot watch EndpointSlices, which supply the members' zones; retrying");
                }
            }
        })
        .await;
}

async fn annotate(
    client: &Client,
    caches: &Caches,
    namespace: &str,
    endpoint: &Endpoint,
) -> Option<()> {
    let conditions = endpoint.conditions.as_ref();
    if conditions.is_some_and(|conditions| conditions.terminating == Some(true)) {
        return None;
    }
    let target = endpoint.target_ref.as_ref()?;
    let key = Key {
        namespace: namespace.to_owned(),
        name: target.name.clone()?,
    };
    let zone = endpoint.zone.as_deref().filter(|zone| !zone.is_empty());
    let annotations = json!({ ZONE_ANNOTATION: zone.unwrap_or(NO_ZONE) });
    // The UID keeps the patch away from a later pod of the same name, which may be on another node.
    let patch = json!({ "metadata": { "uid": target.uid, "annotations": annotations } });
    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    };
    let pods = Api::<Pod>::namespaced(client.clone(), &key.namespace);
    for _ in 0..ATTEMPTS {
        // The pod cache may lag behind the slice.
        let pod = caches.pods.get(&key);
        if let Some(pod) = pod.filter(|pod| pod.metadata.uid == target.uid) {
            if !needs_zone(&pod) {
                return None;
            }
            match pods.patch(&key.name, &params, &Patch::Merge(&patch)).await {
                Ok(_) => return Some(()),
                Err(error) => {
                    tracing::warn!(%error, key.namespace, key.name, "cannot annotate the pod with its zone");
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    None
}

fn needs_zone(pod: &Pod) -> bool {
    let volumes = pod.spec.as_ref().and_then(|spec| spec.volumes.as_ref());
    let mut volumes = volumes.into_iter().flatten();
    volumes.any(|volume| volume.name == ZONE_VOLUME)
        && pod.labels().get(ZONE).is_none_or(String::is_empty)
        && !pod.annotations().contains_key(ZONE_ANNOTATION)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn only_pods_that_wait_for_their_zone_are_annotated() {
        let needs = |volume: &str, metadata: Value| {
            let spec = json!({ "containers": [], "volumes": [{ "name": volume }] });
            let pod = json!({ "metadata": metadata, "spec": spec });
            needs_zone(&serde_json::from_value(pod).unwrap())
        };
        assert!(needs(ZONE_VOLUME, json!({})));
        assert!(!needs("tmp", json!({})));
        assert!(!needs(ZONE_VOLUME, json!({ "labels": { ZONE: "a" } })));
        let annotated = json!({ "annotations": { ZONE_ANNOTATION: NO_ZONE } });
        assert!(!needs(ZONE_VOLUME, annotated));
    }
}
