//! Tests of the chart's admission policies. They need the CRDs, but no operator and no node.

mod guardrails;
mod web_app_rights;

use anyhow::Result;

use crate::cluster::{Cluster, RunningCluster, lock_machine, run};
use crate::install::{SYSTEM, install_crds, path};

#[test]
#[ignore = "builds Gatekeeper's CLI: make soak PART=gitops/shop"]
fn admission_policies_refuse_what_they_should() -> Result<()> {
    let _lock = lock_machine();
    let gator = quorate_cluster::binary(path("").as_ref(), "gator")?;
    let cluster = RunningCluster::up_with(&["--minimal"])?;
    install_crds(&cluster)?;
    install(&cluster, "webApps.enabled=true")?;
    web_app_rights::check(&cluster.create_namespace("rights")?)?;
    guardrails::check(&cluster.create_namespace("shop-production")?, &gator)
}

/// Installs or upgrades the operator's chart with these values.
fn install(cluster: &Cluster, values: &str) -> Result<()> {
    let chart = path("charts/quorate");
    run(cluster
        .within(SYSTEM)
        .helm(&["upgrade", "--install", "quorate", &chart, "--set", values]))
    .map(drop)
}

/// What kubectl prints to standard error.
fn stderr(cluster: &Cluster, arguments: &[&str]) -> Result<String> {
    Ok(String::from_utf8(
        cluster.command(arguments).output()?.stderr,
    )?)
}
