//! The operator's flags and environment variables.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Parser, ValueEnum};
use http::{HeaderName, HeaderValue, Uri};
use quorate_client::Prometheus;
use quorate_plan::slo::{Labels, RuleOptions};
use quorate_plan::{Env, Platform};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

/// client-go's default lease duration.
pub(crate) const LEASE_DURATION_SECONDS: u8 = 15;
pub(crate) const CLUSTER_DOMAIN: &str = "cluster.local";
/// The default log filter.
pub(crate) const LOG: &str = "info,kube=warn";

/// The log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Human,
    /// One JSON object per line.
    Json,
}

/// What the error-budget gate does while Prometheus gives no complete answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum FailurePolicy {
    /// Upgrades, scaling in and scheduled chaos wait.
    Fail,
    /// They continue unless a page is known to fire.
    Ignore,
}

/// The Quorate operator: reconciles Quorate resources in the cluster that KUBECONFIG or its ServiceAccount selects.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "quorate-operator",
    version,
    after_help = "Example, from outside of a cluster:\n  KUBECONFIG=~/.kube/config quorate-operator --namespace default --identity laptop"
)]
pub struct Settings {
    /// Check that the CRDs are installed and that this account can list their resources, then exit
    #[arg(long)]
    pub check: bool,

    /// Watch only this namespace; all namespaces when absent or empty
    #[arg(long, env = "QUORATE_NAMESPACE", value_name = "NAMESPACE")]
    pub namespace: Option<String>,

    /// Watch only these namespaces, separated by commas; one that denies access is skipped
    #[arg(long, env = "QUORATE_NAMESPACES", value_name = "NAMESPACES", value_parser = namespaces)]
    pub namespaces: Option<BTreeSet<String>>,

    /// Image for members whose resource specifies none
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
        default_value = CLUSTER_DOMAIN,
        value_parser = domain
    )]
    pub cluster_domain: String,

    /// Namespace of the operator's pod, which the members' NetworkPolicies admit; omit it outside the cluster
    #[arg(long, env = "QUORATE_OPERATOR_NAMESPACE", value_name = "NAMESPACE")]
    pub operator_namespace: Option<String>,

    /// Namespace of the leader election lease
    #[arg(
        long,
        env = "QUORATE_LEASE_NAMESPACE",
        value_name = "NAMESPACE",
        default_value = "quorate-system"
    )]
    pub lease_namespace: String,

    /// How long a standby waits after the leader's last renewal; the leader renews every 2/15 of it, and stops after 2/3
    /// of it without a renewal
    #[arg(long, env = "QUORATE_LEASE_DURATION_SECONDS", value_name = "SECONDS", default_value_t = LEASE_DURATION_SECONDS, value_parser = clap::value_parser!(u8).range(2..=60))]
    pub lease_duration_seconds: u8,

    /// This operator's unique identity in leader election, such as its pod name
    #[arg(long, env = "QUORATE_IDENTITY", value_name = "NAME")]
    pub identity: String,

    /// The http or https URL of a Prometheus that evaluates the operator's rules; upgrades and scaling in wait while a
    /// burn-rate page fires; none when absent or empty
    #[arg(long, env = "QUORATE_PROMETHEUS", value_name = "URL", value_parser = url)]
    pub prometheus: Option<Uri>,

    /// PEM certificates that verify Prometheus, instead of the system's
    #[arg(long, env = "QUORATE_PROMETHEUS_CA_FILE", value_name = "FILE")]
    pub prometheus_ca_file: Option<PathBuf>,

    /// A file with a bearer token for Prometheus; it is read for every query
    #[arg(long, env = "QUORATE_PROMETHEUS_TOKEN_FILE", value_name = "FILE")]
    pub prometheus_token_file: Option<PathBuf>,

    /// The tenant of a multi-tenant Prometheus; none when absent or empty
    #[arg(long, env = "QUORATE_PROMETHEUS_TENANT", value_name = "TENANT")]
    pub prometheus_tenant: Option<String>,

    /// The HTTP header that carries the tenant
    #[arg(
        long,
        env = "QUORATE_PROMETHEUS_TENANT_HEADER",
        value_name = "HEADER",
        default_value = "X-Scope-OrgID"
    )]
    pub prometheus_tenant_header: HeaderName,

    /// Whether upgrades and scaling in wait while Prometheus gives no complete answer
    #[arg(
        long,
        env = "QUORATE_PROMETHEUS_FAILURE_POLICY",
        value_name = "POLICY",
        default_value = "Fail"
    )]
    pub prometheus_failure_policy: FailurePolicy,

    /// Labels for each resource's PrometheusRule, as KEY=VALUE,KEY=VALUE
    #[arg(long, env = "QUORATE_RULE_LABELS", value_name = "LABELS", value_parser = RuleOptions::parse_labels)]
    pub rule_labels: Option<Labels>,

    /// The URL of a copy of docs/runbooks; alerts then link to URL/ALERT.md in `runbook_url`
    #[arg(long, env = "QUORATE_RUNBOOK_URL", value_name = "URL", value_parser = url)]
    pub runbook_url: Option<Uri>,

    /// Instance ID of the Argo Rollouts controller that runs the AnalysisRuns, if it has one; they analyse upgrades when Argo
    /// Rollouts is installed and --prometheus is set
    #[arg(long, env = "QUORATE_ARGO_INSTANCE_ID", value_name = "ID")]
    pub argo_instance_id: Option<String>,

    /// Run WebApps. The operator then needs the rights that the chart's `webApps.enabled` grants
    #[arg(long, env = "QUORATE_APPLICATIONS")]
    pub applications: bool,

    /// Number of resources that are reconciled concurrently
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

    /// Log format
    #[arg(
        long,
        env = "QUORATE_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "human"
    )]
    pub log_format: LogFormat,

    /// Log filter, such as `info` or `info,quorate_manager=debug`
    #[arg(
        long,
        env = "QUORATE_LOG",
        value_name = "FILTER",
        default_value = LOG
    )]
    pub log: String,
}

/// An empty value becomes [`Uri::default`], because the manifests list every variable, even unset ones.
fn url(text: &str) -> anyhow::Result<Uri> {
    if text.is_empty() {
        return Ok(Uri::default());
    }
    let url: Uri = text.parse()?;
    ensure!(
        matches!(url.scheme_str(), Some("http" | "https")) && url.query().is_none(),
        "write it as http[s]://HOST[:PORT][/PATH]"
    );
    Ok(url)
}

fn is_label(label: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    !label.is_empty() && label.bytes().all(is_allowed)
}

fn namespaces(text: &str) -> anyhow::Result<BTreeSet<String>> {
    let names = text.split_terminator(',');
    ensure!(
        names.clone().all(is_label),
        "write it as namespace names separated by commas, such as red,blue"
    );
    Ok(names.map(str::to_owned).collect())
}

fn domain(text: &str) -> anyhow::Result<String> {
    ensure!(
        text.split('.').all(is_label),
        "write it as a lower-case DNS name without a final dot, such as {CLUSTER_DOMAIN}"
    );
    Ok(text.to_owned())
}

/// The text of a URL setting, unless it is absent or empty.
fn url_text(url: Option<&Uri>) -> Option<String> {
    url.map(Uri::to_string).filter(|text| text != "/")
}

impl Settings {
    /// Starts logging to standard error, and makes a panic end the process.
    ///
    /// # Errors
    /// If the filter is invalid or a logger is already installed.
    pub fn init_logging(&self) -> anyhow::Result<()> {
        quorate_telemetry::exit_on_panic("quorate-operator");
        let filter =
            EnvFilter::try_new(&self.log).map_err(|error| anyhow::anyhow!("--log: {error}"))?;
        let builder = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .log_internal_errors(false)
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

    /// The value of `--namespace`, unless it is empty.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref().filter(|name| !name.is_empty())
    }

    /// The value of `--namespaces`, unless it is empty.
    pub(crate) fn namespaces(&self) -> Option<&BTreeSet<String>> {
        self.namespaces.as_ref().filter(|names| !names.is_empty())
    }

    /// Checks the settings that depend on each other or on files.
    pub(crate) fn validate(&self) -> anyhow::Result<()> {
        ensure!(
            self.namespace().is_none() || self.namespaces().is_none(),
            "--namespace and --namespaces are both set; remove --namespace"
        );
        if let Some(prometheus) = self.prometheus()? {
            prometheus.validate()?;
        }
        Ok(())
    }

    /// The Prometheus that has the error budgets.
    pub(crate) fn prometheus(&self) -> anyhow::Result<Option<Prometheus>> {
        let Some(url) = url_text(self.prometheus.as_ref()) else {
            ensure!(
                !self.has_prometheus_credentials(),
                "a CA file, token or tenant is set for Prometheus, but no URL; set --prometheus"
            );
            return Ok(None);
        };
        // Not in the value parser, whose error would print the password.
        let authority = self.prometheus.as_ref().and_then(Uri::authority);
        ensure!(
            authority.is_none_or(|authority| !authority.as_str().contains('@')),
            "--prometheus takes no user or password; use --prometheus-token-file"
        );
        let tenant = self.tenant().map(HeaderValue::from_str).transpose();
        let tenant = tenant.context("--prometheus-tenant is not a valid header value")?;
        Ok(Some(Prometheus {
            url,
            ca_file: self.prometheus_ca_file.clone(),
            token_file: self.prometheus_token_file.clone(),
            tenant: tenant.map(|tenant| (self.prometheus_tenant_header.clone(), tenant)),
        }))
    }

    /// The URL for AnalysisRuns. They are created in users' namespaces, so they never get the operator's credentials.
    pub(crate) fn prometheus_for_argo(&self) -> Option<String> {
        url_text(self.prometheus.as_ref()).filter(|_| !self.has_prometheus_credentials())
    }

    fn has_prometheus_credentials(&self) -> bool {
        self.prometheus_ca_file.is_some()
            || self.prometheus_token_file.is_some()
            || self.tenant().is_some()
    }

    fn tenant(&self) -> Option<&str> {
        self.prometheus_tenant
            .as_deref()
            .filter(|tenant| !tenant.is_empty())
    }

    pub(crate) fn rule_options(&self) -> RuleOptions {
        RuleOptions {
            labels: self.rule_labels.clone().unwrap_or_default(),
            runbook_url: url_text(self.runbook_url.as_ref()),
        }
    }

    /// The instance ID of the Argo Rollouts controller, if set.
    pub(crate) fn argo_instance_id(&self) -> Option<&str> {
        self.argo_instance_id.as_deref().filter(|id| !id.is_empty())
    }

    /// The environment that object builders need.
    pub(crate) fn env(&self, platform: Platform) -> Env {
        Env {
            cluster_domain: self.cluster_domain.clone(),
            default_image: self.default_image.clone(),
            // The kubelet gives every pod the API server's Service address, in the primary family.
            is_ipv6: std::env::var("KUBERNETES_SERVICE_HOST")
                .is_ok_and(|host| host.parse::<std::net::Ipv6Addr>().is_ok()),
            operator_namespace: self.operator_namespace.clone(),
            platform,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flags: &str) -> anyhow::Result<Settings> {
        let fixed = ["quorate-operator", "--identity=a"];
        let settings = Settings::try_parse_from(fixed.into_iter().chain(flags.split_whitespace()))?;
        settings.validate()?;
        Ok(settings)
    }

    #[test]
    fn an_empty_value_is_the_same_as_none() {
        let flags = "--namespace= --prometheus= --argo-instance-id= --prometheus-tenant= --rule-labels= --runbook-url=";
        let empty = parse(flags).unwrap();
        assert_eq!((empty.namespace(), empty.argo_instance_id()), (None, None));
        assert!(empty.prometheus().unwrap().is_none());
        assert_eq!(empty.rule_options(), RuleOptions::default());
        assert_eq!(parse("--namespace=team").unwrap().namespace(), Some("team"));
    }

    #[test]
    fn a_repeated_namespace_is_watched_once() {
        let settings = parse("--namespace= --namespaces=red,blue,red").unwrap();
        assert_eq!(
            Vec::from_iter(settings.namespaces().unwrap()),
            ["blue", "red"]
        );
        assert_eq!(
            parse("--namespace=red --namespaces=").unwrap().namespaces(),
            None
        );
    }

    #[test]
    fn argo_gets_only_a_prometheus_without_credentials() {
        let url = |flags| parse(flags).unwrap().prometheus_for_argo();
        assert_eq!(url("--prometheus=http://p:9090").unwrap(), "http://p:9090/");
        assert_eq!(
            url("--prometheus=http://p:9090 --prometheus-tenant=a"),
            None
        );
    }

    #[test]
    fn unusable_settings_are_refused_with_their_cause() {
        for (flags, cause) in [
            ("--namespace=a --namespaces=b", "both set"),
            ("--namespaces=,", "namespace names"),
            ("--namespaces=a/b", "namespace names"),
            ("--prometheus=p:9090", "http[s]://HOST"),
            ("--prometheus=http://user:s3cret@p", "no user or password"),
            ("--prometheus-tenant=a", "no URL"),
            (
                "--prometheus=http://p --prometheus-ca-file=ca.crt",
                "not https",
            ),
            (
                "--prometheus=http://p --prometheus-token-file=missing",
                "token file missing",
            ),
            ("--cluster-domain=", "DNS name"),
            ("--cluster-domain=cluster.local.", "DNS name"),
            ("--runbook-url=runbooks", "http[s]://HOST"),
        ] {
            let error = format!("{:#}", parse(flags).unwrap_err());
            assert!(
                error.contains(cause) && !error.contains("s3cret"),
                "{flags}: {error}"
            );
        }
    }
}
