//! What can be set: by flag, or by the environment variable that `--help` names.

use std::net::SocketAddr;

use clap::{Parser, ValueEnum};
use http::Uri;
use http::uri::InvalidUri;
use quorate_plan::{Env, Platform};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

/// How long the lease holds, in seconds.
pub(crate) const LEASE_SECONDS: u8 = 8;
/// What is logged.
pub(crate) const LOG: &str = "info,kube=warn";

/// How a log line looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// For people.
    Human,
    /// One JSON object a line.
    Json,
}

/// The Quorate operator: makes what RaftClusters and their like ask for so, in the cluster that KUBECONFIG or its own
/// ServiceAccount names.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "quorate-operator",
    version,
    after_help = "Example, from outside of a cluster:\n  KUBECONFIG=~/.kube/config quorate-operator --namespace default --identity laptop"
)]
pub struct Settings {
    /// Look whether the API server knows our resources and shows them to this account, and end
    #[arg(long)]
    pub check: bool,

    /// Work on the resources of this namespace alone; on those of all when absent or empty
    #[arg(long, env = "QUORATE_NAMESPACE", value_name = "NAMESPACE")]
    pub namespace: Option<String>,

    /// Image of the members whose resource names none
    #[arg(
        long,
        env = "QUORATE_DEFAULT_IMAGE",
        value_name = "IMAGE",
        default_value = concat!("quorate.local/quorate:", env!("CARGO_PKG_VERSION"))
    )]
    pub default_image: String,

    /// The cluster's DNS domain
    #[arg(
        long,
        env = "QUORATE_CLUSTER_DOMAIN",
        value_name = "DOMAIN",
        default_value = "cluster.local"
    )]
    pub cluster_domain: String,

    /// Where this operator's own pod runs, so that members let it in by NetworkPolicy; absent when it runs outside
    #[arg(long, env = "QUORATE_OPERATOR_NAMESPACE", value_name = "NAMESPACE")]
    pub operator_namespace: Option<String>,

    /// Namespace of the lease that says which operator works
    #[arg(
        long,
        env = "QUORATE_LEASE_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "quorate-system"
    )]
    pub lease_namespace: String,

    /// How long the lease holds after its holder was last seen: then another operator takes over; each of them asks the API
    /// server four times in that time
    #[arg(long, env = "QUORATE_LEASE_SECONDS", value_name = "SECONDS", default_value_t = LEASE_SECONDS, value_parser = clap::value_parser!(u8).range(2..=60))]
    pub lease_seconds: u8,

    /// This operator's name in the lease: no two may have the same (a pod's name serves)
    #[arg(long, env = "QUORATE_IDENTITY", value_name = "NAME")]
    pub identity: String,

    /// A Prometheus that follows the operator's rules, by http: while it pages somebody for a resource's failures, no upgrade
    /// of it and no scaling in goes on; none is asked when absent or empty
    #[arg(long, env = "QUORATE_PROMETHEUS", value_name = "URL", value_parser = url)]
    pub prometheus: Option<Uri>,

    /// The instance id of the controller of Argo Rollouts that runs our AnalysisRuns, where it has one; they judge upgrades
    /// wherever Argo Rollouts is installed and a Prometheus is named
    #[arg(long, env = "QUORATE_ARGO_INSTANCE_ID", value_name = "ID")]
    pub argo_instance_id: Option<String>,

    /// Resources that are worked on at the same time
    #[arg(long, env = "QUORATE_CONCURRENCY", value_name = "NUMBER", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,

    /// Where /livez, /readyz and /metrics are served; 0.0.0.0 means all IPv4 and IPv6 addresses
    #[arg(
        long,
        env = "QUORATE_LISTEN",
        value_name = "ADDRESS",
        default_value = "0.0.0.0:8080"
    )]
    pub listen: SocketAddr,

    /// How a log line looks
    #[arg(
        long,
        env = "QUORATE_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "human"
    )]
    pub log_format: LogFormat,

    /// What is logged, as `info` or `info,quorate_manager=debug`
    #[arg(
        long,
        env = "QUORATE_LOG",
        value_name = "FILTER",
        default_value = LOG
    )]
    pub log: String,
}

/// An empty one is [`Uri::default`]: manifests name every variable, also those that say nothing.
fn url(text: &str) -> Result<Uri, InvalidUri> {
    if text.is_empty() {
        return Ok(Uri::default());
    }
    text.parse()
}

impl Settings {
    /// Logs to standard error from now on.
    ///
    /// # Errors
    /// When the filter is none, or something logs already.
    pub fn begin_to_log(&self) -> anyhow::Result<()> {
        let filter =
            EnvFilter::try_new(&self.log).map_err(|error| anyhow::anyhow!("--log: {error}"))?;
        let builder = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(std::io::stderr);
        match self.log_format {
            LogFormat::Human => builder
                .with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
                .finish()
                .try_init()?,
            LogFormat::Json => builder.json().flatten_event(true).finish().try_init()?,
        }
        Ok(())
    }

    /// The only namespace.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref().filter(|name| !name.is_empty())
    }

    /// Whom to ask for budgets.
    pub(crate) fn prometheus(&self) -> Option<&Uri> {
        self.prometheus
            .as_ref()
            .filter(|url| **url != Uri::default())
    }

    /// Who runs our AnalysisRuns, if not the controller without an id.
    pub(crate) fn argo_instance_id(&self) -> Option<&str> {
        self.argo_instance_id.as_deref().filter(|id| !id.is_empty())
    }

    /// What builders must know of the surroundings.
    pub(crate) fn env(&self, platform: Platform) -> Env {
        Env {
            cluster_domain: self.cluster_domain.clone(),
            default_image: self.default_image.clone(),
            operator_namespace: self.operator_namespace.clone(),
            platform,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_empty_says_nothing() {
        let given = |value: &str| {
            let names = ["namespace", "prometheus", "argo-instance-id"];
            let given = names.map(|name| format!("--{name}={value}"));
            let own = ["quorate-operator", "--identity=a"].map(str::to_owned);
            Settings::parse_from(own.into_iter().chain(given))
        };
        let empty = given("");
        assert_eq!((empty.namespace(), empty.prometheus()), (None, None));
        assert_eq!(empty.argo_instance_id(), None);
        let said = given("team");
        assert_eq!(said.namespace(), Some("team"));
        assert!(said.prometheus().is_some());
    }
}
