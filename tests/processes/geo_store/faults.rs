//! Tests that a GeoStore keeps every acknowledged write while a member runs out of disk space.

use anyhow::{Result, ensure};
use quorate_testkit::{CrashFs, Expect, Fault};
use serde_json::json;

use super::store::{DEADLINE, Store, claim, url, urls};
use crate::test_lock::lock_machine;

const DISK_BYTES: u64 = 8 << 30;
/// Half of the free-space reserve.
const LOW_SPACE_BYTES: u64 = 32 << 20;

#[test]
#[ignore = "takes a minute: make soak PART=processes/geo-store"]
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
        // The write that finds the disk full ends the member.
        store.up.expect_fatal_errors("No space left on device");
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
