//! `quorate version`: the versions of the CLI and of the running `quorate up`.

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_local::{Control, ControlError};
use serde_json::{Value, json};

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
    connect: impl FnOnce() -> Result<Option<Control>>,
    args: &VersionArgs,
) -> Result<()> {
    let server = match args.client {
        true => Ok(None),
        false => server_version(connect()).await,
    };
    let mut versions = json!({ "clientVersion": { "gitVersion": VERSION } });
    let mut text = format!("Client Version: {VERSION}\n");
    if let Ok(Some(server)) = &server {
        let version = server["gitVersion"].as_str().unwrap_or_default();
        text = format!("{text}Server Version: {version}\n");
        versions["serverVersion"] = server.clone();
    }
    print(&match args.output {
        None => text,
        Some(Format::Json) => serde_json::to_string_pretty(&versions)? + "\n",
        Some(Format::Yaml) => yaml(&versions)?,
    })?;
    server.map(drop)
}

/// `None` if no `quorate up` is running.
async fn server_version(control: Result<Option<Control>>) -> Result<Option<Value>> {
    let Some(control) = control? else {
        return Ok(None);
    };
    match control.version().await {
        Err(ControlError::NotRunning(_)) => Ok(None),
        Err(ControlError::Refused { code: 404, .. }) => {
            crate::warn("the running `quorate up` is too old to report its version");
            Ok(None)
        }
        version => Ok(Some(version?)),
    }
}
