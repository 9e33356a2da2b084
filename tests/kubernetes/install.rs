//! Installs, upgrades and uninstalls the operator with helm, as its documentation describes.

use anyhow::{Context, Result};
use serde_json::json;

use crate::cluster::{Cluster, RunningCluster, external_loader, load_image, run, wait};
use crate::stages::stage;

/// Where the operator runs.
pub const SYSTEM: &str = "quorate-system";

/// The address of the Prometheus that some tests start. Pods can reach it.
pub const PROMETHEUS: &str = "198.18.255.1:19090";
/// Where spans are exported. Only one scenario listens, so the others run with a dead collector.
pub const COLLECTOR: &str = "198.18.255.1:14318";
/// The instance ID of the Argo Rollouts controller that runs the analyses.
pub const ARGO_INSTANCE: &str = "lab";

const OPERATOR: &str = "quorate";
const CRDS_CHART: &str = "quorate-crds";

/// The test tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// What CI runs.
    Fast,
    /// Everything.
    Soak,
}

impl Tier {
    /// How often the operator is killed during an operation. Each kill stalls every parallel scenario for a lease duration, so
    /// the fast tier kills it only during scaling.
    pub fn kills(self) -> usize {
        match self {
            Self::Fast => 0,
            Self::Soak => 3,
        }
    }
}

pub fn install_crds(cluster: &Cluster) -> Result<()> {
    let chart = current_chart(CRDS_CHART);
    helm(
        cluster,
        "install",
        CRDS_CHART,
        &chart,
        &["--create-namespace"],
    )?;
    wait_for_crds(cluster)
}

/// Waits until every CRD is established. `kubectl wait` fails at once on a CRD without conditions, so it is retried.
pub fn wait_for_crds(cluster: &Cluster) -> Result<()> {
    let established = ["wait", "--for=condition=Established", "crd", "--all"];
    wait("the CRDs are established", || {
        cluster.kubectl(&established).map(|_| Some(()))
    })
}

fn install(cluster: &Cluster, chart: &str, options: &[&str]) -> Result<()> {
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    cluster.kubectl(&["label", "namespace", SYSTEM, restricted])?;
    stage("helm install, until operators run", || {
        helm(cluster, "install", OPERATOR, chart, options)?;
        wait_operator_ready(cluster)
    })
}

pub fn install_operator_chart(cluster: &Cluster) -> Result<()> {
    load_image(&[])?;
    install_with_loaded_image(cluster)
}

/// Like [`install_operator_chart`], with the chart's default values.
pub fn install_default_operator_chart(cluster: &Cluster) -> Result<()> {
    load_image(&[])?;
    install(cluster, &current_chart(OPERATOR), &[])
}

pub fn install_with_loaded_image(cluster: &Cluster) -> Result<()> {
    install(
        cluster,
        &current_chart(OPERATOR),
        &["--set", &integration_values()],
    )?;
    helm_test(cluster)
}

/// The values that name Prometheus and Argo Rollouts; an external cluster has neither. Prometheus runs only during some
/// scenarios, so its absence must not hold upgrades. `clusters_operator` tests the default policy.
fn integration_values() -> String {
    match external_loader() {
        None => format!(
            "prometheus=http://{PROMETHEUS},prometheusFailurePolicy=Ignore,argoInstanceId={ARGO_INSTANCE},\
             tracing.endpoint=http://{COLLECTOR},webApps.enabled=true"
        ),
        Some(_) => "prometheus=,webApps.enabled=true".to_owned(),
    }
}

pub fn helm_test(cluster: &Cluster) -> Result<()> {
    let check = cluster.within(SYSTEM).helm(&["test", OPERATOR]);
    println!("{}", run(check)?);
    Ok(())
}

/// Upgrades the charts while resources serve. Members restart only if `image` differs from theirs.
pub fn upgrade_operator(cluster: &Cluster, image: &str) -> Result<()> {
    helm(
        cluster,
        "upgrade",
        CRDS_CHART,
        &current_chart(CRDS_CHART),
        &[],
    )?;
    let more = &format!(
        "image={image},log=info,podMonitor.enabled=true,dashboards=true,{}",
        integration_values()
    );
    let options = ["--reset-then-reuse-values", "--set", more];
    helm(
        cluster,
        "upgrade",
        OPERATOR,
        &current_chart(OPERATOR),
        &options,
    )?;
    wait_operator_ready(cluster)
}

fn wait_operator_ready(cluster: &Cluster) -> Result<()> {
    let rollout = "deployment/quorate-operator";
    let system = cluster.within(SYSTEM);
    system
        .kubectl(&["rollout", "status", rollout, "--timeout=300s"])
        .map(drop)
}

fn current_chart(chart: &str) -> String {
    path(&format!("charts/{chart}"))
}

fn helm(cluster: &Cluster, what: &str, name: &str, chart: &str, options: &[&str]) -> Result<()> {
    let arguments = [&[what, name, chart], options].concat();
    run(cluster.within(SYSTEM).helm(&arguments)).map(drop)
}

/// Checks that CRDs and resources outlive both charts. An external cluster is then cleaned up. Ours is torn down anyway.
pub fn uninstall_all(cluster: &Cluster, namespaces: &[&str]) -> Result<()> {
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "kept" }, "spec": { "paused": true },
    }))?;
    let system = cluster.within(SYSTEM);
    run(system.helm(&["uninstall", OPERATOR, CRDS_CHART]))?;
    cluster
        .get(&["raftcluster", "kept"])
        .context("the resource was deleted with the charts")?;
    if external_loader().is_none() {
        return Ok(());
    }
    cluster.kubectl(&[&["delete", "namespace", SYSTEM], namespaces].concat())?;
    cluster.kubectl(&["delete", "-f", &path("crds")]).map(drop)
}

/// Deletes a resource whose volumes are deleted with it, after running the confirmation that the refusal suggests.
pub fn delete_with_data(cluster: &Cluster, kind: &str, name: &str) -> Result<()> {
    let delete = ["delete", kind, name];
    let refused = cluster.command(&delete).output()?;
    let refusal = String::from_utf8(refused.stderr)?;
    let (_, confirm) = refusal
        .split_once("first run: kubectl ")
        .with_context(|| format!("the deletion needed no confirmation: {refusal}"))?;
    cluster.kubectl(&confirm.split_whitespace().collect::<Vec<_>>())?;
    cluster.kubectl(&delete).map(drop)
}

/// The path of a file in the repository.
pub fn path(name: &str) -> String {
    format!("{}/../{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Starts a cluster with the CRDs and the operator.
pub fn start_cluster() -> Result<RunningCluster> {
    if let Some(cluster) = RunningCluster::reused()? {
        return Ok(cluster);
    }
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    Ok(cluster)
}
