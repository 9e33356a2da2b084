//! Finds the HTTP endpoints of a resource under `quorate up`.

use anyhow::{Context, Result, bail};
use quorate_local::{Control, resource_types};
use quorate_net_client::http::Endpoints;
use serde_json::Value;

/// The members of a resource of the running `up`, and that resource. Without a name, it must be
/// the only one.
pub async fn discover(
    control: &Control,
    plural: &str,
    namespace: Option<&str>,
    name: Option<&str>,
) -> Result<(Endpoints, Value)> {
    let resource_type = resource_types()
        .named(plural)
        .context("this build has no such type")?;
    let (kind, namespace) = (&resource_type.kind, namespace.unwrap_or("default"));
    let response = control.get(resource_type, Some(namespace), name).await?;
    let resource = match response["items"].as_array().map(Vec::as_slice) {
        None => &response,
        Some([only]) => only,
        Some([]) => bail!("no {kind} runs in namespace {namespace}"),
        Some(_) => bail!("there are several {kind}s: select one with --of"),
    };
    let urls: Vec<String> =
        serde_json::from_value(resource["status"]["endpoints"]["client"].clone())
            .unwrap_or_default();
    let mut endpoints = Endpoints::at(&urls)?;
    if let Some(anchor) = control.trust_anchor(resource_type, resource).await? {
        endpoints = endpoints.with_trust_anchor(anchor.pem, anchor.name);
    }
    Ok((endpoints, resource.clone()))
}
