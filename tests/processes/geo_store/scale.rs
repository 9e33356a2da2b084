//! Tests that a GeoStore keeps its data under load while members and regions are added and removed.

use anyhow::{Context, Result, ensure};
use quorate_testkit::Expect;
use serde_json::json;

use super::store::{DEADLINE, Store, manifest, url};
use crate::test_lock::lock_machine;

const PARTITIONS: u64 = 64;
const KEYS: usize = 300;

/// Takes the only region through these sizes. No other region can supply what a handoff loses.
fn scale(replication_factor: u64, sizes: &[usize]) -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let spec = |size: usize| json!({ "replicas": size, "regions": [{ "name": "eu", "replicationFactor": replication_factor }] });
    let store = Store::start(folder.path(), &spec(sizes[0]))?;
    let expected = store.fill(&url(&store.member("eu")?), "x-", KEYS, 4096)?;
    let load = store.load()?;
    for &size in &sizes[1..] {
        load.measure_fault(&format!("scaled to {size}"), Expect::Service, || {
            store.change(&spec(size), size)?;
            load.set_endpoints(store.endpoints()?);
            Ok(())
        })?;
        let status = store.resource()?["status"].take();
        let members = status["members"].as_array().context("no members")?;
        let owned: Vec<_> = members
            .iter()
            .filter_map(|it| it["ownedPartitions"].as_u64())
            .collect();
        let copies = replication_factor.min(size as u64);
        ensure!(
            owned.iter().sum::<u64>() == copies * PARTITIONS && !owned.contains(&0),
            "{status}"
        );
        store.wait_values(&store.endpoints()?, "x-", &expected)?;
    }
    load.finish(&store.endpoints()?)
}

#[test]
#[ignore = "takes two minutes: make soak PART=processes/geo-store"]
fn a_region_scales_out_and_in_with_three_replicas() -> Result<()> {
    scale(3, &[3, 5, 2])
}

#[test]
#[ignore = "takes two minutes: make soak PART=processes/geo-store"]
fn a_region_scales_out_and_in_with_one_replica() -> Result<()> {
    scale(1, &[1, 4, 2, 1])
}

#[test]
#[ignore = "takes two minutes: make soak PART=processes/geo-store"]
fn a_removed_region_hands_off_its_writes_and_rejoins_empty() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let with_ap = |members: u32| json!({ "sessionTimeoutMs": 100, "regions": [{ "name": "eu" }, { "name": "us" }, { "name": "ap", "members": members }] });
    let mut without_ap = with_ap(0);
    without_ap["regions"]
        .as_array_mut()
        .context("no regions")?
        .pop();
    let store = Store::start(folder.path(), &with_ap(2))?;
    let (load, (leaving, staying)) = (store.load()?, store.split("ap")?);

    // The region has writes that no other has, so it must stay until it can hand them off.
    let cut = store.cut_off("ap")?;
    let mut expected = store.fill(&url(&leaving[0]), "x-", KEYS, 100)?;
    load.measure_fault("a region is drained", Expect::Service, || {
        store.apply(&[manifest(&with_ap(0))])?;
        store.wait_metric(&leaving, "handoff_partitions", |count| count > 0.0)?;
        load.wait_served_during_fault()?;
        ensure!(
            store.split("ap")?.0 == leaving,
            "a member was removed before its handoff"
        );
        cut.heal()?;
        store.change(&with_ap(0), 2)
    })?;
    load.set_endpoints(store.endpoints()?);
    store.change(&without_ap, 2)?;
    store
        .up
        .wait("the region's objects are deleted", DEADLINE, || {
            let list = |plural| store.up.run(&["get", plural]);
            let objects = ["statefulsets", "services", "persistentvolumeclaims"].map(list);
            let objects = objects.into_iter().collect::<Result<String>>()?;
            ensure!(!objects.contains("-geo-ap"), "{objects}");
            Ok(true)
        })?;
    store.wait_values(&store.endpoints()?, "x-", &expected)?;

    // Pruning no longer waits for the region.
    store
        .client
        .write(&url(&staying[0]), [json!({ "op": "delete", "key": "x-0" })])?;
    expected.remove("x-0");
    store.wait_metric(&staying, "stability_lag_seconds", |lag| lag < 2.0)?;

    load.measure_fault("the region is added again", Expect::Service, || {
        store.change(&with_ap(2), 4)?;
        load.set_endpoints(store.endpoints()?);
        Ok(())
    })?;
    store.wait_values(&store.endpoints()?, "x-", &expected)?;
    load.finish(&store.endpoints()?)
}
