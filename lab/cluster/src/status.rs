//! `cargo xtask cluster status`: the running processes and the node states of the Kubernetes test cluster.

use std::path::Path;

use anyhow::Result;
use quorate_devtools::say::say;

use super::addresses::Node;
use super::build::Binaries;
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
const NODE: [&str; 3] = ["containerd", "kubelet", "proxy"];

/// Whether all components of a node are running.
pub fn is_running(paths: &ClusterPaths, node: Node) -> Result<bool> {
    let running = process::running(paths)?;
    let mut parts = NODE.map(|part| format!("{node}/{part}")).into_iter();
    Ok(parts.all(|part| runs(&running, &part)))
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
        let parts = NODE.map(|part| runs(&format!("{node}/{part}")));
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
