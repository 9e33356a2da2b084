//! Tests that a GeoStore keeps every acknowledged write while members are killed or paused, lose power or run out of disk space.

use anyhow::{Result, ensure};
use quorate_testkit::geo_store::GeoWorkload;
use quorate_testkit::{Crash, CrashFs, Expect, Fault, Load, signal};
use rustix::process::Signal;
use serde_json::json;

use super::store::{DEADLINE, Store, claim, url, urls};
use crate::test_lock::lock_machine;

const DISK_BYTES: u64 = 8 << 30;
/// Half of the free-space reserve.
const LOW_SPACE_BYTES: u64 = 32 << 20;

/// There is one region, so no other can supply a lost write.
#[test]
fn quorum_reads_see_every_quorum_write_while_a_member_is_killed() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(
        folder.path(),
        &json!({ "regions": [{ "name": "eu", "members": 3 }] }),
    )?;
    let clients = GeoWorkload {
        quorum_reads: true,
        ..GeoWorkload::default()
    };
    let members = store.up.members()?;
    let load = Load::start("geo store", urls(&members), clients)?;
    load.measure_fault("a member is killed", Expect::Service, || {
        store
            .up
            .while_killed(&members[..1], DEADLINE, || load.wait_served())
    })?;
    load.finish(&urls(&members))
}

#[test]
#[ignore = "takes two minutes: make soak PART=regions"]
fn three_regions_of_three_serve_while_members_are_paused_and_killed() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(folder.path(), &json!({ "replicas": 3 }))?;
    let load = store.load()?;
    let one_per_region = || {
        ["eu", "us", "ap"]
            .map(|region| store.member(region).unwrap())
            .to_vec()
    };
    for (fault, paused) in [
        ("a member of each region is paused", one_per_region()),
        ("a region is paused", store.split("us")?.0),
    ] {
        load.measure_fault(fault, Expect::Service, || {
            let send = |what| paused.iter().try_for_each(|it| signal(it.pid, what));
            send(Signal::STOP)?;
            load.wait_served_during_fault().and(send(Signal::CONT))
        })?;
    }
    load.measure_fault("a member of each region is killed", Expect::Service, || {
        store.up.while_killed(&one_per_region(), DEADLINE, || {
            load.wait_served_during_fault()
        })
    })?;
    load.measure_fault("a region is killed", Expect::Service, || {
        store.up.while_killed(&store.split("ap")?.0, DEADLINE, || {
            load.wait_served_during_fault()
        })
    })?;
    store.wait_ready()?;
    load.finish(&store.endpoints()?)
}

#[test]
#[ignore = "takes a minute: make soak PART=regions"]
fn acknowledged_writes_survive_the_loss_of_unsynced_data_in_all_regions() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), DISK_BYTES)?;
    let regions = json!([{ "name": "eu", "members": 3 }, { "name": "us" }]);
    let store = Store::start(folder.path(), &json!({ "regions": regions }))?;
    let load = store.load()?;
    for crash in [Crash::Lose, Crash::Tear(fastrand::u64(..)), Crash::Lose] {
        load.measure_fault(&format!("power loss: {crash:?}"), Expect::Outage, || {
            store.up.lose_power(&disk, crash, DEADLINE).map(drop)
        })?;
    }
    store.wait_ready()?;
    load.finish(&store.endpoints()?)
}

#[test]
#[ignore = "takes a minute: make soak PART=regions"]
fn a_full_disk_refuses_writes_serves_reads_and_catches_up() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), DISK_BYTES)?;
    let store = Store::start(folder.path(), &json!({ "sessionTimeoutMs": 100 }))?;
    let (load, (full, others)) = (store.load()?, store.split("ap")?);
    let (volume, endpoint) = (claim(&full[0]), url(&full[0]));
    let mut expected = store.fill(&endpoint, "x-before-", 10, 10)?;

    load.measure_fault("a disk is below its reserve", Expect::Service, || {
        disk.inject(&volume, Fault::FreeSpace(LOW_SPACE_BYTES))?;
        store.wait_degraded(Some("DiskFull"))?;
        let refused = store
            .fill(&endpoint, "x-refused-", 1, 10)
            .err()
            .map(|it| it.to_string());
        ensure!(
            refused
                .as_ref()
                .is_some_and(|it| it.contains("disk is full")),
            "{refused:?}"
        );
        store.wait_values(&urls(&full), "x-", &expected)?;
        expected.extend(store.fill(&url(&others[0]), "x-during-", 10, 10)?);
        load.wait_served_during_fault()?;
        disk.heal();
        store.wait_degraded(None)
    })?;
    load.measure_fault("a disk fills up at once", Expect::Service, || {
        disk.inject(&volume, Fault::FreeSpace(0))?;
        load.wait_served_during_fault()?;
        disk.heal();
        store
            .up
            .wait("the member accepts writes again", DEADLINE, || {
                expected.extend(store.fill(&endpoint, "x-after-", 10, 10)?);
                Ok(true)
            })
    })?;
    store.wait_ready()?;
    store.wait_values(&store.endpoints()?, "x-", &expected)?;
    load.finish(&store.endpoints()?)
}
