//! The arguments that select a resource and a Prometheus.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use http::{HeaderName, HeaderValue};
use quorate_client::Prometheus;
use quorate_operations::status::discovery::{TENANT_HEADER, check_url};
use quorate_operations::status::reader::Reader;
use quorate_operations::status::snapshot::Snapshot;
use quorate_resource_client::ResourceClient;

use crate::selection::named_target;

#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// KIND, or KIND/NAME.
    kind: String,
    /// The resource's name, unless given as KIND/NAME.
    name: Option<String>,
    /// How long to wait for each read before continuing without it.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = positive_duration)]
    timeout: Duration,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

impl SnapshotArgs {
    pub fn reader<'a>(&self, client: &'a ResourceClient) -> Reader<'a> {
        Reader::new(client, self.timeout).with_timeout_flag("--timeout")
    }

    /// Fails only for bad arguments, or if the resource itself cannot be read.
    pub async fn read(&self, reader: &Reader<'_>) -> Result<Snapshot> {
        let (kind, name) = named_target(&self.kind, self.name.as_deref())?;
        ensure!(
            kind.custom.is_some(),
            "{} is not one of Quorate's kinds; use `describe`",
            kind.kind
        );
        Snapshot::read(reader, kind, name, self.prometheus.settings()?).await
    }
}

pub(crate) fn positive_duration(text: &str) -> Result<Duration, String> {
    const YEAR: Duration = Duration::from_secs(365 * 86_400);
    let duration = crate::logs::parse_since(text).map_err(|error| error.to_string())?;
    if duration.is_zero() || duration > YEAR {
        return Err("it must be above 0 and at most 365d".into());
    }
    Ok(duration)
}

#[derive(Debug, Args)]
pub(crate) struct PrometheusArgs {
    /// The Prometheus to query; http://SERVICE.NAMESPACE.svc:PORT is port-forwarded. By default it
    /// is found in the cluster, or is that of `up --observe`.
    #[arg(long, value_name = "URL")]
    prometheus: Option<String>,
    /// PEM certificates that verify Prometheus, instead of the system's.
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    prometheus_ca_file: Option<PathBuf>,
    /// A file with a bearer token for Prometheus.
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    prometheus_token_file: Option<PathBuf>,
    /// The value of the header X-Scope-OrgID.
    #[arg(long, value_name = "TENANT", requires = "prometheus")]
    prometheus_tenant: Option<HeaderValue>,
}

impl PrometheusArgs {
    pub fn settings(&self) -> Result<Option<Prometheus>> {
        let Some(url) = &self.prometheus else {
            return Ok(None);
        };
        check_url(url).context("invalid --prometheus")?;
        let tenant = self.prometheus_tenant.clone();
        let settings = Prometheus {
            url: url.clone(),
            ca_file: self.prometheus_ca_file.clone(),
            token_file: self.prometheus_token_file.clone(),
            tenant: tenant.map(|tenant| (HeaderName::from_static(TENANT_HEADER), tenant)),
        };
        settings.validate()?;
        Ok(Some(settings))
    }
}
