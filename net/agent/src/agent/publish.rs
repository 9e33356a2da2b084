//! Publishes a new pod's address, so that the policies on other nodes count the pod as a peer.
//!
//! The kubelet reports it only after the `postStart` hooks, which may wait for such a connection.
//! A pod's author cannot write conditions, and the kubelet keeps those that are not its own.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tracing::warn;

use crate::attachments::PodRef;
use crate::rules::objects::ADDRESS_CONDITION;

/// Writes the condition in the background. The next repair retries a failure.
pub fn address(client: &Client, pod: &PodRef, address: Ipv4Addr) {
    let api = Api::<Pod>::namespaced(client.clone(), &pod.namespace);
    let condition = json!({ "type": ADDRESS_CONDITION, "status": "True", "message": address });
    // The UID makes the patch fail on a later pod of the same name.
    let patch = json!({ "metadata": { "uid": pod.uid }, "status": { "conditions": [condition] } });
    let name = pod.name.clone();
    tokio::spawn(async move {
        let (params, patch) = (PatchParams::default(), Patch::Strategic(patch));
        if let Err(error) = api.patch_status(&name, &params, &patch).await {
            warn!("cannot publish the address {address} of the pod {name}: {error}");
        }
    });
}
