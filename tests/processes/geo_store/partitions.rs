//! Tests that a GeoStore accepts writes on both sides of a partition between regions, and merges them afterwards.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use quorate_testkit::Expect;
use serde_json::json;

use super::store::{DEADLINE, Store, entries, manifest, url};
use crate::lab::run;
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

/// Longer than any timeout after which a member forgets a silent peer, and than the hint age that the test sets.
const LONG_PARTITION_SECONDS: f64 = 75.0;

fn cut_off_under_load(members_per_region: usize) {
    let _lock = lock_machine();
    // Sessions that cross the partition wait for their timeout.
    let plan = format!(
        "target: {{kind: GeoStore, spec: {{replicas: {members_per_region}, sessionTimeoutMs: 100}}}}
workload: {{type: crdt, routing: random}}
rate: 100
duration: 5s
nemeses: [{{fault: partition, nodes: all, among: geo-ap, interval: 1s, duration: 4s}}]"
    );
    let writers = run(&plan, &[]).assert_verdict("valid").writers_during(0);
    assert_eq!(writers.len(), 3 * members_per_region, "{writers:?}");
}

#[test]
fn a_region_is_cut_off_under_load() {
    cut_off_under_load(1);
}

#[test]
#[ignore = "runs nine members: make soak PART=processes/geo-store"]
fn one_of_three_regions_of_three_is_cut_off_under_load() {
    cut_off_under_load(3);
}

#[test]
#[ignore = "takes two minutes: make soak PART=processes/geo-store"]
fn a_partition_outlasts_every_retention_and_loses_nothing() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    // The spec has no field for the hint age, so the image sets it.
    let (script, binary) = (
        folder.path().join("member"),
        quorate().with_file_name("quorate-geo-store"),
    );
    let text = format!(
        "#!/bin/sh\nQUORATE_MAX_HINT_AGE_MS=10000 exec '{}' \"$@\"\n",
        binary.display()
    );
    std::fs::write(&script, text)?;
    std::fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    let spec = json!({ "image": "short-hints", "maxHintSize": "1Mi", "sessionTimeoutMs": 100 });
    let file = write_documents(folder.path(), &[manifest(&spec)])?;
    let image = format!("--image=short-hints={}", script.display());
    let store = Store::start_with(folder.path(), &[&image, "-f", &file])?;

    let (members, endpoints) = (store.up.members()?, store.endpoints()?);
    let sides = [store.member("eu")?, store.member("ap")?];
    let [eu, ap] = sides.each_ref().map(url);
    let add = |element: &str| json!({ "op": "add", "key": "x-set", "elements": [element] });
    let remove = |element: &str| json!({ "op": "remove", "key": "x-set", "elements": [element] });
    let increment = |by: i64| json!({ "op": "increment", "key": "x-counter", "by": by });
    store.client.write(
        &eu,
        [
            add("readded"),
            add("removed in eu"),
            add("removed in ap"),
            increment(1),
        ],
    )?;
    let before = json!({ "x-set": ["readded", "removed in ap", "removed in eu"], "x-counter": 1 });
    store.wait_values(&endpoints, "x-", &entries(before))?;

    let (load, cut) = (store.load()?, store.cut_off("ap")?);
    let delete = json!({ "op": "delete", "key": "x-counter" });
    store
        .client
        .write(&eu, [remove("readded"), remove("removed in eu"), delete])?;
    store.client.write(
        &ap,
        [add("readded"), remove("removed in ap"), increment(20)],
    )?;
    let mut expected = entries(json!({ "x-set": ["readded"], "x-counter": 20 }));
    expected.extend(store.fill(&eu, "x-eu-", 128, 16 << 10)?);
    expected.extend(store.fill(&ap, "x-ap-", 128, 16 << 10)?);

    store.wait_degraded(Some("RegionUnreachable"))?;
    for name in ["divergence_seconds", "stability_lag_seconds"] {
        store.wait_metric(&members, name, |age| age > LONG_PARTITION_SECONDS)?;
    }
    for name in [
        "hints_dropped_total",
        "divergence_violations_total",
        "tombstones",
    ] {
        store.wait_metric(&sides, name, |count| count > 0.0)?;
    }
    store.wait_ready()?;
    let status = store.resource()?["status"].take();
    ensure!(status["diverged"] == true, "{status}");

    load.measure_fault("the partition heals", Expect::Service, || cut.heal())?;
    store.wait_values(&endpoints, "x-", &expected)?;
    load.finish(&endpoints)?;
    for name in [
        "divergence_seconds",
        "stability_lag_seconds",
        "tombstones",
        "hint_bytes",
    ] {
        store.wait_metric(&members, name, |value| value == 0.0)?;
    }
    store.wait_values(&endpoints, "x-", &expected)?;
    store.wait_degraded(None)?;
    store.up.wait("the status shows convergence", DEADLINE, || {
        Ok(store.resource()?["status"]["diverged"] == false)
    })
}
