//! KvStore scenarios on Kubernetes: the example with several ranges, under continuous load.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::kv_store::{KvWorkload, Migration, check_with_boto3_through};
use serde_json::json;

use crate::cluster::{Cluster, lock_machine, run, skipped, wait};
use crate::command_table;
use crate::credentials::insecure;
use crate::install::{delete_with_data, start_cluster};
use crate::kind_fixture::{IdleFixture, KindFixture, KindHooks};
use crate::node_faults::FaultTarget;
use crate::pods::process;
use crate::raft_fixture::put_with_retries;
use crate::resource::Resource;
use crate::service_load::fails_no_request;

pub const NAMESPACE: &str = "kv-store";
const PROGRAM: &str = "quorate-kv-store";
const ACCOUNT: &str = "account?consistency=strong";
const THEME: &str = "theme?consistency=eventual&w=1";
/// curl expands the brackets to one request per key.
const FILLER_KEYS: &str = "filler/[01-20]";
/// Strong and eventual writes on connections that outlast `preStop`, and reads on new connections.
const SERVICE_CLIENTS: &[(&str, &[&str])] = &[
    ("/kv/strong/[1-80]", &["-XPUT", "-d1"]),
    (
        "/kv/eventual/[1-80]?consistency=eventual&w=2",
        &["-XPUT", "-d1"],
    ),
    ("/kv/filler/[01-20]", &["-HConnection: close"]),
];

/// Creates the example, and uses both of its APIs until its range splits.
pub fn create(cluster: &Cluster) -> Result<IdleFixture> {
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: "kvstore",
        name: "demo",
    };
    let spec = json!({
        "ranges": { "splitBytes": 32768, "mergeBytes": 0 },
        // The request is also its share of a saturated machine, where the other kinds request 200m. That much
        // would hardly fit on the nodes when all kinds scale out together.
        "resources": { "requests": { "cpu": "100m", "memory": "128Mi" } },
        "storage": { "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } },
    });
    let demo = demo.create_from_example("examples/kv-store.yaml", spec)?;
    let url = demo.served_by(3)?.remove(0);
    let credentials = demo.credentials()?;
    let put_strong = |key: &str, value: &str| {
        put_with_retries(
            &credentials,
            &format!("{url}/kv/{key}"),
            &["--data", value],
            "204",
        )
    };
    put_strong(ACCOUNT, "100")?;
    put(&demo, &url, THEME, "light", "204")?;
    put_strong(FILLER_KEYS, &filler())?;
    check_with_boto3_through(demo.cluster.quorate(&["connect", "kvstore/demo"]))?;
    wait("the range splits", || {
        Ok((demo.resource()?["status"]["ranges"].as_u64() > Some(1)).then_some(()))
    })?;
    let hooks = KindHooks {
        program: Some(PROGRAM),
        sizes: [(5, 5), (3, 3)],
        run_own_faults,
        delete: |it| delete_with_data(&it.cluster, it.kind, it.name),
    };
    let workload = KvWorkload {
        clients: 3,
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(120),
        ..KvWorkload::default()
    };
    Ok(IdleFixture::new(demo, hooks, workload))
}

#[test]
#[ignore = "make soak PART=kubernetes/kv-store"]
fn a_kv_store_survives_an_upgrade_scaling_and_a_partition() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let fixture = create(&cluster)?.start_clients()?;
    command_table::check_running(fixture.cluster(), "kvstore")?;
    fails_no_request(
        fixture.cluster(),
        "demo-kvs-client",
        &fixture.resource.credentials()?,
        SERVICE_CLIENTS,
        || {
            fixture.upgrade_after_missing_image()?;
            fixture.scale_out_and_in()
        },
    )?;
    run_own_faults(&fixture)?;
    Box::new(fixture).finish()
}

#[test]
#[ignore = "make soak PART=kubernetes/kv-store"]
fn a_dynamodb_application_moves_to_a_kv_store() -> Result<()> {
    let migration = Migration::install()?;
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: "kvstore",
        name: "demo",
    };
    let mut spec = insecure(Migration::spec());
    spec["resources"] = json!({ "requests": { "cpu": "10m", "memory": "128Mi" } });
    spec["storage"] = json!({ "retention": { "whenDeleted": "Delete" } });
    let demo = demo.create_from_example("examples/kv-store.yaml", spec)?;
    let url = demo.served_by(3)?.remove(0);
    let mut processes = BTreeMap::new();
    for pod in demo.members()?.into_keys() {
        let pid = process(PROGRAM, &format!("QUORATE_NAME={pod}"))?.context("no process")?;
        processes.insert(pod, pid);
    }
    migration.run(
        &demo.resource()?,
        &url,
        &processes,
        &demo.cluster.quorate(&[]),
    )?;
    delete_with_data(&demo.cluster, demo.kind, demo.name)
}

/// Checks that every member serves what [`start`] wrote.
pub fn check_data(demo: &Resource) -> Result<()> {
    wait_for_value(demo, FILLER_KEYS, &filler().repeat(20))?;
    wait_for_value(demo, ACCOUNT, "100")?;
    wait_for_value(demo, "theme?consistency=local", "light")
}

fn run_own_faults(fixture: &KindFixture) -> Result<()> {
    let demo = &fixture.resource;
    check_data(demo)?;
    if skipped("a KvStore member is cut off from its peers") {
        return Ok(());
    }
    fixture.measure_fault("a member cut off", &mut || write_to_cut_off_member(demo))?;
    wait_for_value(demo, "theme?consistency=local", "dark")?;
    wait_for_value(demo, "account?consistency=local", "200")
}

/// The test can still reach the member, unlike one whose node is cut off.
fn write_to_cut_off_member(demo: &Resource) -> Result<()> {
    let (urls, mut peers) = (demo.served_by(3)?, demo.members()?);
    let (pod, _) = peers.pop_first().context("no pods")?;
    let pid = process(PROGRAM, &format!("QUORATE_NAME={pod}"))?.context("no process")?;
    let change_routes = |verb| {
        peers.values().try_for_each(|peer| {
            let mut command = Command::new("nsenter");
            command.arg(format!("--net=/proc/{pid}/ns/net"));
            command.args(["ip", "route", verb, "blackhole", &peer.address]);
            run(command).map(drop)
        })
    };
    change_routes("add")?;
    put(demo, &urls[0], THEME, "dark", "204")?;
    // Until the member notices the partition, the outcome of a strong write is unknown.
    wait("strong writes are refused", || {
        put(demo, &urls[0], "other", "", "503").map(Some)
    })?;
    wait("the majority writes", || {
        put(demo, &urls[1], ACCOUNT, "200", "204").map(Some)
    })?;
    change_routes("delete")
}

fn filler() -> String {
    "x".repeat(3000)
}

/// The response's status must be `expected`.
fn put(demo: &Resource, url: &str, key: &str, value: &str, expected: &str) -> Result<()> {
    let url = format!("{url}/kv/{key}");
    let response = demo.curl(
        &url,
        &["-XPUT", "--write-out", "%{http_code}", "--data", value],
    )?;
    ensure!(response.ends_with(expected), "PUT {url}: {response}");
    Ok(())
}

fn wait_for_value(demo: &Resource, key: &str, expected: &str) -> Result<()> {
    wait(&format!("every member reads {key}"), || {
        for url in demo.served_by(3)? {
            let value = demo.curl(&format!("{url}/kv/{key}"), &[])?;
            ensure!(value == expected, "{url}: {value:.200}");
        }
        Ok(Some(()))
    })
}
