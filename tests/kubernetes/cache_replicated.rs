//! A standalone Cache becomes a primary with replicas, and its Service follows the primary.

use anyhow::{Context, Result};
use serde_json::json;

use crate::cache::{NAMESPACE, expect_redis_reply, prepare};
use crate::cluster::{lock_machine, wait};
use crate::install::start_cluster;
use crate::resource::Resource;
use crate::stages::stage;

#[test]
#[ignore = "make soak PART=kubernetes/cache"]
fn one_address_serves_a_cache_through_conversion_and_failovers() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    prepare(&cluster)?;
    let demo = Resource {
        cluster: cluster.within(NAMESPACE),
        kind: "cache",
        name: "demo",
    };
    let demo = demo.create_from_example(
        "examples/cache.yaml",
        json!({ "memory": "64Mi", "persistence": { "enabled": false } }),
    )?;
    expect_increment(&demo, 1)?;
    stage("it gets persistence and replicas", || {
        demo.patch(&json!({
            "mode": "Replicated", "replicas": 2, "replication": { "acknowledge": "Replica" },
            "persistence": { "enabled": true, "appendFsync": "Always" },
        }))?;
        demo.served_by(3)?;
        wait("the staging pod and its claim are gone", || {
            let names = demo.cluster.kubectl(&["get", "pods,pvc", "-o", "name"])?;
            Ok((!names.contains("staging")).then_some(()))
        })?;
        expect_increment(&demo, 2)
    })?;
    stage("the primary is deleted", || {
        let old = primary_other_than(&demo, "")?;
        demo.replace(&old)?;
        let new = primary_other_than(&demo, &old)?;
        expect_increment(&demo, 3)?;
        let address = format!("{new}.demo-che-peers.{NAMESPACE}.svc.cluster.local\n26379\n");
        let discover = "-p 26379 sentinel get-master-addr-by-name mymaster";
        expect_reply(&demo, "sentinel", discover, &address)
    })?;
    stage("all pods are deleted", || {
        demo.wait_ready()?;
        let selector = demo.selector();
        demo.cluster
            .kubectl(&["delete", "pods", "-l", &selector, "--grace-period=1"])?;
        for ordinal in 0..3 {
            demo.cluster
                .wait_pod(&format!("demo-che-{ordinal}"), "True")?;
        }
        demo.served_by(3)?;
        expect_increment(&demo, 4)
    })
}

fn primary_other_than(demo: &Resource, old: &str) -> Result<String> {
    wait("the status names a new primary", || {
        let resource = demo.resource()?;
        let primary = resource["status"]["primary"]
            .as_str()
            .context("no primary")?;
        Ok((primary != old).then(|| primary.to_owned()))
    })
}

/// Increments a counter in database 2, which must then have this value.
fn expect_increment(demo: &Resource, value: u32) -> Result<()> {
    expect_reply(
        demo,
        &format!("writer-{value}"),
        "-n 2 incr count",
        &format!("{value}\n"),
    )
}

/// Runs redis-cli in a pod, against the client Service.
fn expect_reply(demo: &Resource, pod: &str, command: &str, expected: &str) -> Result<()> {
    let arguments = format!("-h demo-che-client.{NAMESPACE}.svc.cluster.local {command}");
    let arguments = Vec::from_iter(arguments.split(' '));
    expect_redis_reply(demo, pod, &arguments, expected)
}
