//! Installs Argo Rollouts on the Kubernetes test cluster: its CRDs, and its controller as a host process.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_devtools::say::say;

use super::build::{Binaries, binary, sources};
use super::kubectl::Kubectl;
use super::paths::ClusterPaths;
use super::process;

const NAME: &str = "argo-rollouts";
const MODULE: &str = "github.com/argoproj/argo-rollouts";

/// Options of its controller.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The controller's instance ID. Give the operator the same one.
    #[arg(long, default_value = "")]
    instance_id: String,
    /// Install only the CRDs of analyses. The controller takes minutes to build.
    #[arg(long, conflicts_with = "instance_id")]
    crds_only: bool,
}

/// Installs Argo Rollouts, and waits until it runs analyses.
pub fn install(root: &Path, paths: &ClusterPaths, options: &Options) -> Result<()> {
    let binaries = Binaries::found(root, paths)?
        .context("kubectl is not built: run `cargo xtask cluster build`")?;
    let definitions = format!("{}/manifests/crds", sources(root, NAME, MODULE)?);
    let kubectl = Kubectl::new(paths, &binaries)?;
    let create_crd =
        |kind| kubectl.run(&["create", "-f", &format!("{definitions}/{kind}-crd.yaml")]);
    for kind in [
        "analysis-run",
        "analysis-template",
        "cluster-analysis-template",
    ] {
        create_crd(kind)?;
    }
    if options.crds_only {
        return say("Argo Rollouts' CRDs are installed");
    }
    for kind in ["rollout", "experiment"] {
        create_crd(kind)?;
    }
    let arguments = [
        format!("--kubeconfig={}", kubectl.kubeconfig),
        format!("--instance-id={}", options.instance_id),
        "--leader-elect=false".into(),
        // Use free ports: its defaults are 8080 and 8090 on all addresses.
        "--healthzPort=0".into(),
        "--metricsPort=0".into(),
    ];
    process::start(
        paths,
        NAME,
        &binary(root, "rollouts-controller")?,
        &arguments,
    )?;
    let log = paths.log(NAME);
    let what = format!("the controller of Argo Rollouts (see {})", log.display());
    process::wait(&what, 60, || {
        Ok(std::fs::read_to_string(&log)?.contains("analysis workers"))
    })?;
    say("Argo Rollouts is ready")
}
