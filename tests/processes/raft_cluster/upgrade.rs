//! Tests a rolling upgrade of a RaftCluster, and a broken one that is rolled back by default.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::condition;
use serde_json::Value;

use super::cluster::{Cluster, DEADLINE, KIND, Spec, variant};

const UPGRADE_TIMEOUT: Duration = Duration::from_secs(180);
const NEXT: &str = "quorate.local/raft-cluster:next";
const BROKEN: &str = "quorate.local/raft-cluster:broken";

fn versions(cluster: &Cluster) -> Result<Vec<String>> {
    let resource = cluster.up.get(KIND, &cluster.name)?;
    let members = resource["status"]["members"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    Ok(members
        .iter()
        .filter_map(|m| m["version"].as_str().map(str::to_owned))
        .collect())
}

fn pods_with_image(cluster: &Cluster, image: &str) -> Result<usize> {
    let list: Value = serde_json::from_str(&cluster.up.run(&["get", "pods", "-o", "json"])?)?;
    let pods = list["items"].as_array().context("no items")?;
    Ok(pods
        .iter()
        .filter(|p| p["spec"]["containers"][0]["image"] == image)
        .count())
}

#[test]
#[ignore = "a long fault run: make soak PART=processes/raft-cluster"]
fn an_upgrade_to_a_second_build_and_a_broken_build_rolled_back() -> Result<()> {
    let next = format!("{NEXT}={}", variant("next").display());
    let broken = format!("{BROKEN}={}", variant("broken").display());
    let mut cluster = Cluster::start(
        "upgrade",
        &Spec::default(),
        &["--image", &next, "--image", &broken],
    )?;
    let old = versions(&cluster)?;
    ensure!(
        old.len() == 3 && old.iter().all(|v| *v == old[0]),
        "{old:?}"
    );

    let upgraded = Spec {
        image: Some(NEXT.into()),
        version: Some("1.2.0".into()),
        ..Spec::default()
    };
    cluster.measure_fault("upgraded", |cluster| {
        cluster.apply(&upgraded)?;
        cluster
            .up
            .wait("all three run the new build", UPGRADE_TIMEOUT, || {
                let now = versions(cluster)?;
                Ok(now.len() == 3 && now.iter().all(|v| v.starts_with("1.2.0")))
            })?;
        cluster.wait_ready(DEADLINE)
    })?;

    let bad = Spec {
        image: Some(BROKEN.into()),
        version: Some("1.3.0".into()),
        ..Spec::default()
    };
    cluster.measure_fault("broken upgrade", |cluster| {
        cluster.apply(&bad)?;
        let mut spread = 0;
        cluster.up.wait("it is rolled back", UPGRADE_TIMEOUT, || {
            let pods = pods_with_image(cluster, BROKEN)?;
            spread = spread.max(pods);
            let resource = cluster.up.get(KIND, &cluster.name)?;
            let found = condition(&resource, "Degraded");
            let (status, reason, message) = found.context("Degraded is not observed")?;
            let holds =
                status == "True" && reason == "RolledBack" && message.contains("upgrade-rcl-2");
            ensure!(holds, "Degraded={status} {reason}: {message}");
            Ok(pods == 0)
        })?;
        ensure!(spread == 1, "{spread} pods had the broken build");
        cluster.wait_served()
    })?;

    cluster.measure_fault("reverted", |cluster| {
        cluster.apply(&upgraded)?;
        cluster.wait_ready(UPGRADE_TIMEOUT)
    })?;
    ensure!(versions(&cluster)?.iter().all(|v| v.starts_with("1.2.0")));
    cluster.finish()
}
