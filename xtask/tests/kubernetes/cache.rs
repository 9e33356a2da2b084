//! Caches on a real Kubernetes: one of a member on every node, with Redis' own clients on it throughout, and one by itself.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_world::cache::Clients;
use serde_json::json;

use crate::cluster::{Cluster, NAMESERVER, load_image, run, wait};
use crate::resident::{Resident, Ways};
use crate::resource::Resource;

/// Where its resources live.
pub const NAMESPACE: &str = "cache";
const KIND: &str = "cache";
const EXAMPLE: &str = "examples/cache.yaml";

/// Once it serves, in a namespace that admits nothing but the restricted profile.
pub fn begin(cluster: &Cluster) -> Result<Resident> {
    let demo = Resource {
        cluster: cluster.make(NAMESPACE)?,
        kind: KIND,
        name: "demo",
    };
    let spec = json!({
        "mode": "Cluster", "replicas": 2, "memory": "64Mi", "replication": { "acknowledge": "Replica" },
    });
    let demo = demo.of_example(EXAMPLE, spec)?;
    let host = format!("demo-che-client.{NAMESPACE}.svc.cluster.local");
    let set = ["-c", "-h", &host, "set", "greeting", "hello"];
    a_pod_hears(&demo.cluster, "reader", &set, "OK\n")?;
    let ways = Ways {
        program: "quorate-cache",
        sizes: [(2, 6), (1, 3)],
        suffer: |demo| one_by_itself_forgets_scales_and_goes(&demo.resource.cluster),
        delete: Resource::delete,
    };
    let clients = Clients {
        // The cluster has the same two cores.
        pause: Duration::from_millis(40),
        nameserver: Some(NAMESERVER.into()),
    };
    Resident::begin(demo, ways, clients)
}

/// The example as it is, used by Redis' own client from outside.
fn one_by_itself_forgets_scales_and_goes(cluster: &Cluster) -> Result<()> {
    let alone = Resource {
        cluster: cluster.clone(),
        kind: KIND,
        name: "alone",
    };
    let alone = alone.of_example(EXAMPLE, json!({}))?;
    let before = alone.served_by(1)?.remove(0);
    ensure!(redis(&before, &["set", "greeting", "hello"])? == "OK\n");
    alone.replace("alone-che-0")?;
    // Until the operator has seen it, the status still shows the one that went.
    wait(
        "another member, without what was in the first one's memory",
        || {
            let after = alone.served_by(1)?.remove(0);
            Ok((redis(&after, &["dbsize"])?.trim() == "0").then_some(()))
        },
    )?;
    alone.scale(2)?;
    alone.served_by(2)?;
    alone.delete()?;
    alone.wait_gone()
}

fn redis(endpoint: &str, command: &[&str]) -> Result<String> {
    // An address without a pod answers nothing, for minutes.
    let mut client = Command::new("timeout");
    client
        .args(["5", "redis-cli", "-u", endpoint])
        .args(command);
    run(client)
}

/// What redis-cli says in a pod, at last. Its image is ours too: that program in the place of a member's.
pub fn a_pod_hears(cluster: &Cluster, pod: &str, arguments: &[&str], answer: &str) -> Result<()> {
    let image = "quorate.local/redis-cli:1";
    load_image(&[
        "--tag",
        image,
        "--alone",
        "--bin",
        "quorate-cache=/usr/bin/redis-cli",
    ])?;
    let command = [&["quorate-cache"], arguments].concat();
    let reader = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": pod },
        "spec": {
            "restartPolicy": "Never",
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                "name": "redis-cli", "image": image, "imagePullPolicy": "Never",
                "command": command,
                "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
            }],
        },
    });
    cluster.apply(&reader)?;
    wait("a pod is answered by DNS name", || {
        let said = cluster.kubectl(&["logs", pod])?;
        ensure!(said.ends_with(answer), "{said}");
        Ok(Some(()))
    })
}
