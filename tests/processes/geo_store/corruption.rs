//! Tests that a GeoStore reports a flipped bit in its files, and repairs it if a replica exists.

use std::fs;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Member, condition, signal};
use rustix::process::Signal;
use serde_json::json;

use super::store::{DEADLINE, Store, url};
use crate::test_lock::lock_machine;

/// Kills a member, and flips a bit in its largest file with this extension.
fn corrupt(store: &Store, member: &Member, extension: &str) -> Result<()> {
    store
        .up
        .while_killed(std::slice::from_ref(member), DEADLINE, || {
            let files = fs::read_dir(store.volume(member).join("state"))?.flatten();
            let files =
                files.filter(|file| file.path().extension().is_some_and(|it| it == extension));
            let largest = files.max_by_key(|file| file.metadata().map_or(0, |it| it.len()));
            let path = largest.context("there is no such file")?.path();
            let mut bytes = fs::read(&path)?;
            // Only the start of a small table is certain to be data.
            let at = if extension == "sst" {
                10
            } else {
                bytes.len() / 10
            };
            bytes[at] ^= 1;
            Ok(fs::write(path, bytes)?)
        })
}

#[test]
fn a_sole_member_with_a_corrupt_wal_reports_it_and_does_not_serve() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(folder.path(), &json!({ "regions": [{ "name": "eu" }] }))?;
    let member = store.member("eu")?;
    store.fill(&url(&member), "x-", 100, 100)?;
    corrupt(&store, &member, "log")?;
    store.wait_degraded(Some("MemberDamaged"))?;
    let resource = store.resource()?;
    let ready = condition(&resource, "Ready");
    ensure!(
        matches!(ready, Some(("False", "MemberDamaged", why)) if why.contains("write-ahead log")),
        "{ready:?}"
    );
    ensure!(store.client.dump(&url(&member), "x-").is_err());
    Ok(())
}

#[test]
fn a_corrupt_wal_or_table_is_repaired_from_another_region() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(
        folder.path(),
        &json!({ "regions": [{ "name": "eu" }, { "name": "us" }] }),
    )?;
    let (eu, us) = (store.member("eu")?, store.member("us")?);
    let expected = store.fill(&url(&eu), "x-", 100, 100)?;
    store.wait_values(&[url(&us)], "x-", &expected)?;

    signal(eu.pid, Signal::STOP)?;
    let reported =
        corrupt(&store, &us, "log").and_then(|()| store.wait_degraded(Some("MemberDamaged")));
    let read = store.client.dump(&url(&us), "x-");
    signal(eu.pid, Signal::CONT)?;
    reported?;
    ensure!(read.is_err(), "the damaged member serves: {read:?}");
    store.wait_degraded(Some("CorruptionRepaired"))?;
    store.wait_values(&[url(&us)], "x-", &expected)?;

    corrupt(&store, &store.member("us")?, "sst")?;
    store.wait_values(&[url(&us)], "x-", &expected)?;
    ensure!(store.volume(&us).join("quarantine").exists());
    store.wait_ready()
}
