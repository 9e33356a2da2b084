//! Kubernetes test of the shipped container image.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, run, wait, xtask};

/// A security context that satisfies the `restricted` profile, with a read-only root file system.
pub fn restricted() -> Value {
    json!({
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] },
    })
}

/// A pod of our image on one node. It runs as the image's user, and the kubelet would refuse root.
fn pod_manifest(name: &str, node: &str, command: &[&str]) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name },
        "spec": {
            "nodeName": node, "restartPolicy": "Never",
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                "name": "main", "image": "quorate.local/quorate:dev", "imagePullPolicy": "Never",
                "command": command, "securityContext": restricted(),
            }],
        },
    })
}

pub fn check_image(cluster: &Cluster) -> Result<()> {
    let cluster = &cluster.create_namespace("images")?;
    let printed = run(xtask(&["image", "--profile=dev", "--no-build"]))?;
    println!("{printed}");
    let mut words = printed.split([' ', ',']);
    let digest = words
        .find(|word| word.starts_with("sha256:"))
        .context("no digest")?;
    let nodes = ["node1", "node2", "node3"];
    let name = |node: &str| format!("version-{node}");
    for node in nodes {
        let version = ["quorate-raft-cluster", "--version"];
        cluster.apply(&pod_manifest(&name(node), node, &version))?;
    }
    let script = "seq 3 | awk 1 && test -s /usr/share/doc/busybox-static/NOTICE \
        && test $HOME = /tmp && test -k /tmp";
    cluster.apply(&pod_manifest(
        "shell",
        "node1",
        &["/usr/bin/env", "sh", "-c", script],
    ))?;
    for name in nodes.map(name) {
        let pod = wait(&format!("{name} has exited"), || {
            let pod = cluster.get(&["pod", &name])?;
            Ok((pod["status"]["phase"] == "Succeeded").then_some(pod))
        })?;
        let status = &pod["status"]["containerStatuses"][0];
        ensure!(status["imageID"] == digest, "{status}");
        let printed = cluster.kubectl(&["logs", &name])?;
        ensure!(printed.contains(env!("CARGO_PKG_VERSION")), "{printed}");
    }
    wait("the shell has run", || {
        let pod = cluster.get(&["pod", "shell"])?;
        ensure!(pod["status"]["phase"] == "Succeeded", "{}", pod["status"]);
        Ok(Some(()))
    })
}
