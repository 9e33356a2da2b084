//! The nightly example on Kubernetes.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use quorate_testkit::job_queue::{Nightly, WebhookReceiver};
use serde_json::json;

use super::tenant::client;
use crate::cluster::{Cluster, NAMESERVER, run, wait};
use crate::install::path;
use crate::resource::Resource;

/// A URL that outlasts the schedulers' pods.
fn node_port_url(cluster: &Cluster) -> Result<String> {
    let node = cluster.get(&["node", "node1"])?;
    let address = node["status"]["addresses"][0]["address"]
        .as_str()
        .context("no address")?;
    let service = cluster.get(&["service", "demo-job-client"])?;
    Ok(format!(
        "http://{address}:{}",
        service["spec"]["ports"][0]["nodePort"]
    ))
}

pub fn check(cluster: &Cluster) -> Result<()> {
    let demo = Resource {
        cluster: cluster.create_namespace("nightly")?,
        kind: "jobqueue",
        name: "demo",
    };
    let example = path("examples/job-queue/nightly");
    let example = Path::new(&example);
    // The DNS server's address is this machine's on the cluster's bridge.
    let receiver = WebhookReceiver::bind(NAMESERVER.into())?;
    demo.cluster
        .apply_text(&std::fs::read_to_string(example.join("volume.yaml"))?)?;
    // The certificate lacks the node's address.
    demo.cluster.apply_text(
        &(Nightly::manifest(example, &receiver)?
            + "  service: { type: NodePort }\n  tls: { clients: Plaintext }\n"),
    )?;
    demo.wait_ready()?;
    let (url, token) = (
        node_port_url(&demo.cluster)?,
        client(&demo, "default")?.token,
    );
    let jobs = |arguments: &[&str]| {
        let xtask = Path::new(env!("CARGO_BIN_EXE_quorate-xtask"));
        let mut command = Command::new(xtask.with_file_name("quorate"));
        command
            .arg("jobs")
            .args(arguments)
            .env("QUORATE_JOBS_URL", &url)
            .env("QUORATE_TOKEN", &token);
        run(command)
    };
    wait("the node port serves", || jobs(&["top"]).map(Some))?;
    let old = demo.members()?;
    let nightly = Nightly {
        example,
        receiver: &receiver,
        jobs: &jobs,
        start_upgrade: &|| {
            demo.patch(&json!({ "logging": { "format": "Json" } }))?;
            wait("a worker drains", || {
                Ok(jobs(&["top"])?.find("Drain").map(drop))
            })
        },
        finish_upgrade: &|| {
            wait("every pod is replaced", || {
                let new = demo.members()?;
                let is_replaced = |name| new.get(name).is_some_and(|it| it.uid != old[name].uid);
                Ok(old.keys().all(is_replaced).then_some(()))
            })?;
            demo.wait_ready()
        },
    };
    nightly.check(2000)
}
