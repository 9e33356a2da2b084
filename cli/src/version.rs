//! `quorate version`: the versions of the CLI and of its host.

use std::collections::BTreeSet;

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_resource_client::{ClientError, Query, ResourceClient, main_container};
use serde_json::{Value, json};

use crate::jsonpath;
use crate::output::{print, yaml};

const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"));

#[derive(Debug, Args)]
pub(crate) struct VersionArgs {
    /// Prints only the version of the CLI.
    #[arg(long)]
    client: bool,
    /// The output format.
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<Format>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Json,
    Yaml,
}

pub(crate) async fn version(
    connect: impl Future<Output = Result<Option<ResourceClient>>>,
    args: &VersionArgs,
) -> Result<()> {
    let server = if args.client {
        Ok(None)
    } else {
        server_version(connect.await).await
    };
    let mut versions = json!({ "clientVersion": { "gitVersion": VERSION } });
    let mut text = format!("Client Version: {VERSION}\n");
    if let Ok(Some(server)) = &server {
        let version = server["gitVersion"].as_str().unwrap_or_default();
        text = format!("{text}Server Version: {version}\n");
        for image in server["operatorImages"].as_array().into_iter().flatten() {
            text += &format!("Operator Image: {}\n", image.as_str().unwrap_or_default());
        }
        versions["serverVersion"] = server.clone();
    }
    print(&match args.output {
        None => text,
        Some(Format::Json) => serde_json::to_string_pretty(&versions)? + "\n",
        Some(Format::Yaml) => yaml(&versions)?,
    })?;
    server.map(drop)
}

/// The images of the operator's pods, as far as the user may list them.
async fn operator_images(client: &ResourceClient) -> Result<BTreeSet<String>> {
    for namespace in [None, Some(client.namespace())] {
        let query = Query::of("pods", namespace).labels("app.kubernetes.io/name=quorate-operator");
        match client.list(&query).await {
            Err(error) if error.is_forbidden() => {}
            pods => {
                return Ok(pods?
                    .iter()
                    .map(|pod| jsonpath::text(main_container(pod), ".image"))
                    .collect());
            }
        }
    }
    Ok(BTreeSet::new())
}

/// `None` if no `quorate up` is running.
async fn server_version(client: Result<Option<ResourceClient>>) -> Result<Option<Value>> {
    let Some(client) = client? else {
        return Ok(None);
    };
    if client.kube().is_some() {
        let mut version = client.version().await?;
        if let Some(fields) = version.as_object_mut() {
            fields.insert(
                "operatorImages".to_owned(),
                json!(operator_images(&client).await?),
            );
        }
        return Ok(Some(version));
    }
    match client.version().await {
        Err(ClientError::NotRunning(_)) => Ok(None),
        version => Ok(Some(version?)),
    }
}
