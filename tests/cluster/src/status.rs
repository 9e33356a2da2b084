//! `cargo xtask cluster status`: the running processes and the node states of the Kubernetes test cluster.

use std::path::Path;

use anyhow::Result;
use quorate_devtools::say::say;

use super::addresses::Node;
use super::build::Binaries;
use super::control_plane::Options;
use super::kubectl::Kubectl;
use super::network;
use super::paths::ClusterPaths;
use super::process::{self, Process};

const HOST: [&str; 6] = [
    "etcd",
    "apiserver",
    "controller-manager",
    "scheduler",
    "coredns",
    "provisioner",
];

/// The components of a node that are processes of the cluster. quorate-net's agent is a pod.
fn parts_of(paths: &ClusterPaths, node: Node) -> Vec<String> {
    let has_proxy = Options::load(paths).map_or(true, |it| it.network.is_built_in());
    let parts = ["containerd", "kubelet"].into_iter();
    let parts = parts.chain(has_proxy.then_some("proxy"));
    parts.map(|part| format!("{node}/{part}")).collect()
}

/// Whether all components of a node are running.
pub fn is_running(paths: &ClusterPaths, node: Node) -> Result<bool> {
    let running = process::running(paths)?;
    let parts = parts_of(paths, node);
    Ok(parts.iter().all(|part| runs(&running, part)))
}

fn runs(running: &[Process], part: &str) -> bool {
    let mut ours = running.iter().filter(|process| process.part == part);
    ours.any(|process| !process.is_shim())
}

/// Prints the status.
pub fn show(root: &Path, paths: &ClusterPaths) -> Result<()> {
    let Some(binaries) = Binaries::found(root, paths)? else {
        return say("not built: `cargo xtask cluster up` builds and starts it");
    };
    let running = process::running(paths)?;
    if running.is_empty() && !paths.state().exists() {
        return say("down: `cargo xtask cluster up` starts it");
    }
    let runs = |part: &str| {
        let state = if runs(&running, part) {
            "runs"
        } else {
            "is DEAD"
        };
        format!("{part} {state}")
    };
    say(format!("host: {}", HOST.map(runs).join(", ")))?;
    for node in Node::ALL {
        let parts = Vec::from_iter(parts_of(paths, node).iter().map(|part| runs(part)));
        let link_state = if network::is_connected(node) {
            ""
        } else {
            ", CUT off"
        };
        say(format!("{node}: {}{link_state}", parts.join(", ")))?;
    }
    say(format!("audit log: {}", paths.audit_log().display()))?;
    let kubectl = Kubectl::new(paths, &binaries)?;
    let nodes = kubectl.run(&["get", "nodes", "-L", "topology.kubernetes.io/zone"]);
    say(nodes
        .unwrap_or_else(|error| format!("the API server does not respond: {error:#}"))
        .trim_end())
}
