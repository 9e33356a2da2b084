//! CommitLog's external listener, used by kcat on the machine that hosts the nodes. That kcat cannot resolve the pods' names.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Credentials, condition};
use serde_json::{Value, json};

use crate::cluster::{RunningCluster, lock_machine, run, wait};
use crate::install::{install_crds, install_operator_chart};
use crate::resource::Resource;
use crate::stages::stage;

/// The default of `topics.partitions`, so that each broker leads one.
const PARTITIONS: usize = 4;

#[test]
#[ignore = "make soak PART=kubernetes/commit-log"]
fn outside_clients_follow_a_commit_log() -> Result<()> {
    let _lock = lock_machine();
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let demo = Resource {
        cluster: cluster.create_namespace("listener")?,
        kind: "commitlog",
        name: "demo",
    };
    let spec = json!({ "brokers": 3, "listeners": { "external": { "type": "NodePort" } } });
    let demo = demo.create_from_example("examples/commit-log.yaml", spec)?;
    check_node_ports(&demo, "first")?;
    let anonymous = Credentials {
        password: None,
        ..demo.credentials()?
    };
    ensure!(
        kcat_as(&demo, &anonymous, "-L -m 2").is_err(),
        "a client without a password was served"
    );
    stage("a broker moves to another node", || move_broker(&demo))?;
    stage("load balancers", || scale_out_behind_load_balancers(&demo))?;
    demo.patch(&json!({ "listeners": null }))?;
    wait("only the peer and client Services are left", || {
        let services = demo.cluster.kubectl(&["get", "services", "-o", "name"])?;
        Ok((services.lines().count() == 2).then_some(()))
    })
}

fn move_broker(demo: &Resource) -> Result<()> {
    let pod = demo.cluster.get(&["pod", "demo-clg-0"])?;
    let node = pod["spec"]["nodeName"].as_str().context("no node")?;
    demo.cluster.kubectl(&["cordon", node])?;
    demo.replace("demo-clg-0")?;
    demo.cluster.wait_pod("demo-clg-0", "True")?;
    check_node_ports(demo, "moved")?;
    demo.cluster.kubectl(&["uncordon", node])?;
    // The operator now moves a broker, which would change an address during a later check.
    wait("the brokers are spread again", || {
        let members = demo.members()?;
        Ok(members.values().any(|it| it.node == node).then_some(()))
    })?;
    demo.served_by(3).map(drop)
}

/// The test assigns the addresses in place of a cloud's controller. kube-proxy on the nodes forwards them.
fn scale_out_behind_load_balancers(demo: &Resource) -> Result<()> {
    let assign = |broker: usize| {
        let ip = format!("198.18.255.{}", 11 + broker);
        let status = json!({ "status": { "loadBalancer": { "ingress": [{ "ip": ip }] } } });
        let service = format!("service/demo-clg-{broker}");
        demo.cluster.kubectl(&[
            "patch",
            &service,
            "--subresource=status",
            "-p",
            &status.to_string(),
        ])?;
        Ok(format!("{ip}:9094"))
    };
    demo.patch(&json!({ "brokers": 4, "listeners": { "external": { "type": "LoadBalancer" } } }))?;
    wait("the scale-out waits for a load balancer", || {
        let resource = demo.resource()?;
        let progressing = condition(&resource, "Progressing").context("no condition")?;
        ensure!(
            progressing.2.contains("Service demo-clg-3"),
            "{progressing:?}"
        );
        Ok(Some(()))
    })?;
    let addresses = (0..3).map(assign).collect::<Result<_>>()?;
    check_clients(demo, &addresses, "balanced")?;
    ensure!(
        demo.members()?.len() == 3,
        "a broker started without an address"
    );
    // There is no fourth node whose address could stand in for a load balancer.
    demo.patch(&json!({ "listeners": { "external": { "type": "NodePort" } } }))?;
    demo.served_by(4)?;
    check_node_ports(demo, "scaled")
}

/// Checks that clients reach each broker at its node's address and its Service's node port.
pub fn check_node_ports(demo: &Resource, topic: &str) -> Result<()> {
    let addresses = demo.members()?.into_keys().map(|name| {
        let (pod, service) = (
            demo.cluster.get(&["pod", &name])?,
            demo.cluster.get(&["service", &name])?,
        );
        let node = pod["status"]["hostIP"].as_str().context("no node")?;
        Ok(format!(
            "{node}:{}",
            service["spec"]["ports"][0]["nodePort"]
        ))
    });
    check_clients(demo, &addresses.collect::<Result<_>>()?, topic)
}

/// Waits until exactly these addresses are advertised. Then writes to each partition of a new topic, and reads it in a group.
fn check_clients(demo: &Resource, addresses: &BTreeSet<String>, topic: &str) -> Result<()> {
    wait("the external addresses are advertised", || {
        let metadata: Value = serde_json::from_str(&kcat(demo, "-L -J")?)?;
        let brokers = metadata["brokers"].as_array().into_iter().flatten();
        let found: BTreeSet<_> = brokers
            .filter_map(|one| Some(one["name"].as_str()?.to_owned()))
            .collect();
        ensure!(found == *addresses, "{found:?} instead of {addresses:?}");
        Ok(Some(()))
    })?;
    let record = tempfile::NamedTempFile::new()?;
    std::fs::write(&record, "hello")?;
    for partition in 0..PARTITIONS {
        kcat(
            demo,
            &format!(
                "-P -X enable.idempotence=true -t {topic} -p {partition} {}",
                record.path().display()
            ),
        )?;
    }
    let read = kcat(
        demo,
        &format!("-G {topic} -X auto.offset.reset=earliest -e -q {topic}"),
    )?;
    ensure!(read == "hello\n".repeat(PARTITIONS), "{read}");
    Ok(())
}

fn kcat(demo: &Resource, arguments: &str) -> Result<String> {
    kcat_as(demo, &demo.credentials()?, arguments)
}

fn kcat_as(demo: &Resource, credentials: &Credentials, arguments: &str) -> Result<String> {
    let resource = demo.resource()?;
    let servers = resource["status"]["externalListener"]["bootstrapServers"]
        .as_str()
        .filter(|servers| !servers.is_empty());
    let mut command = Command::new("timeout");
    command.args([
        "120",
        "kcat",
        "-b",
        servers.context("no bootstrap servers")?,
    ]);
    command.args(credentials.kcat_arguments());
    command.args(arguments.split_whitespace());
    run(command)
}
