//! Removes what a run has created. A watchdog does it if the lab is killed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use quorate_faults::{Watchdog, unmount_if_stale};
use quorate_local::{StateDir, resource_types, stop_unsupervised};
use quorate_resource_client::{Query, ResourceClient};

use crate::host::HostArgs;

pub(crate) const SUBCOMMAND: &str = "__cleanup";
pub(crate) const FOLDER_PREFIX: &str = "quorate-lab-";
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Subcommand)]
pub(crate) enum Cleanup {
    /// A temporary folder, and the members that run in it.
    Folder { path: PathBuf },
    /// A resource on Kubernetes, and its volumes.
    Resource { plural: String, name: String },
}

impl Cleanup {
    /// Arranges the cleanup for the case that this process dies before it drops the result.
    pub fn watchdog(&self, host: &HostArgs) -> Result<Watchdog> {
        let mut command: Vec<OsString> = vec![std::env::current_exe()?.into(), SUBCOMMAND.into()];
        match self {
            Self::Folder { path } => command.extend(["folder".into(), path.into()]),
            Self::Resource { plural, name } => {
                command.extend(["resource".into(), plural.into(), name.into()])
            }
        }
        command.extend(host.flags().into_iter().map(OsString::from));
        Watchdog::spawn(r#"exec "$@""#, command).context("cannot start the watchdog")
    }

    pub async fn run(&self, host: &HostArgs) -> Result<()> {
        match self {
            Self::Folder { path } => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                ensure!(
                    name.starts_with(FOLDER_PREFIX),
                    "{} is not a folder of the lab",
                    path.display()
                );
                let removed = retry(async || remove_folder(path).await).await;
                removed.with_context(|| format!("cannot remove {}", path.display()))
            }
            Self::Resource { plural, name } => {
                delete_resource(&host.client().await?, plural, name).await
            }
        }
    }
}

/// Processes and pods take a while to end, and keep their files until then.
async fn retry(attempt: impl AsyncFn() -> Result<()>) -> Result<()> {
    let started = Instant::now();
    loop {
        match attempt().await {
            Err(_) if started.elapsed() < TIMEOUT => tokio::time::sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
}

async fn remove_folder(path: &Path) -> Result<()> {
    if let Ok(dir) = StateDir::existing(path) {
        stop_unsupervised(&dir, |_| {}).await?;
        unmount_if_stale(&dir.volumes())?;
    }
    if path.exists() {
        std::fs::remove_dir_all(path)?;
    }
    Ok(())
}

/// Deletes a resource, and its claims and generated Secrets whatever its retention policy.
pub(crate) async fn delete_resource(
    client: &ResourceClient,
    plural: &str,
    name: &str,
) -> Result<()> {
    let namespace = client.namespace();
    let delete = async |plural: &str, name: &str| -> Result<()> {
        let resource_type = resource_types().named(plural).context("unknown type")?;
        match client.delete(resource_type, namespace, name).await {
            Err(error) if error.is_not_found() => Ok(()),
            result => result.with_context(|| format!("cannot delete {plural}/{name}")),
        }
    };
    let labels = format!("app.kubernetes.io/instance={name}");
    let owned = async |plural: &str| {
        client
            .list(&Query::of(plural, Some(namespace)).labels(&labels))
            .await
    };
    delete(plural, name).await?;
    if let Some((_, dependency)) = resource_types()
        .named(plural)
        .and_then(|it| it.dependency())
    {
        delete(&dependency.plural, name).await?;
    }
    // A StatefulSet would create its claims again.
    retry(async || {
        ensure!(
            owned("statefulsets").await?.is_empty(),
            "{plural}/{name} is still being deleted"
        );
        Ok(())
    })
    .await?;
    for retained in ["persistentvolumeclaims", "secrets"] {
        for object in owned(retained).await? {
            let name = object["metadata"]["name"].as_str();
            delete(retained, name.context("an object has no name")?).await?;
        }
    }
    Ok(())
}
