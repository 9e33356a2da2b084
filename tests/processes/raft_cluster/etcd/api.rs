//! The semantics of etcd's API, its authentication, and etcdctl's commands.

use anyhow::{Context, Result};
use serde_json::json;

use super::{ETCD, SOURCES, install, run_script, scenario};
use crate::local_host::LocalHost;

fn semantics() -> String {
    format!("python3 -B -m unittest discover -s \"{SOURCES}/semantics\"")
}

#[test]
fn the_semantics_and_the_quick_start_hold() -> Result<()> {
    quorate_requirements::require!(ETCDCTL_3_4);
    let etcdctl = install("etcdctl-3.4")?;
    let host = LocalHost::start("RaftCluster")?;
    host.create(json!({ "members": 1, "etcd": { "progressNotifyIntervalMs": 200 } }))?;
    let resource = host.resource()?;
    let url = resource["status"]["endpoints"]["etcd"][0]
        .as_str()
        .context("no etcd endpoint")?;
    let address = url.trim_start_matches("http://");
    host.sh(&format!("ENDPOINT={address} {}", semantics()))?;
    let name = resource["metadata"]["name"].as_str().context("no name")?;
    host.sh(&format!(
        "PATH='{}':$PATH bash '{SOURCES}/quick_start.sh' {name}",
        etcdctl.display()
    ))
    .map(drop)
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn old_clients_work_and_idle_watches_survive() -> Result<()> {
    scenario("etcdctl-and-coredns-3.4", "old_clients.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn the_semantics_hold_on_etcd() -> Result<()> {
    let variables = [("SERVER", "etcd"), ("PROGRESS_INTERVAL_MS", "200")];
    run_script(ETCD, &format!("server.sh {}", semantics()), &variables).map(drop)
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn authentication_covers_both_apis() -> Result<()> {
    scenario(ETCD, "access.sh")
}

#[test]
#[ignore = "builds tools, and needs root: make soak PART=clients/etcd"]
fn etcdctl_works_and_its_snapshot_restores() -> Result<()> {
    scenario(ETCD, "etcdctl.sh")
}
