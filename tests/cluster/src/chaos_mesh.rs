//! Installs Chaos Mesh on the Kubernetes test cluster, with its own chart and a locally built controller image. The daemon, which
//! every experiment but PodChaos needs, is omitted (docs/operate/chaos.md).

use std::path::Path;

use anyhow::{Context, Result};
use quorate_devtools::say::say;
use quorate_devtools::tool;

use super::addresses::Node;
use super::archive::{File, Image};
use super::build::{Binaries, binary, sources};
use super::kubectl::Kubectl;
use super::node::{self, PAUSE};
use super::paths::{ClusterPaths, write};
use super::process;

const MODULE: &str = "github.com/chaos-mesh/chaos-mesh";
const CONTROLLER: &str = "chaos-controller-manager";
const NAMESPACE: &str = "chaos-mesh";

/// Installs Chaos Mesh and waits until its webhook accepts experiments.
pub fn install(root: &Path, paths: &ClusterPaths) -> Result<()> {
    let binaries = Binaries::found(root, paths)?
        .context("Helm is not installed: run `cargo xtask cluster build`")?;
    let image = Image {
        name: format!("quorate.local/{NAMESPACE}/{NAMESPACE}:dev"),
        layers: vec![vec![File {
            path: Path::new("/usr/local/bin").join(CONTROLLER),
            mode: 0o755,
            content: std::fs::read(binary(root, CONTROLLER)?)?,
        }]],
        ..Image::default()
    };
    let archive = paths.state().join("chaos-mesh.tar");
    write(&archive, image.archive()?.0)?;
    for node in Node::ALL {
        node::load(paths, node, &archive)?;
    }

    let chart = format!("{}/helm/chaos-mesh", sources(root, NAMESPACE, MODULE)?);
    let kubeconfig = paths.kubeconfig("admin").display().to_string();
    let pause = format!("controllerManager.podChaos.podFailure.pauseImage={PAUSE}");
    let values = [
        "images.registry=quorate.local,images.tag=dev",
        "controllerManager.leaderElection.enabled=false",
        &pause,
        "dashboard.create=false,dnsServer.create=false",
        // No node has this label.
        "chaosDaemon.nodeSelector.chaos-daemon=none",
    ];
    let values = values.join(",");
    let install = ["install", NAMESPACE, &chart, "--set", &values];
    let into = ["--namespace", NAMESPACE, "--create-namespace"];
    let as_admin = ["--kubeconfig", &kubeconfig];
    tool::run(
        binaries.path("helm")?,
        &[&install[..], &into, &as_admin].concat(),
    )?;
    let kubectl = Kubectl::new(paths, &binaries)?;
    // Any experiment works as a probe.
    let mut experiment = root.join(NAMESPACE);
    while experiment.is_dir() {
        let first = experiment.read_dir()?.next();
        experiment = first.context("no experiment")??.path();
    }
    let experiment = experiment.display().to_string();
    // Its pod is Ready before it answers.
    process::wait("Chaos Mesh's controller", 60, || {
        let dry_run = ["apply", "--dry-run=server", "-f", &experiment];
        Ok(kubectl.run(&dry_run).is_ok())
    })?;
    say("Chaos Mesh is ready")
}
