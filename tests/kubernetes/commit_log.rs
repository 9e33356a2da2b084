//! CommitLog scenario on Kubernetes: three brokers under continuous kcat load from outside, and kcat in pods. Clients reach
//! the brokers by DNS name.

use std::time::Duration;

use anyhow::{Context, Result};
use quorate_testkit::commit_log::Numbers;
use serde_json::{Value, json};

use crate::cluster::{Cluster, NAMESERVER, load_image, wait};
use crate::commit_log_listener::check_node_ports;
use crate::credentials::CA_FILE;
use crate::install::delete_with_data;
use crate::kind_fixture::{IdleFixture, KindFixture, KindHooks};
use crate::node_faults::FaultTarget;
use crate::resource::Resource;

/// The namespace of these resources.
pub const NAMESPACE: &str = "commit-log";
const KIND: &str = "commitlog";
const BROKER: &str = "demo-clg-0";
const IMAGE: &str = "quorate.local/kcat:1";

/// Creates the CommitLog in a namespace with the restricted pod security profile.
pub fn create(cluster: &Cluster) -> Result<IdleFixture> {
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: KIND,
        name: "demo",
    };
    let spec = json!({
        "brokers": 3, "storage": { "retention": { "whenDeleted": "Delete" } },
        "listeners": { "external": { "type": "NodePort" } },
    });
    let demo = demo.create_from_example("examples/commit-log.yaml", spec)?;
    produce_from_pod(&demo)?;
    let hooks = KindHooks {
        program: Some("quorate-commit-log"),
        sizes: [(4, 4), (3, 3)],
        run_own_faults: delete_broker,
        delete: |demo| delete_with_data(&demo.cluster, demo.kind, demo.name),
    };
    let numbers = Numbers {
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(250),
        nameserver: Some(NAMESERVER.into()),
        poll_interval: Duration::from_secs(1),
    };
    Ok(IdleFixture::new(demo, hooks, numbers))
}

pub fn produce_from_pod(demo: &Resource) -> Result<()> {
    let cluster = &demo.cluster;
    // The image has kcat as the member binary.
    load_image(&[
        "--tag",
        IMAGE,
        "--alone",
        "--bin",
        "quorate-commit-log=/usr/bin/kcat",
    ])?;
    let greeting = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "greeting" }, "data": { "line": "hello\n" },
    });
    cluster.apply(&greeting)?;
    cluster.apply(&kcat(demo, "writer", "-P -l /greeting/line")?)?;
    wait("a pod writes", || {
        let phase = &cluster.get(&["pod", "writer"])?["status"]["phase"];
        Ok((phase == "Succeeded").then_some(()))
    })
}

/// Deletes a broker, and checks that a pod reads what another pod wrote before all faults. Outside clients must follow too.
fn delete_broker(demo: &KindFixture) -> Result<()> {
    demo.measure_fault("a broker's pod deleted", &mut || {
        demo.resource.replace(BROKER)?;
        // The status can still be that of the deleted pod.
        demo.resource.cluster.wait_pod(BROKER, "True")?;
        demo.resource.wait_ready()
    })?;
    check_node_ports(&demo.resource, "outside")?;
    consume_from_pod(&demo.resource)
}

pub fn consume_from_pod(demo: &Resource) -> Result<()> {
    let cluster = &demo.cluster;
    cluster.apply(&kcat(demo, "reader", "-C -e -q")?)?;
    wait("another pod reads", || {
        Ok((cluster.kubectl(&["logs", "reader"])? == "hello\n").then_some(()))
    })
}

/// A pod that runs kcat once on a topic, as the binding's user.
fn kcat(demo: &Resource, name: &str, arguments: &str) -> Result<Value> {
    let command = format!(
        "quorate-commit-log -b $(SERVERS) -X security.protocol=$(PROTOCOL) -X ssl.ca.location={CA_FILE} \
         -X sasl.mechanism=$(MECHANISM) -X sasl.username=$(USER) -X sasl.password=$(PASSWORD) \
         -t greetings {arguments}"
    );
    let variables = [
        ("SERVERS", "bootstrap-servers"),
        ("PROTOCOL", "security-protocol"),
        ("MECHANISM", "sasl-mechanism"),
        ("USER", "username"),
        ("PASSWORD", "password"),
    ];
    let mut pod = demo.client_pod(name, IMAGE, &Vec::from_iter(command.split(' ')), &variables)?;
    let spec = &mut pod["spec"];
    spec["restartPolicy"] = json!("OnFailure");
    let volumes = spec["volumes"].as_array_mut().context("no volumes")?;
    volumes.push(json!({ "name": "greeting", "configMap": { "name": "greeting" } }));
    let mounts = spec["containers"][0]["volumeMounts"].as_array_mut();
    let mounts = mounts.context("no mounts")?;
    mounts.push(json!({ "name": "greeting", "mountPath": "/greeting" }));
    Ok(pod)
}
