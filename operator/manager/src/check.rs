//! `quorate-operator --check`: verifies that the CRDs are installed and that the operator may list their resources.

use anyhow::{Context, bail};
use kube::api::ListParams;
use kube::{Client, Error};
use quorate_plan::Registry;

use crate::caches::{all_of, api_resource};
use crate::settings::Settings;

/// Checks every watched namespace.
pub(crate) async fn check(
    settings: &Settings,
    kinds: Registry,
    client: &Client,
) -> anyhow::Result<()> {
    let Some(namespaces) = settings.namespaces() else {
        return list_kinds(settings.namespace(), kinds, client).await;
    };
    for namespace in namespaces {
        list_kinds(Some(namespace), kinds, client)
            .await
            .with_context(|| format!("in namespace {namespace}"))?;
    }
    Ok(())
}

/// Lists one resource of each kind.
async fn list_kinds(
    namespace: Option<&str>,
    kinds: Registry,
    client: &Client,
) -> anyhow::Result<()> {
    for kind in kinds {
        let plural = &kind.names().plural;
        let resources = all_of(client, namespace, &api_resource(*kind));
        match resources.list(&ListParams::default().limit(1)).await {
            Ok(_) => tracing::info!(namespace, "{plural} can be listed"),
            Err(Error::Api(status)) if status.is_not_found() => {
                bail!(
                    "the API server does not know {plural}: install charts/quorate-crds, or apply crds/"
                )
            }
            Err(error) => return Err(error).with_context(|| format!("{plural} cannot be listed")),
        }
    }
    Ok(())
}
