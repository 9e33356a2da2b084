//! Selects the resource and the kind that `quorate kv` talks to.

use anyhow::{Context, Result, anyhow, bail};
use futures::future::LocalBoxFuture;
use quorate_kind_clients::kv::read;
use quorate_local::resource_types;
use quorate_net_client::http::{Endpoints, status_of, text};
use quorate_resource_client::{Access, ClientError, ResourceClient};
use serde_json::Value;

use super::args::KvCommand;

/// The implementation of the subcommands for one kind.
pub(super) struct Backend {
    pub kind: &'static str,
    pub run: fn(Target, KvCommand) -> LocalBoxFuture<'static, Result<()>>,
}

/// The store that a subcommand talks to.
pub(super) struct Target {
    pub endpoints: Endpoints,
    /// `None` with `--at`.
    pub access: Option<Access>,
    pub server_name: Option<String>,
}

/// The resource that `--of` selects, of the first kind that has one.
pub(super) async fn find<'a>(
    backends: &'a [Backend],
    client: &ResourceClient,
    of: Option<&str>,
) -> Result<(&'a Backend, Access)> {
    if let Some(target) = of.filter(|it| it.contains('/')) {
        let (resource_type, name) = crate::selection::named_target(target, None)?;
        let backend = backends.iter().find(|it| it.kind == resource_type.kind);
        let backend = backend.with_context(|| format!("--of must name a {}", kinds(backends)))?;
        return Ok((
            backend,
            Access::find(client, backend.kind, Some(name)).await?,
        ));
    }
    let namespace = client.namespace();
    let (mut found, mut refusal) = (None::<(&Backend, Access)>, None);
    for backend in backends {
        let kind = backend.kind;
        let resource_type = resource_types()
            .named(kind)
            .expect("the kind is registered");
        let resources = match client.get(resource_type, Some(namespace), of).await {
            Ok(one) if of.is_some() => vec![one],
            Ok(mut list) => serde_json::from_value(list["items"].take())?,
            Err(error) if error.is_not_found() || found.is_some() => continue,
            // The cluster or the user's role may have only one of the kinds.
            Err(error) if error.is_forbidden() || matches!(error, ClientError::NotInstalled(_)) => {
                refusal.get_or_insert(error);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        match (&found, &resources[..]) {
            (_, []) => {}
            (Some((first, _)), _) => crate::warn(&format!(
                "using the {}, although a {kind} also runs: select one with --of KIND/NAME",
                first.kind
            )),
            (None, [only]) => {
                found = Some((backend, Access::new(client, resource_type, only.clone())))
            }
            (None, _) => bail!("there are several {kind}s: select one with --of"),
        }
    }
    found.ok_or_else(|| {
        let named = of.map(|name| format!(" named {name}")).unwrap_or_default();
        let cause = refusal
            .map(|error| format!(": {error}"))
            .unwrap_or_default();
        anyhow!(
            "found no {}{named} in namespace {namespace}{cause}",
            kinds(backends)
        )
    })
}

/// The kind of the members at `--at`, from their OpenAPI document.
pub(super) async fn detect<'a>(
    backends: &'a [Backend],
    endpoints: &Endpoints,
) -> Result<&'a Backend> {
    let response = match read(endpoints, "/openapi.json").await {
        // Only the first kind was released without the document.
        Err(error) if status_of(&error) == Some(404) => return Ok(&backends[0]),
        response => response?,
    };
    let document: Value = serde_json::from_str(&text(response).await?)?;
    let mut all = backends.iter();
    all.find(|it| document["info"]["title"] == format!("Quorate {}", it.kind))
        .with_context(|| format!("--at must name members of a {}", kinds(backends)))
}

fn kinds(backends: &[Backend]) -> String {
    Vec::from_iter(backends.iter().map(|it| it.kind)).join(" or ")
}
