//! Tests killing and restarting `quorate up` under a RaftCluster, and running several clusters side by side.

use std::collections::BTreeSet;
use std::net::{IpAddr, TcpListener};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Up;
use rustix::process::Signal;

use super::cluster::{Cluster, DEADLINE, KIND, Spec, manifest};
use crate::test_lock::quorate;

/// One of the ports that every member binds.
const PEER_PORT: u16 = 7071;

#[test]
fn members_outlive_a_killed_up_and_are_adopted() -> Result<()> {
    let mut cluster = Cluster::start("adopted", &Spec::default(), &[])?;
    let before = cluster.members()?;
    cluster.measure_fault("quorate up killed and started again", |cluster| {
        cluster.up.stop(Signal::KILL, DEADLINE)?;
        let refused = cluster.up.get(KIND, &cluster.name).unwrap_err().to_string();
        ensure!(
            refused.contains("no `quorate up` runs"),
            "the error must say that no `quorate up` runs: {refused}"
        );
        cluster.wait_served()?;
        cluster.up.start_again()?;
        cluster.wait_ready(DEADLINE)
    })?;
    ensure!(
        cluster.members()? == before,
        "{before:?} {:?}",
        cluster.members()?
    );
    cluster.finish()
}

/// The standard error of a `quorate up` that must fail to start.
fn refused(quorate: &Path, cluster: &Cluster) -> Result<String> {
    let output = Command::new(quorate)
        .arg("up")
        .env("QUORATE_STATE_DIR", cluster.state())
        .env("PATH", "/none")
        .output()?;
    ensure!(output.status.code() == Some(1), "{:?}", output.status);
    let printed = String::from_utf8(output.stdout)?;
    ensure!(!printed.contains("is ready"), "greeted: {printed}");
    Ok(String::from_utf8(output.stderr)?)
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn a_restarted_up_does_not_trust_a_stored_ready_status() -> Result<()> {
    let spec = Spec {
        members: 1,
        ..Spec::default()
    };
    let mut cluster = Cluster::start("again", &spec, &[])?;
    let member = cluster.leader()?;
    cluster.outage("stopped, refused twice, started again", |cluster| {
        let ended = cluster.up.stop(Signal::TERM, DEADLINE)?;
        ensure!(ended.success(), "{ended}");

        let listener = TcpListener::bind((member.address, PEER_PORT))?;
        let printed = refused(&quorate(), cluster)?;
        let (port, address) = (PEER_PORT.to_string(), member.address.to_string());
        ensure!(
            printed.contains(&port) && printed.contains(&address),
            "{printed}"
        );
        drop(listener);

        // A copy of `quorate` in its own folder has no member binaries next to it.
        let alone = cluster.state().with_file_name("quorate");
        std::fs::copy(quorate(), &alone)?;
        let printed = refused(&alone, cluster)?;
        ensure!(printed.contains("no binary for image"), "{printed}");

        cluster.up.start_again()?;
        cluster.wait_ready(DEADLINE)?;
        ensure!(cluster.leader()?.pid != member.pid);
        cluster.refresh_endpoints()
    })?;
    cluster.finish()
}

/// Writes `mark` through the group's first member, and reads it from all members. Returns their addresses.
fn has_its_own_data(up: &Up, name: &str, mark: &str) -> Result<BTreeSet<IpAddr>> {
    let endpoints = up.endpoints(KIND, name)?;
    let curl = |arguments: &[&str]| -> Result<String> {
        let output = Command::new("curl")
            .args(["-sSf", "--max-time", "30", "--retry", "10"])
            .args(arguments)
            .output()?;
        let printed = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{arguments:?}: {printed}");
        Ok(String::from_utf8(output.stdout)?)
    };
    let url = |endpoint: &String| format!("{endpoint}/kv/whose");
    let first = endpoints.first().context("no endpoint")?;
    curl(&["-X", "PUT", "--data", mark, &url(first)])?;
    for endpoint in &endpoints {
        let read = curl(&[&url(endpoint)])?;
        ensure!(read == mark, "{endpoint} of {name}: {read}");
    }
    let address = |endpoint: &String| -> Result<IpAddr> {
        let (host, _) = endpoint
            .trim_start_matches("http://")
            .rsplit_once(':')
            .context("the URL has no port")?;
        Ok(host.parse()?)
    };
    endpoints.iter().map(address).collect()
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn groups_do_not_collide_in_one_up_nor_in_two() -> Result<()> {
    let mut cluster = Cluster::start("side", &Spec::default(), &[])?;
    cluster.measure_fault("two more groups came and went", |cluster| {
        let file = cluster.state().with_file_name("beside.yaml");
        let path = file.to_str().context("non-UTF-8 path")?;
        std::fs::write(&file, manifest("beside", &Spec::default()))?;
        cluster.up.run(&["apply", "-f", path])?;
        // The same name in another state folder.
        std::fs::write(&file, manifest("side", &Spec::default()))?;
        let elsewhere = cluster.state().with_file_name("elsewhere");
        let other = Up::start(&quorate(), &elsewhere, &["-f", path])?;
        cluster.up.wait_ready(KIND, "beside", DEADLINE)?;
        other.wait_ready(KIND, "side", DEADLINE)?;

        let groups = [
            has_its_own_data(&cluster.up, "side", "first")?,
            has_its_own_data(&cluster.up, "beside", "second")?,
            has_its_own_data(&other, "side", "third")?,
        ];
        let all: BTreeSet<_> = groups.iter().flatten().collect();
        ensure!(all.len() == 9, "addresses are shared: {groups:?}");

        cluster.up.run(&["delete", KIND, "beside"])?;
        cluster.up.wait("only one group is left", DEADLINE, || {
            Ok(cluster.members()?.len() == 3)
        })
    })?;
    cluster.finish()
}
