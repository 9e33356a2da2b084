//! Tests a RaftCluster whose members are paused or partitioned: the operator restarts none.

use anyhow::{Result, ensure};
use quorate_testkit::{NetworkPartition, signal};
use rustix::process::Signal;

use super::cluster::{Cluster, DEADLINE, KIND, Spec};

#[test]
#[ignore = "a long fault run: make soak PART=processes"]
fn a_follower_and_then_the_leader_is_paused_and_resumed() -> Result<()> {
    let mut cluster = Cluster::start("stops", &Spec::default(), &[])?;
    for who in ["follower", "leader"] {
        let member = match who {
            "leader" => cluster.leader()?,
            _ => cluster.follower()?,
        };
        cluster.measure_fault(&format!("{who} stopped"), |cluster| {
            signal(member.pid, Signal::STOP)?;
            cluster.wait_served()?;
            signal(member.pid, Signal::CONT)?;
            cluster.wait_ready(DEADLINE)
        })?;
        let pid = cluster.members()?[&member.name].pid;
        ensure!(
            pid == member.pid,
            "{} resumed as {pid}, not {}",
            member.name,
            member.pid
        );
    }
    cluster.finish()
}

#[test]
fn the_leader_is_partitioned_and_healed() -> Result<()> {
    quorate_requirements::require!(IPTABLES);
    let mut cluster = Cluster::start("cuts", &Spec::default(), &[])?;
    let leader = cluster.leader()?;
    let others = cluster.addresses_but(&leader)?;
    cluster.measure_fault("leader cut off", |cluster| {
        let cut = NetworkPartition::between(leader.address, &others)?;
        cluster.up.wait("a new leader is elected", DEADLINE, || {
            let resource = cluster.up.get(KIND, &cluster.name)?;
            let now = resource["status"]["leader"]
                .as_str()
                .unwrap_or_default()
                .to_owned();
            Ok(!now.is_empty() && now != leader.name)
        })?;
        cluster.wait_served()?;
        cut.heal()?;
        cluster.wait_ready(DEADLINE)
    })?;
    ensure!(
        cluster.members()?[&leader.name].pid == leader.pid,
        "a cut-off member is not restarted"
    );
    cluster.finish()
}
