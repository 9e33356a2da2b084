//! The global flags. They select the host, `quorate up` or Kubernetes, and the namespace.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use quorate_local::{StateDir, default_state_dir};
use quorate_resource_client::{ClientError, KubeOptions, ResourceClient};

use crate::invocation::Invocation;
use crate::warn;
use quorate_faults::revert_abandoned;

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct HostArgs {
    /// The namespace. On Kubernetes, the context's namespace replaces the default.
    /// [default: default]
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Uses Kubernetes, with the kubeconfig's current context, instead of the running `up`.
    #[arg(short, long, global = true)]
    kubernetes: bool,
    /// Uses Kubernetes, with this context of the kubeconfig.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Uses Kubernetes, with this kubeconfig. [default: $KUBECONFIG, else ~/.kube/config]
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The state folder: objects, volumes, logs and the socket of the running `up`. Only the
    /// loopback addresses assigned to each folder are recorded outside it, in /tmp/quorate-subnets.
    /// [default: $XDG_STATE_HOME/quorate, else ~/.local/state/quorate]
    #[arg(long, env = "QUORATE_STATE_DIR", global = true, value_name = "DIR",
        // An empty value counts as unset, as with the XDG variables. The default parser rejects it.
        value_parser = OsStringValueParser::new().map(PathBuf::from))]
    state_dir: Option<PathBuf>,
    /// Whether the CLI runs as `kubectl quorate`.
    #[arg(skip)]
    pub is_plugin: bool,
}

impl HostArgs {
    pub fn is_kubernetes(&self) -> bool {
        self.is_plugin || self.kubernetes || self.context.is_some() || self.kubeconfig.is_some()
    }

    pub fn invocation(&self) -> Invocation {
        if self.is_plugin {
            Invocation::Plugin
        } else if self.is_kubernetes() {
            Invocation::Kubernetes
        } else {
            Invocation::Local
        }
    }

    /// The state folder selected by the flags and the environment.
    pub fn state_path(&self) -> Result<PathBuf> {
        match &self.state_dir {
            Some(path) if !path.as_os_str().is_empty() => Ok(path.clone()),
            _ => Ok(default_state_dir(
                std::env::var_os("XDG_STATE_HOME").as_deref(),
                std::env::var_os("HOME").as_deref(),
            )?),
        }
    }

    pub async fn client(&self) -> Result<ResourceClient> {
        if self.is_kubernetes() {
            return self.kubernetes_client().await;
        }
        Ok(self.local_client()?.with_namespace(self.namespace.clone()))
    }

    /// A client of Kubernetes, even if no flag selects it.
    pub async fn kubernetes_client(&self) -> Result<ResourceClient> {
        let options = KubeOptions {
            kubeconfig: self.kubeconfig.clone(),
            context: self.context.clone(),
        };
        let client = ResourceClient::kubernetes(options, warn).await?;
        Ok(client.with_namespace(self.namespace.clone()))
    }

    /// `None` if the host is local and its state folder does not exist.
    pub async fn optional_client(&self) -> Result<Option<ResourceClient>> {
        if !self.is_kubernetes() && !self.state_path()?.exists() {
            return Ok(None);
        }
        self.client().await.map(Some)
    }

    /// A client of the state folder's `up`. It first removes faults left by a killed `chaos run`.
    fn local_client(&self) -> Result<ResourceClient> {
        let path = self.state_path();
        let path = path.map_err(|error| anyhow::anyhow!("{error}, or add -k to use Kubernetes"))?;
        if !path.exists() {
            return Err(ClientError::NotRunning(path).into());
        }
        let dir = StateDir::existing(&path)?;
        for text in revert_abandoned(&dir.faults()) {
            warn(&text);
        }
        Ok(ResourceClient::local(dir, warn))
    }
}
