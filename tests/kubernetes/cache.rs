//! Cache scenarios on Kubernetes: a cluster with a member on every node under continuous load, and a standalone Cache.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::cache::Clients;
use serde_json::json;

use crate::cluster::{Cluster, NAMESERVER, load_image, run, wait};
use crate::credentials::CA_FILE;
use crate::kind_fixture::{IdleFixture, KindHooks};
use crate::resource::Resource;

/// The namespace of these resources.
pub const NAMESPACE: &str = "cache";
const KIND: &str = "cache";
const EXAMPLE: &str = "examples/cache.yaml";
const CLIENT_IMAGE: &str = "quorate.local/redis-cli:1";

/// Creates the namespace and loads the client image, which the Cache and the RateLimiter share.
pub fn prepare(cluster: &Cluster) -> Result<()> {
    cluster.create_namespace(NAMESPACE)?;
    load_image(&[
        "--tag",
        CLIENT_IMAGE,
        "--alone",
        "--bin",
        "quorate-cache=/usr/bin/redis-cli",
    ])
}

/// Creates the Cache in a namespace with the restricted pod security profile.
pub fn create(cluster: &Cluster) -> Result<IdleFixture> {
    let demo = Resource {
        cluster: cluster.within(NAMESPACE),
        kind: KIND,
        name: "demo",
    };
    let spec =
        json!({ "mode": "Cluster", "memory": "64Mi", "persistence": null, "eviction": null });
    let demo = demo.create_from_example(EXAMPLE, spec)?;
    let host = format!("demo-che-client.{NAMESPACE}.svc.cluster.local");
    let set = ["-c", "-h", &host, "set", "greeting", "hello"];
    expect_redis_reply(&demo, "reader", &set, "OK\n")?;
    let hooks = KindHooks {
        program: Some("quorate-cache"),
        sizes: [(2, 6), (1, 3)],
        run_own_faults: |demo| check_standalone(&demo.resource.cluster),
        delete: Resource::delete_and_release_claims,
    };
    let clients = Clients {
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(150),
        nameserver: Some(NAMESERVER.into()),
    };
    Ok(IdleFixture::new(demo, hooks, clients))
}

/// Runs a Cache with the default persistence, with redis-cli from outside the cluster.
fn check_standalone(cluster: &Cluster) -> Result<()> {
    let alone = Resource {
        cluster: cluster.clone(),
        kind: KIND,
        name: "alone",
    };
    let alone = alone.create_from_example(EXAMPLE, json!({ "persistence": null }))?;
    let before = alone.served_by(1)?.remove(0);
    ensure!(redis(&alone, &before, &["set", "greeting", "hello"])? == "OK\n");
    alone.replace("alone-che-0")?;
    // The status shows the deleted pod until the operator has seen the new one.
    wait("the new member has the key", || {
        let after = alone.served_by(1)?.remove(0);
        Ok((redis(&alone, &after, &["get", "greeting"])? == "hello\n").then_some(()))
    })?;
    check_export_and_import(&alone)?;
    ensure!(alone.scale(2).is_err(), "two members shared one address");
    alone.patch(&json!({ "sharding": "Client" }))?;
    alone.scale(2)?;
    alone.served_by(2)?;
    alone.delete_and_release_claims()?;
    alone.wait_gone()
}

/// Exports the key `greeting` with redis-cli, and imports it through a port-forward.
fn check_export_and_import(alone: &Resource) -> Result<()> {
    let endpoint = alone.served_by(1)?.remove(0);
    let file = tempfile::NamedTempFile::new()?;
    let path = file.path().display().to_string();
    redis(alone, &endpoint, &["--rdb", &path])?;
    ensure!(redis(alone, &endpoint, &["del", "greeting"])? == "1\n");
    run(alone
        .cluster
        .quorate(&["cache", "import", alone.name, "-f", &path]))?;
    ensure!(redis(alone, &endpoint, &["get", "greeting"])? == "hello\n");
    Ok(())
}

fn redis(cache: &Resource, endpoint: &str, command: &[&str]) -> Result<String> {
    let credentials = cache.credentials()?;
    // A connection to an address without a pod would hang for minutes.
    let mut client = Command::new("timeout");
    client
        .args(["5", "redis-cli", "-u", endpoint, "--cacert"])
        .arg(credentials.ca_file.context("the binding has no CA")?)
        .env(
            "REDISCLI_AUTH",
            credentials
                .password
                .context("the binding has no password")?,
        )
        .args(command);
    run(client)
}

/// Runs redis-cli in a pod, and waits until its output ends with `expected`.
pub fn expect_redis_reply(
    resource: &Resource,
    pod: &str,
    arguments: &[&str],
    expected: &str,
) -> Result<()> {
    redis_reply(resource, pod, arguments, |it| it.ends_with(expected)).map(drop)
}

/// Runs redis-cli in a pod, and returns its output. The image has redis-cli as the member binary.
pub fn redis_reply(
    resource: &Resource,
    pod: &str,
    arguments: &[&str],
    is_complete: impl Fn(&str) -> bool,
) -> Result<String> {
    let cluster = &resource.cluster;
    let command = [&["quorate-cache", "--tls", "--cacert", CA_FILE], arguments].concat();
    let variables = [("REDISCLI_AUTH", "password")];
    let reader = resource.client_pod(pod, CLIENT_IMAGE, &command, &variables)?;
    cluster.apply(&reader)?;
    wait("a pod is answered by DNS name", || {
        let printed = cluster.kubectl(&["logs", pod])?;
        ensure!(is_complete(&printed), "{printed}");
        Ok(Some(printed))
    })
}
