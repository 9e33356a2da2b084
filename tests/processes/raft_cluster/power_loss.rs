//! Tests a RaftCluster under power loss: all members die at once, and every byte that was not fsynced is lost.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Crash, condition};

use super::cluster::{Cluster, DEADLINE, KIND, Spec, variant};

const POWER_LOST: &str = "all members killed, un-synced bytes lost";
const DAMAGED: &str = "MemberDamaged";
const CAPACITY_BYTES: u64 = 4 << 30;

/// Fails early if a member is damaged, because it would not recover here.
fn wait_ready_or_damaged(cluster: &Cluster) -> Result<()> {
    let mut damaged = false;
    cluster.up.wait("Ready, or damaged", DEADLINE, || {
        let resource = cluster.up.get(KIND, &cluster.name)?;
        let degraded = condition(&resource, "Degraded");
        damaged = degraded.is_some_and(|found| (found.0, found.1) == ("True", DAMAGED));
        let ready = condition(&resource, "Ready");
        let is_confirmed = condition(&resource, "Unconfirmed").is_none();
        Ok(damaged || is_confirmed && ready.is_some_and(|found| found.0 == "True"))
    })?;
    ensure!(!damaged, "{DAMAGED}");
    Ok(())
}

fn lose_power(name: &str, binary: Option<&Path>) -> Result<()> {
    let spec = Spec {
        image: binary.map(|_| "quorate.local/unsynced:dev".to_owned()),
        ..Spec::default()
    };
    let image = binary.map(|path| format!("quorate.local/unsynced:dev={}", path.display()));
    let arguments: Vec<&str> = image.iter().flat_map(|i| ["--image", i.as_str()]).collect();
    let (mut cluster, disk) = Cluster::start_on_disk(name, &spec, &arguments, CAPACITY_BYTES)?;
    let result = (|| {
        for (n, crash) in [Crash::Lose, Crash::Tear(7)].into_iter().enumerate() {
            cluster.outage(&format!("{POWER_LOST} ({crash:?})"), |cluster| {
                let lost = cluster.up.lose_power(&disk, crash, DEADLINE)?;
                println!(
                    "{name}: power loss {}: {lost} bytes had not been synced",
                    n + 1
                );
                wait_ready_or_damaged(cluster)
            })?;
        }
        Ok(())
    })();
    cluster.finish_after(result)
}

#[test]
fn acknowledged_writes_survive_the_loss_of_every_unsynced_byte() -> Result<()> {
    quorate_requirements::require!(FUSE);
    lose_power("power", None)
}

/// Shows that the test above detects a build that does not sync.
#[test]
fn a_build_that_does_not_sync_fails_the_same_test() -> Result<()> {
    quorate_requirements::require!(FUSE);
    let result = lose_power("unsynced", Some(&variant("unsynced")));
    let error = result
        .err()
        .context("a build that does not sync lost nothing")?;
    let why = format!("{error:#}");
    // It must fail through lost writes or damaged files. A timeout proves nothing.
    ensure!(
        why.contains("linearizable: invalid") || why.contains(DAMAGED),
        "failed for another reason: {why}"
    );
    println!("unsynced: failed as it must: {why:.300}");
    Ok(())
}
