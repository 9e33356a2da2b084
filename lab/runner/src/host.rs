//! The global flags that `quorate` passes on. They select the host and the namespace.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use quorate_local::{StateDir, default_state_dir};
use quorate_resource_client::{ClientError, KubeOptions, ResourceClient};

use crate::output::warn;

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct HostArgs {
    /// The namespace.
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Uses Kubernetes, with the kubeconfig's current context.
    #[arg(short, long, global = true, overrides_with = "kubernetes")]
    kubernetes: bool,
    /// Uses Kubernetes, with this context of the kubeconfig.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Uses Kubernetes, with this kubeconfig.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The state folder of the running `quorate up`, for --break-existing.
    #[arg(long, global = true, value_name = "DIR")]
    state_dir: Option<PathBuf>,
}

impl HostArgs {
    pub fn is_kubernetes(&self) -> bool {
        self.kubernetes || self.context.is_some() || self.kubeconfig.is_some()
    }

    /// The flags that were given, for another command line.
    pub fn flags(&self) -> Vec<String> {
        let text = |path: &PathBuf| path.display().to_string();
        let options = [
            ("namespace", self.namespace.clone()),
            ("context", self.context.clone()),
            ("kubeconfig", self.kubeconfig.as_ref().map(text)),
            ("state-dir", self.state_dir.as_ref().map(text)),
        ];
        let options = options
            .into_iter()
            .filter_map(|(name, value)| Some(format!("--{name}={}", value?)));
        self.kubernetes
            .then(|| "-k".to_owned())
            .into_iter()
            .chain(options)
            .collect()
    }

    /// A client of Kubernetes, or of the user's `quorate up`.
    pub async fn client(&self) -> Result<ResourceClient> {
        let client = if self.is_kubernetes() {
            let options = KubeOptions {
                kubeconfig: self.kubeconfig.clone(),
                context: self.context.clone(),
            };
            ResourceClient::kubernetes(options, warn).await?
        } else {
            ResourceClient::local(self.state_dir()?, warn)
        };
        Ok(client.with_namespace(self.namespace.clone()))
    }

    fn state_dir(&self) -> Result<StateDir> {
        let [exported, xdg, home] =
            ["QUORATE_STATE_DIR", "XDG_STATE_HOME", "HOME"].map(std::env::var_os);
        let exported = exported.filter(|path| !path.is_empty()).map(PathBuf::from);
        let path = match self.state_dir.clone().or(exported) {
            Some(path) => path,
            None => default_state_dir(xdg.as_deref(), home.as_deref())?,
        };
        if !path.exists() {
            return Err(ClientError::NotRunning(path).into());
        }
        Ok(StateDir::existing(&path)?)
    }
}
