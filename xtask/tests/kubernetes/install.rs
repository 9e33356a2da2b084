//! The operator, as its documentation installs it: by helm, from the charts.

use anyhow::{Context, Result};
use serde_json::json;

use crate::cluster::{Cluster, foreign, load_image, run};
use crate::together::stage;

/// Where the operator runs.
pub const SYSTEM: &str = "quorate-system";

/// Where tests start a Prometheus, when they want one: pods reach it too.
pub const PROMETHEUS: &str = "198.18.255.1:19090";
/// The id of the controller that runs its analyses.
pub const ARGO_INSTANCE: &str = "lab";

const OPERATOR: &str = "quorate";
const DEFINITIONS: &str = "quorate-crds";
/// The charts as they were on 2026-12-21, of two kinds.
const OLDER: &str = "xtask/tests/kubernetes/older";

/// How much is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// What CI runs.
    Fast,
    /// Everything.
    Soak,
}

impl Tier {
    /// How often an operator is killed while something is under way.
    pub fn kills(self) -> usize {
        match self {
            Self::Fast => 1,
            Self::Soak => 3,
        }
    }
}

pub fn definitions_are_installed(cluster: &Cluster) -> Result<()> {
    let chart = today(DEFINITIONS);
    helm(
        cluster,
        "install",
        DEFINITIONS,
        &chart,
        &["--create-namespace"],
    )?;
    let definition = "crd/raftclusters.quorate.dev";
    let established = ["wait", "--for=condition=Established", definition];
    cluster.kubectl(&established).map(drop)
}

/// What somebody has who upgrades to what there is today: definitions first, as the documentation says.
pub fn older_charts_are_installed(cluster: &Cluster) -> Result<()> {
    let older = |chart| path(&format!("{OLDER}/{chart}-0.1.0.tgz"));
    let make = ["--create-namespace"];
    helm(cluster, "install", DEFINITIONS, &older(DEFINITIONS), &make)?;
    helm(cluster, "upgrade", DEFINITIONS, &today(DEFINITIONS), &[])?;
    install(cluster, &older(OPERATOR), &[])
}

fn install(cluster: &Cluster, chart: &str, options: &[&str]) -> Result<()> {
    load_image(&[])?;
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    cluster.kubectl(&["label", "namespace", SYSTEM, restricted])?;
    stage("helm install, until operators run", || {
        helm(cluster, "install", OPERATOR, chart, options)?;
        it_runs(cluster)
    })
}

pub fn the_operator_is_installed(cluster: &Cluster) -> Result<()> {
    install(cluster, &today(OPERATOR), &["--set", &neighbours()])?;
    it_has_what_it_needs(cluster)
}

/// The values that name Prometheus and Argo Rollouts; a foreign cluster has neither. Prometheus runs only during some
/// scenarios, so its absence must not hold upgrades. `clusters_operator` tests the default policy.
fn neighbours() -> String {
    match foreign() {
        None => format!(
            "prometheus=http://{PROMETHEUS},prometheusFailurePolicy=Ignore,argoInstanceId={ARGO_INSTANCE}"
        ),
        Some(_) => "prometheus=".to_owned(),
    }
}

pub fn it_has_what_it_needs(cluster: &Cluster) -> Result<()> {
    let check = cluster.within(SYSTEM).helm(&["test", OPERATOR]);
    println!("{}", run(check)?);
    Ok(())
}

/// While resources serve: the operators are replaced, and members only where `image` is another than they run.
pub fn the_operator_is_upgraded(cluster: &Cluster, image: &str) -> Result<()> {
    helm(cluster, "upgrade", DEFINITIONS, &today(DEFINITIONS), &[])?;
    let more = &format!(
        "image={image},log=info,podMonitor.enabled=true,dashboards=true,{}",
        neighbours()
    );
    // An older chart had fewer values: those that are new have their defaults.
    let options = ["--reset-then-reuse-values", "--set", more];
    helm(cluster, "upgrade", OPERATOR, &today(OPERATOR), &options)?;
    it_runs(cluster)
}

fn it_runs(cluster: &Cluster) -> Result<()> {
    let rollout = "deployment/quorate-operator";
    let system = cluster.within(SYSTEM);
    system
        .kubectl(&["rollout", "status", rollout, "--timeout=60s"])
        .map(drop)
}

fn today(chart: &str) -> String {
    path(&format!("charts/{chart}"))
}

fn helm(cluster: &Cluster, what: &str, name: &str, chart: &str, options: &[&str]) -> Result<()> {
    let arguments = [&[what, name, chart], options].concat();
    run(cluster.within(SYSTEM).helm(&arguments)).map(drop)
}

/// Definitions and resources outlive both charts. A cluster that is not ours is left as it was, and ours goes as a whole.
pub fn all_is_uninstalled(cluster: &Cluster, namespaces: &[&str]) -> Result<()> {
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "kept" }, "spec": { "paused": true },
    }))?;
    let system = cluster.within(SYSTEM);
    run(system.helm(&["uninstall", OPERATOR, DEFINITIONS]))?;
    cluster
        .get(&["raftcluster", "kept"])
        .context("resources outlive the charts")?;
    if foreign().is_none() {
        return Ok(());
    }
    cluster.kubectl(&[&["delete", "namespace", SYSTEM], namespaces].concat())?;
    cluster.kubectl(&["delete", "-f", &path("crds")]).map(drop)
}

/// Of a resource whose volumes go with it: by the command that the refusal tells.
pub fn deleted_with_its_data(cluster: &Cluster, kind: &str, name: &str) -> Result<()> {
    let delete = ["delete", kind, name];
    let refused = cluster.command(&delete).output()?;
    let refusal = String::from_utf8(refused.stderr)?;
    let (_, confirm) = refusal
        .split_once("say so first: kubectl ")
        .with_context(|| format!("it went without a question: {refusal}"))?;
    cluster.kubectl(&confirm.split_whitespace().collect::<Vec<_>>())?;
    cluster.kubectl(&delete).map(drop)
}

/// A file of the repository.
pub fn path(name: &str) -> String {
    format!("{}/../{name}", env!("CARGO_MANIFEST_DIR"))
}
