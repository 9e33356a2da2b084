//! Tests scaling of a RaftCluster, volume expansion and the replacement of members with failed disks.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::signal;
use rustix::process::Signal;

use super::cluster::{Cluster, KIND, Spec};

const SCALE_TIMEOUT: Duration = Duration::from_secs(120);

/// The member IDs, by name.
fn member_ids(cluster: &Cluster) -> Result<BTreeMap<String, String>> {
    let resource = cluster.up.get(KIND, &cluster.name)?;
    let members = resource["status"]["members"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let member_id = |m: &serde_json::Value| {
        Some((
            m["name"].as_str()?.to_owned(),
            m["incarnation"].as_str()?.to_owned(),
        ))
    };
    members
        .iter()
        .map(|m| member_id(m).context("a member lacks a name or a member ID"))
        .collect()
}

/// Expands the volumes. The StatefulSet is recreated without restarting the members.
fn grow(cluster: &mut Cluster, size: &'static str) -> Result<()> {
    let set = |cluster: &Cluster| {
        cluster
            .up
            .get("statefulsets", &format!("{}-rcl", cluster.name))
    };
    let (before, members) = (set(cluster)?, cluster.members()?);
    cluster.measure_fault("volumes grown", |cluster| {
        let size = Some(size);
        cluster.apply(&Spec {
            size,
            ..Spec::default()
        })?;
        cluster.up.wait("another StatefulSet", SCALE_TIMEOUT, || {
            Ok(set(cluster)?["metadata"]["uid"] != before["metadata"]["uid"])
        })?;
        cluster.wait_ready(SCALE_TIMEOUT)
    })?;
    let claim_spec = set(cluster)?["spec"]["volumeClaimTemplates"][0]["spec"].take();
    ensure!(
        claim_spec["resources"]["requests"]["storage"] == size,
        "{claim_spec}"
    );
    ensure!(cluster.members()? == members, "{members:?}");
    Ok(())
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn volumes_grow_and_the_group_scales_up_down_and_up() -> Result<()> {
    let mut cluster = Cluster::start("scaling", &Spec::default(), &[])?;
    grow(&mut cluster, "11Gi")?;
    let mut seen: BTreeSet<String> = member_ids(&cluster)?.into_values().collect();
    ensure!(seen.len() == 3);
    for members in [5u32, 3, 5] {
        cluster.measure_fault(&format!("scaled to {members}"), |cluster| {
            let target = format!("raftcluster/{}", cluster.name);
            cluster
                .up
                .run(&["scale", &target, "--replicas", &members.to_string()])?;
            cluster
                .up
                .wait(&format!("{members} members"), SCALE_TIMEOUT, || {
                    Ok(cluster.members()?.len() == members as usize)
                })?;
            cluster.wait_ready(SCALE_TIMEOUT)?;
            cluster.refresh_endpoints()
        })?;
        let now = member_ids(&cluster)?;
        ensure!(now.len() == members as usize, "{now:?}");
        if members == 5 {
            let new: BTreeSet<String> = now
                .values()
                .filter(|id| !seen.contains(*id))
                .cloned()
                .collect();
            ensure!(new.len() == 2, "a member ID was used twice: {now:?}");
            seen.extend(new);
        }
    }
    cluster.finish()
}

/// The folder of a member's volume.
fn volume(cluster: &Cluster, member: &str) -> Result<PathBuf> {
    std::fs::read_dir(cluster.state().join("volumes/default"))?
        .filter_map(Result::ok)
        .map(|entry| entry.path())
        .find(|path| path.to_string_lossy().ends_with(member))
        .context("the member has no volume")
}

/// Flips one bit near the start of the first log segment.
fn flip_a_bit(volume: &Path) -> Result<()> {
    let log = std::fs::read_dir(volume.join("log"))?.filter_map(Result::ok);
    let segments = log.map(|entry| entry.path());
    let segments = segments.filter(|path| path.extension().is_some_and(|end| end == "log"));
    let file = std::fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open(segments.min().context("no segment")?)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, 200)?;
    file.write_all_at(&[byte[0] ^ 8], 200)?;
    Ok(())
}

/// Kills a follower, damages its disk, and waits until its pod is a voter with a new member ID. Returns the old member ID and
/// the pod's name.
fn fail_a_disk(
    cluster: &mut Cluster,
    fault: &str,
    fail: impl FnOnce(&Path, i32) -> Result<()>,
) -> Result<(String, String)> {
    let before = member_ids(cluster)?;
    let victim = cluster.follower()?;
    let folder = volume(cluster, &victim.name)?;
    cluster.measure_fault(fault, |cluster| {
        fail(&folder, victim.pid)?;
        cluster
            .up
            .wait("a new member ID is a voter", SCALE_TIMEOUT, || {
                let now = member_ids(cluster)?;
                let known = now
                    .get(&victim.name)
                    .is_some_and(|id| *id != before[&victim.name]);
                Ok(known && now.len() == 3)
            })?;
        cluster.wait_ready(SCALE_TIMEOUT)
    })?;
    let after = member_ids(cluster)?;
    let same = after
        .iter()
        .filter(|(name, id)| before.get(*name) == Some(*id));
    ensure!(same.count() == 2, "{before:?} {after:?}");
    Ok((before[&victim.name].clone(), victim.name))
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn a_member_with_a_failed_disk_rejoins_with_a_new_identity() -> Result<()> {
    let mut cluster = Cluster::start("lost", &Spec::default(), &[])?;
    fail_a_disk(
        &mut cluster,
        "member killed, its folder emptied",
        |folder, pid| {
            signal(pid, Signal::KILL)?;
            Ok(std::fs::remove_dir_all(folder)?)
        },
    )?;
    let flip = |folder: &Path, pid: i32| {
        // Pause it first, because the supervisor restarts a killed process at once.
        signal(pid, Signal::STOP)?;
        flip_a_bit(folder)?;
        signal(pid, Signal::KILL)
    };
    let (old, name) = fail_a_disk(&mut cluster, "member killed, a bit flipped", flip)?;
    let kept = volume(&cluster, &name)?.join(format!("removed-{old}"));
    ensure!(kept.join("log").is_dir(), "{}", kept.display());
    cluster.finish()
}
