//! The client's constructors and settings. Its requests are in the modules that are named for them.

use std::fmt;

use quorate_local::StateDir;

use crate::error::ClientError;
use crate::http_pool::HttpPool;
use crate::kubeconfig::{KubeOptions, connect};

/// A client of one host: a Kubernetes cluster, or the `quorate up` of one state folder.
#[derive(Clone)]
pub struct ResourceClient {
    pub(crate) host: Host,
    namespace: Option<String>,
    warn: fn(&str),
    pub(crate) http_pool: HttpPool,
}

#[derive(Clone)]
pub(crate) enum Host {
    Local(StateDir),
    Kubernetes {
        client: kube::Client,
        /// How error messages name the API server.
        server: String,
    },
}

impl ResourceClient {
    /// A client of `quorate up`. It does not connect yet. `warn` receives warnings for the user.
    pub fn local(dir: StateDir, warn: fn(&str)) -> Self {
        Self::new(Host::Local(dir), warn)
    }

    /// A client of Kubernetes. It runs the kubeconfig's exec plugin, but does not connect yet.
    pub async fn kubernetes(options: KubeOptions, warn: fn(&str)) -> Result<Self, ClientError> {
        let (client, server) = connect(&options, warn).await?;
        Ok(Self::new(Host::Kubernetes { client, server }, warn))
    }

    /// Wraps a kube-rs client.
    pub fn from_kube(client: kube::Client, warn: fn(&str)) -> Self {
        let server = "Kubernetes".to_owned();
        Self::new(Host::Kubernetes { client, server }, warn)
    }

    fn new(host: Host, warn: fn(&str)) -> Self {
        Self {
            host,
            namespace: None,
            warn,
            http_pool: HttpPool::default(),
        }
    }

    /// Sends the warnings to another function.
    #[must_use]
    pub fn with_warn(self, warn: fn(&str)) -> Self {
        Self { warn, ..self }
    }

    /// Overrides the default namespace, unless `namespace` is `None` or empty.
    #[must_use]
    pub fn with_namespace(mut self, namespace: Option<String>) -> Self {
        self.namespace = namespace.filter(|name| !name.is_empty()).or(self.namespace);
        self
    }

    /// The explicit namespace, else that of the context, else `default`.
    pub fn namespace(&self) -> &str {
        let of_context = self.kube().map(kube::Client::default_namespace);
        self.explicit_namespace()
            .or(of_context)
            .unwrap_or("default")
    }

    /// The namespace given to [`Self::with_namespace`].
    pub fn explicit_namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// The state folder; `None` on Kubernetes.
    pub fn state_dir(&self) -> Option<&StateDir> {
        match &self.host {
            Host::Local(dir) => Some(dir),
            Host::Kubernetes { .. } => None,
        }
    }

    /// The kube-rs client; `None` under `quorate up`.
    pub fn kube(&self) -> Option<&kube::Client> {
        match &self.host {
            Host::Local(_) => None,
            Host::Kubernetes { client, .. } => Some(client),
        }
    }

    /// Shows a warning to the user.
    pub fn warn(&self, text: &str) {
        (self.warn)(text);
    }
}

impl fmt::Debug for ResourceClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Local(dir) => dir.fmt(f),
            Host::Kubernetes { server, .. } => f.write_str(server),
        }
    }
}
