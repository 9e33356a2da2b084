//! Writes the status of a custom resource, with server-side apply.

use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::Request;
use kube::{Client, Error, Resource};
use quorate_engine::HostError;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::STATUS_MANAGER;
use crate::apply::failure;

/// The part of the response that is parsed. The watch delivers the whole object anyway.
#[derive(Deserialize)]
struct Written {
    metadata: Version,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    resource_version: String,
}

/// Replaces the status of this version of the resource, and returns the new resourceVersion.
pub(crate) async fn apply_status(
    client: &Client,
    api: &ApiResource,
    resource: &Value,
    status: Value,
) -> Result<String, HostError> {
    let metadata = &resource["metadata"];
    let name = metadata["name"]
        .as_str()
        .expect("a stored object has a name");
    let mut wanted = json!({
        "apiVersion": api.api_version,
        "kind": api.kind,
        "metadata": {
            "name": name,
            "uid": metadata["uid"],
            "resourceVersion": metadata["resourceVersion"],
        },
    });
    wanted["status"] = status;
    let params = PatchParams::apply(STATUS_MANAGER).force();
    let request = Request::new(DynamicObject::url_path(api, metadata["namespace"].as_str()))
        .patch_subresource("status", name, &params, &Patch::Apply(wanted))
        .map_err(|error| failure(name, Error::BuildRequest(error)))?;
    let written = client.request::<Written>(request).await;
    let written = written.map_err(|error| failure(name, error))?;
    Ok(written.metadata.resource_version)
}
