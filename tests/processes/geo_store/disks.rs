//! Tests GeoStore members that start with an empty disk or with an old copy of their disk.

use std::path::{Path, PathBuf};

use anyhow::Result;
use quorate_testkit::{Expect, Member};
use serde_json::json;

use super::store::{DEADLINE, Store, entries, url, urls};
use crate::test_lock::lock_machine;

fn erase(store: &Store, member: &Member) -> Result<()> {
    let volume = store.volume(member);
    store
        .sh(&format!("cd '{}' && rm -r -- *", volume.display()))
        .map(drop)
}

fn copy(store: &Store, from: &Path, to: &Path) -> Result<()> {
    store
        .sh(&format!("cp -aT '{}' '{}'", from.display(), to.display()))
        .map(drop)
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/geo-store"]
fn a_region_that_is_lost_with_its_disks_refills_from_the_others() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(folder.path(), &json!({ "replicas": 3 }))?;
    let (lost, others) = store.split("ap")?;
    let expected = store.fill(&url(&lost[0]), "x-", 250, 4096)?;
    let load = store.load()?;
    load.measure_fault("a region is lost with its disks", Expect::Service, || {
        // The loss is limited to updates younger than the divergence. The region gets no such updates, so none may be lost.
        load.set_endpoints(urls(&others));
        load.wait_acknowledged(100)?;
        store.wait_replicated(&lost)?;
        store.up.while_killed(&lost, DEADLINE, || {
            load.set_endpoints(urls(&[&lost[..], &others].concat()));
            lost.iter().try_for_each(|member| erase(&store, member))?;
            load.wait_served_during_fault()
        })
    })?;
    store.wait_ready()?;
    store.wait_metric(&lost, "anti_entropy_bytes_total", |bytes| bytes > 500_000.0)?;
    store.wait_values(&store.endpoints()?, "x-", &expected)?;
    load.finish(&store.endpoints()?)
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/geo-store"]
fn an_old_disk_resurrects_nothing_after_pruning_and_its_new_writes_count() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let regions = json!([{ "name": "eu", "members": 3 }, { "name": "ap" }]);
    let store = Store::start(folder.path(), &json!({ "regions": regions }))?;
    let (members, endpoints) = (store.up.members()?, store.endpoints()?);
    let ap = url(&store.member("ap")?);
    let backup = |member: &Member| -> PathBuf { folder.path().join(&member.name) };
    let restore = |region: &str| {
        let member = store.member(region)?;
        store
            .up
            .while_killed(std::slice::from_ref(&member), DEADLINE, || {
                erase(&store, &member)?;
                copy(&store, &backup(&member), &store.volume(&member))
            })
    };
    let add = |element: &str| json!({ "op": "add", "key": "x-set", "elements": [element] });
    let increment = |by: i64| json!({ "op": "increment", "key": "x-counter", "by": by });

    let put = json!({ "op": "put", "key": "x-deleted", "value": "old" });
    store
        .client
        .write(&ap, [put, add("kept"), add("removed"), increment(1)])?;
    let old = entries(json!({ "x-deleted": "old", "x-set": ["kept", "removed"], "x-counter": 1 }));
    store.wait_values(&endpoints, "x-", &old)?;
    store.up.while_killed(&members, DEADLINE, || {
        members
            .iter()
            .try_for_each(|it| copy(&store, &store.volume(it), &backup(it)))
    })?;
    store.wait_values(&endpoints, "x-", &old)?;

    let remove = json!({ "op": "remove", "key": "x-set", "elements": ["removed"] });
    let delete = json!({ "op": "delete", "key": "x-deleted" });
    store
        .client
        .write(&ap, [delete, remove, add("later"), increment(20)])?;
    store.wait_values(
        &endpoints,
        "x-",
        &entries(json!({ "x-set": ["kept", "later"], "x-counter": 21 })),
    )?;
    store.wait_replicated(&members)?;
    store.wait_metric(&members, "tombstones", |count| count == 0.0)?;

    // The member cannot learn that its disk is old before it accepts new writes.
    let cut = store.cut_off("ap")?;
    restore("ap")?;
    store.wait_values(std::slice::from_ref(&ap), "x-", &old)?;
    store.client.write(&ap, [add("restored"), increment(300)])?;
    cut.heal()?;
    let merged = entries(json!({ "x-set": ["kept", "later", "restored"], "x-counter": 321 }));
    store.wait_values(&endpoints, "x-", &merged)?;

    let load = store.load()?;
    load.measure_fault(
        "one of three replicas gets an old disk",
        Expect::Service,
        || restore("eu"),
    )?;
    store.wait_ready()?;
    store.wait_values(&endpoints, "x-", &merged)?;
    load.finish(&endpoints)
}
