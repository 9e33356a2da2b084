//! Removes quorate-net from the nodes.
//!
//! An agent gets the same SIGTERM for a restart and for an uninstall, and tells them apart by asking
//! whether its DaemonSet is being deleted. Helm would remove the agent's permissions at that very
//! moment, so a pre-delete hook deletes the DaemonSet first.

use std::time::Duration;

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::api::DeleteParams;
use kube::{Api, Client};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::watch::ApiServer;
use super::{Folders, install};
use crate::attachments::Attachments;
use crate::kernel::nftables::Nftables;
use crate::kernel::routing::{AGENT_PROTOCOL, Routing};
use crate::rules::LINK_PREFIX;
use crate::{control, files};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Removes everything from this node. It can be repeated.
pub fn uninstall(folders: &Folders) -> Result<()> {
    install::remove(folders)?;
    let mut routing = Routing::open()?;
    // Links go before rules, so that no pod stays connected without its policies.
    for link in routing.links()? {
        if link.name.starts_with(LINK_PREFIX) {
            (routing.delete_link(link.index))
                .with_context(|| format!("cannot delete {}", link.name))?;
        }
    }
    for route in routing.routes(AGENT_PROTOCOL)? {
        (routing.delete_route(route, AGENT_PROTOCOL))
            .with_context(|| format!("cannot delete {route:?}"))?;
    }
    (Nftables::open()?.delete_table()).context("cannot delete the nftables table quorate")?;
    Attachments::remove(&folders.state_dir)?;
    files::remove(&folders.state_dir.join(control::SOCKET))?;
    // In a pod the folder is a mount point, and stays behind empty.
    let _ = std::fs::remove_dir(&folders.state_dir);
    info!("quorate-net is removed from this node");
    Ok(())
}

/// False without a clear answer, because an outage of the API server must not remove the network.
pub async fn is_being_deleted(client: Client, name: &str) -> bool {
    let daemon_sets = Api::<DaemonSet>::default_namespaced(client);
    let response = timeout(REQUEST_TIMEOUT, daemon_sets.get_opt(name)).await;
    match response.context("no response").and_then(|it| Ok(it?)) {
        Ok(found) => found.is_none_or(|it| it.metadata.deletion_timestamp.is_some()),
        Err(error) => {
            warn!("cannot read the DaemonSet {name}: {error:#}");
            false
        }
    }
}

#[derive(Debug, clap::Args)]
pub struct DeleteDaemonSet {
    /// The DaemonSet, in the namespace of this pod or kubeconfig context.
    name: String,
    #[command(flatten)]
    api: ApiServer,
}

impl DeleteDaemonSet {
    pub async fn run(self) -> Result<()> {
        let name = &self.name;
        let daemon_sets = Api::<DaemonSet>::default_namespaced(self.api.connect().await?);
        // With foreground deletion the DaemonSet exists until its last pod has exited.
        match daemon_sets.delete(name, &DeleteParams::foreground()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => return Ok(()),
            result => result.with_context(|| format!("cannot delete the DaemonSet {name}"))?,
        };
        let deleted = async {
            while daemon_sets.get_opt(name).await?.is_some() {
                sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        timeout(DELETION_TIMEOUT, deleted).await.with_context(|| {
            format!(
                "pods of {name} remain. If their nodes are down, delete them with --force, and run \
                 `quorate-net uninstall` there later"
            )
        })?
    }
}
