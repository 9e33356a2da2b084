//! The injector for another system's nodes.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use quorate_lab_plan::{ExternalNode, Fault, FaultAction};
use quorate_local::{StateDir, claim_subnet};

use super::config::NodeConfig;
use super::node::{Network, Node};
use crate::injector::{ActiveFault, Injector, listed, on_heal};
use crate::journal::FaultJournal;
use crate::pause;
use crate::proxy::Proxy;

/// The running nodes of another system. They are killed when it is dropped or this process dies.
pub struct ExternalCluster {
    nodes: Vec<Arc<Node>>,
    network: Arc<Network>,
    dir: StateDir,
}

impl ExternalCluster {
    /// Starts the nodes, ready for these faults, and waits for their client ports. `folder` is a
    /// temporary folder for their data and `logs`.
    ///
    /// # Errors
    /// A fault is not supported, or a node is invalid or does not start.
    pub async fn start(
        specs: &[ExternalNode],
        actions: &[FaultAction],
        folder: &Path,
        timeout: Duration,
    ) -> Result<Self> {
        actions.iter().try_for_each(ensure_supported)?;
        let dir = StateDir::create(folder)?;
        let has_proxy = actions.iter().any(Proxy::handles);
        let configs = NodeConfig::all(
            specs,
            claim_subnet(&dir)?.addresses(),
            has_proxy,
            &dir.volumes(),
        )?;
        let logs = folder.join("logs");
        std::fs::create_dir_all(&logs)
            .with_context(|| format!("cannot create {}", logs.display()))?;
        let (network, mut nodes) = (Arc::<Network>::default(), Vec::new());
        for config in configs {
            nodes.push(Arc::new(Node::start(config, &logs, Arc::clone(&network))?));
        }
        futures::future::try_join_all(
            nodes
                .iter()
                .map(|node| node.await_port(timeout))
                .collect::<Vec<_>>(),
        )
        .await?;
        Ok(Self {
            nodes,
            network,
            dir,
        })
    }

    /// Each node's name and client address.
    pub fn endpoints(&self) -> Vec<(String, SocketAddr)> {
        let configs = self.nodes.iter().map(|node| &node.config);
        configs
            .map(|it| {
                (
                    it.name.clone(),
                    SocketAddr::new(it.address, it.spec.port.get()),
                )
            })
            .collect()
    }

    /// Kills the nodes, and describes each time that one had exited by itself.
    pub async fn stop(&self) -> Vec<String> {
        let mut exits = Vec::new();
        for node in &self.nodes {
            node.kill().await;
            exits.append(&mut node.exits());
        }
        exits
    }
}

fn ensure_supported(action: &FaultAction) -> Result<()> {
    ensure!(
        Proxy::handles(action)
            || matches!(
                action,
                FaultAction::Kill | FaultAction::Pause | FaultAction::CpuPressure { .. }
            ),
        "{} cannot be injected into another system; use kill, pause, cpu-pressure, partition, delay or corrupt-messages",
        action.name()
    );
    Ok(())
}

/// Killed nodes, which restart when it is dropped unless their cluster is gone.
struct Killed(Vec<Weak<Node>>);

impl Killed {
    fn restart(&mut self) -> Result<()> {
        while let Some(node) = self.0.pop() {
            node.upgrade().map(|node| node.release()).transpose()?;
        }
        Ok(())
    }
}

impl Drop for Killed {
    fn drop(&mut self) {
        if let Err(error) = self.restart() {
            eprintln!("warning: {error:#}");
        }
    }
}

#[async_trait]
impl Injector for ExternalCluster {
    async fn supports(&self, fault: &Fault) -> Result<()> {
        ensure_supported(&fault.action)
    }

    async fn inject(&self, fault: &Fault) -> Result<Box<dyn ActiveFault>> {
        ensure_supported(&fault.action)?;
        if Proxy::handles(&fault.action) {
            let addresses = self
                .endpoints()
                .into_iter()
                .map(|(name, address)| (name, address.ip()));
            return Ok(self.network.proxy.inject(fault, &addresses.collect()));
        }
        let mut victims = self.nodes.clone();
        victims.retain(|node| fault.nodes.contains(&node.config.name));
        if fault.action != FaultAction::Kill {
            return pause::inject(
                &fault.action,
                FaultJournal::create(&self.dir.faults())?,
                move || {
                    victims
                        .iter()
                        .filter_map(|it| Some((it.config.name.clone(), it.group()?)))
                        .collect()
                },
            );
        }
        let (mut killed, mut names) = (Killed(Vec::new()), Vec::new());
        for node in victims {
            killed.0.push(Arc::downgrade(&node));
            if node.kill().await {
                names.push(node.config.name.clone());
            }
        }
        Ok(on_heal(move || {
            killed.restart().map(|()| listed("killed", names))
        }))
    }
}
