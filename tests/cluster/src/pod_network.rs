//! quorate-net on the Kubernetes test cluster: its image, and its installation with its own chart.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorate_devtools::shipped::{PACKAGE, Profile};
use quorate_devtools::{tool, workspace};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::addresses::{API_PORT, IpFamily, Node};
use super::archive::{File, Image, PROGRAMS};
use super::build::Binaries;
use super::kubectl::Kubectl;
use super::paths::{ClusterPaths, write};
use super::{node, process, program};

/// The name of the package, its binary, its chart and its DaemonSet.
pub const NAME: &str = "quorate-net";
/// The chart's default image.
pub const IMAGE: &str = "quorate.local/quorate-net:dev";

/// What connects the pods, serves the Services and enforces NetworkPolicy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub enum Network {
    /// The bridge plugin and kube-proxy. NetworkPolicy is not enforced.
    #[default]
    Bridge,
    /// quorate-net alone.
    Quorate,
    /// The bridge plugin and kube-proxy, with quorate-net for NetworkPolicy.
    QuoratePolicy,
}

impl Network {
    /// Whether the cluster itself sets up the plugin, the routes between nodes and a Service proxy.
    pub(crate) fn is_built_in(self) -> bool {
        self != Self::Quorate
    }
}

/// Builds the binary, and returns its path.
pub fn build(profile: Profile) -> Result<PathBuf> {
    let workspace = workspace()?;
    let mut cargo = profile.cargo(workspace.workspace_root.as_std_path())?;
    cargo.args(["build", "--locked", "--profile", profile.name()]);
    // The same selections as for the shipped binaries, so that dependencies are shared.
    match profile {
        Profile::Release => cargo.args(["--package", PACKAGE, "--package", NAME, "--bin", NAME]),
        Profile::Dev => cargo.args(["--workspace", "--bin", NAME]),
    };
    let status = cargo.status().context("cannot run cargo")?;
    ensure!(status.success(), "the build failed: see above");
    Ok(profile.folder(&workspace).join(NAME))
}

/// The image with this binary and its libraries. It runs as root, to change the node's network.
pub fn image(name: &str, binary: &Path) -> Result<Image> {
    ensure!(binary.is_file(), "{} does not exist", binary.display());
    let executable = |path: PathBuf, content| File {
        path,
        mode: 0o755,
        content,
    };
    let mut libraries = Vec::new();
    for path in program::libraries(binary)? {
        let content = std::fs::read(&path)?;
        libraries.push(executable(program::path_in_image(&path), content));
    }
    let path = Path::new(PROGRAMS).join(NAME);
    Ok(Image {
        name: name.into(),
        entrypoint: vec![NAME.into()],
        runs_as_root: true,
        layers: vec![
            libraries,
            vec![executable(path, program::stripped(binary)?)],
        ],
        ..Image::default()
    })
}

/// Installs the chart, and waits until every node's agent is ready.
pub(crate) fn install(
    root: &Path,
    paths: &ClusterPaths,
    binaries: &Binaries,
    network: Network,
    binary: &Path,
) -> Result<()> {
    let kubectl = Kubectl::new(paths, binaries)?;
    let archive = paths.state().join(format!("{NAME}.tar"));
    write(&archive, image(IMAGE, binary)?.archive()?.0)?;
    for node in Node::ALL {
        node::load(paths, node, &archive)?;
        // The controller manager would assign the ranges in the order of registration.
        let (name, patch) = (
            node.to_string(),
            json!({"spec": {"podCIDR": node.pods(IpFamily::Ipv4)}}),
        );
        let line = ["patch", "node", &name, "--patch", &patch.to_string()];
        process::wait(&format!("the registration of {node}"), 60, || {
            Ok(kubectl.run(&line).is_ok())
        })?;
    }
    let values = format!(
        "apiServer={},policyOnly={},cniBinDir=/var/lib/{},cniConfDir=/var/lib/{}",
        IpFamily::Ipv4.host_url("https", API_PORT),
        network.is_built_in(),
        node::CNI_BIN,
        node::CNI_CONF,
    );
    let chart = root.join("charts").join(NAME).display().to_string();
    let install = ["install", NAME, &chart, "--set", &values];
    let namespace = "--namespace=kube-system";
    let target = [namespace, "--kubeconfig", &kubectl.kubeconfig];
    tool::run(binaries.path("helm")?, &[&install[..], &target].concat())?;
    let ready = format!("--for=jsonpath={{.status.numberReady}}={}", Node::ALL.len());
    let daemon_set = format!("daemonset/{NAME}");
    kubectl
        .run(&["wait", &daemon_set, &ready, namespace, "--timeout=120s"])
        .with_context(|| format!("see `kubectl logs {namespace} {daemon_set}`"))?;
    Ok(())
}
