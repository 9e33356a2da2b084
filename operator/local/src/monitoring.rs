//! The Prometheus integration of `quorate up`: scrape targets, rules and dashboards, and queries for error budgets and alerts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_client::Prometheus;
use quorate_plan::slo::{BUDGETS, Slo};
use quorate_plan::{Env, Platform};
use serde_json::{Value, json};

use crate::env::env;
use crate::node::Node;
use crate::resource_metrics::MetricsServer;
use crate::resources::ResourceType;
use crate::state_dir::StateDir;

/// How often error budgets are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A resource with its objectives.
#[derive(Debug)]
pub struct MonitoredResource {
    /// As `RaftCluster`.
    pub kind: String,
    pub namespace: String,
    pub name: String,
    slo: Slo,
}

impl MonitoredResource {
    /// `None` if the spec is invalid on this platform.
    #[must_use]
    pub fn of(resource_type: &ResourceType, resource: &Value, platform: Platform) -> Option<Self> {
        let env = Env { platform, ..env() };
        let desired = resource_type.custom?.validate(resource, &env).ok()?;
        let text = |field: &str| resource["metadata"][field].as_str().map(str::to_owned);
        Some(Self {
            kind: resource_type.kind.clone(),
            namespace: text("namespace")?,
            name: text("name")?,
            slo: desired.slo(),
        })
    }

    /// Its SLOs.
    #[must_use]
    pub fn slo(&self) -> &Slo {
        &self.slo
    }

    /// Its Prometheus recording and alerting rules.
    #[must_use]
    pub fn rules(&self) -> Value {
        serde_json::to_value(self.slo.rules()).unwrap_or_default()
    }

    /// Its name and the panels of its Grafana dashboard, as the console's script draws them.
    #[must_use]
    pub fn panels(&self) -> Value {
        let dashboard = serde_json::to_value(self.slo.dashboard("")).unwrap_or_default();
        json!({
            "kind": self.kind, "namespace": self.namespace, "name": self.name,
            "panels": dashboard["panels"],
        })
    }
}

/// All resources with a valid spec. An invalid one keeps running unchanged and reports the error in its status.
#[must_use]
pub fn monitored_resources(node: &Node) -> Vec<MonitoredResource> {
    let resources = node.resources().into_iter();
    let valid = resources.filter_map(|(resource_type, resource)| {
        MonitoredResource::of(resource_type, &resource, Platform::Local)
    });
    valid.collect()
}

/// The last recorded Prometheus address of this state folder. It may be stale.
#[must_use]
pub fn prometheus_address(dir: &StateDir) -> Option<SocketAddr> {
    let address = std::fs::read_to_string(dir.prometheus_address_file()).ok()?;
    address.parse().ok()
}

/// Polls the Prometheus at this address for error budgets, for ever. They appear in the status, and gate upgrades.
pub async fn poll_error_budgets(node: &Node, prometheus: SocketAddr) {
    let prometheus = Prometheus::new(format!("http://{prometheus}"));
    let report = |problem: &str| node.detail_once(format!("cannot read error budgets: {problem}"));
    node.objectives.enable();
    node.objectives
        .refresh_forever(&prometheus, &BUDGETS, POLL_INTERVAL, report)
        .await;
}

/// The resource's alerts that fired within `within`, each with the time since it first fired.
///
/// # Errors
/// If Prometheus does not respond.
pub async fn fired_alerts(
    prometheus: SocketAddr,
    kind: &str,
    namespace: &str,
    name: &str,
    within: Duration,
) -> anyhow::Result<BTreeMap<String, Duration>> {
    let prometheus = Prometheus::new(format!("http://{prometheus}"));
    let labels = format!("kind=\"{kind}\",namespace=\"{namespace}\",name=\"{name}\"");
    let firing = format!("timestamp(ALERTS{{alertstate=\"firing\",{labels}}})");
    let seconds = within.as_secs() + 1;
    let ago = format!("time() - min by (alertname) (min_over_time({firing}[{seconds}s:1s]))");
    let samples = prometheus.query(&ago).await?.samples.into_iter();
    let samples = samples.filter_map(|(mut labels, seconds)| {
        let ago = Duration::try_from_secs_f64(seconds).ok()?;
        Some((labels.remove("alertname")?, ago))
    });
    Ok(samples.collect())
}

/// The metrics endpoints of the members and the operator in `file_sd_configs` format, with the labels that Kubernetes discovery would add.
#[must_use]
pub fn scrape_targets(node: &Node, operator: &MetricsServer) -> Value {
    let pods = node.store.list("pods", None);
    let targets = pods.iter().filter_map(|pod| {
        let port = pod["metadata"]["annotations"]["prometheus.io/port"].as_str()?;
        let address = pod["status"]["podIP"].as_str()?;
        let [namespace, name] = ["namespace", "name"].map(|field| &pod["metadata"][field]);
        let mut labels = json!({ "namespace": namespace, "pod": name });
        let path = pod["metadata"]["annotations"]["prometheus.io/path"].as_str();
        if let Some(path) = path.filter(|path| *path != "/metrics") {
            labels["__metrics_path__"] = json!(path);
        }
        Some(json!({ "targets": [format!("{address}:{port}")], "labels": labels }))
    });
    let operator = json!({ "targets": [operator.address.to_string()] });
    Value::Array(targets.chain([operator]).collect())
}
