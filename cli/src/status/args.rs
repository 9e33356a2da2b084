//! The arguments of `status` and `report` that say how a resource is read.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use http::{HeaderName, HeaderValue};
use quorate_client::Prometheus;
use quorate_local::ResourceType;
use quorate_operations::status::discovery::{TENANT_HEADER, check_url};
use quorate_operations::status::reader::Reader;
use quorate_operations::status::snapshot::Snapshot;
use quorate_resource_client::ResourceClient;

use crate::units::positive_duration;

#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// How long to wait for each read before continuing without it.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = positive_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

impl SnapshotArgs {
    pub fn reader<'a>(&self, client: &'a ResourceClient) -> Reader<'a> {
        Reader::new(client, self.timeout).with_timeout_flag("--timeout")
    }

    pub fn names_prometheus(&self) -> bool {
        self.prometheus.prometheus.is_some()
    }

    /// Fails only for bad arguments, or if the resource itself cannot be read.
    pub async fn read(
        &self,
        reader: &Reader<'_>,
        kind: &'static ResourceType,
        name: &str,
    ) -> Result<Snapshot> {
        ensure_custom(kind)?;
        Snapshot::read(reader, kind, name, self.prometheus.settings()?).await
    }
}

pub(super) fn ensure_custom(kind: &ResourceType) -> Result<()> {
    ensure!(
        kind.custom.is_some(),
        "{} is not one of Quorate's kinds; use `describe`",
        kind.kind
    );
    Ok(())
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
