//! Tests `quorate chaos run` on a RaftCluster, with the experiments in `chaos-mesh/`.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};

use anyhow::{Result, ensure};
use quorate_testkit::{Member, condition, signal};
use rustix::process::Signal;

use super::cluster::{Cluster, DEADLINE, KIND, Spec};
use crate::test_lock::quorate;

/// Relative to the package folder, where cargo runs tests.
const CUT_OFF: &str = "../chaos-mesh/raft-cluster/member-cut-off.yaml";
const DISKS_SLOW: &str = "../chaos-mesh/raft-cluster/disks-slow.yaml";
const NO_QUORUM: &str = "../chaos-mesh/raft-cluster/no-quorum.yaml";

#[test]
#[ignore = "slow: make soak PART=processes/raft-cluster"]
fn an_experiment_is_checked_and_its_fault_is_always_removed() -> Result<()> {
    // The experiments select the resource `demo`.
    let mut cluster = Cluster::start("demo", &Spec::default(), &["--chaos"])?;
    let before = cluster.members()?;
    let files = [
        ("a member cut off by a file", CUT_OFF),
        ("all disks slow by a file", DISKS_SLOW),
    ];
    for (what, file) in files {
        cluster.measure_fault(what, |cluster| {
            let run = ["chaos", "run", file, "--seconds", "15"];
            println!("{}", cluster.up.run(&run)?);
            Ok(())
        })?;
    }
    cluster.measure_fault(
        "a member cut off by a file, whose run is killed",
        |cluster| {
            let mut run = begin(cluster, CUT_OFF)?;
            let wait = |what, expected| {
                let is_expected = || Ok(is_partitioned(&before)? == expected);
                cluster.up.wait(what, DEADLINE, is_expected)
            };
            wait("the member is cut off", true)?;
            run.kill()?;
            run.wait()?;
            wait("`up` removes the leftover fault", false)
        },
    )?;
    cluster.outage("no quorum by a file, interrupted", |cluster| {
        let mut run = begin(cluster, NO_QUORUM)?;
        cluster
            .up
            .wait("the status reports the fault", DEADLINE, || {
                let resource = cluster.up.get(KIND, &cluster.name)?;
                Ok(condition(&resource, "Degraded")
                    .is_some_and(|degraded| degraded.1 == "NoLeader"))
            })?;
        signal(run.id() as i32, Signal::INT)?;
        let ended = run.wait()?;
        ensure!(ended.code() == Some(1), "{ended}");
        cluster.wait_ready(DEADLINE)
    })?;
    let after = cluster.members()?;
    ensure!(after == before, "members restarted: {before:?} {after:?}");
    cluster.finish()
}

fn begin(cluster: &Cluster, file: &str) -> Result<Child> {
    let run = Command::new(quorate())
        .args(["chaos", "run", file])
        .env("QUORATE_STATE_DIR", cluster.state())
        .stdin(Stdio::null())
        .spawn()?;
    Ok(run)
}

/// Whether an iptables rule blocks any of these members.
fn is_partitioned(members: &BTreeMap<String, Member>) -> Result<bool> {
    let rules = Command::new("iptables")
        .args(["-w", "-S", "INPUT"])
        .output()?;
    let rules = String::from_utf8(rules.stdout)?;
    let mut members = members.values();
    Ok(members.any(|member| rules.contains(&format!("-s {}/32 ", member.address))))
}
