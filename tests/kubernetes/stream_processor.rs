//! StreamProcessor scenarios on Kubernetes: the example against DuckDB, and faults under load.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::stream_processor::{PipelineWorkload, check_example, check_revenue_example};
use quorate_testkit::{condition, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::{Cluster, lock_machine, run, skipped, wait};
use crate::command_table;
use crate::install::{delete_with_data, start_cluster};
use crate::kind_fixture::{KindFixture, KindHooks};
use crate::node_faults::{FaultTarget, kill_node};
use crate::pods::process;
use crate::resource::Resource;

pub const NAMESPACE: &str = "stream-processor";
const EXAMPLE: &str = "examples/stream-processor.yaml";
const PROGRAM: &str = "quorate-stream-processor";

/// Runs the example, and kills a worker while orders arrive.
pub fn check(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.create_namespace(NAMESPACE)?;
    let demo = create(&cluster, json!({}), json!({}))?;
    let kafka = |arguments: &str| quorate(&cluster, NAMESPACE, &format!("kafka {arguments}"));
    check_example(&kafka, &|| {
        if skipped("a worker's process is killed") {
            return demo.replace("demo-stp-1");
        }
        signal(
            process(PROGRAM, "QUORATE_NAME=demo-stp-1")?.context("no process")?,
            Signal::KILL,
        )
    })?;
    // The generated user may create and write the topic for late rows.
    let late = r#"{"customer": "latecomer", "amount": 1, "ordered_at": "2026-01-01 11:00:00"}"#;
    kafka(&format!("produce orders <<'END'\n{late}\nEND"))?;
    wait("the late row is kept", || {
        let rows = kafka(&format!("tail {NAMESPACE}.demo.late --all"))?;
        Ok(rows.contains("latecomer").then_some(()))
    })?;
    command_table::check_running(&cluster, demo.kind)?;

    // The API server admits this edit, so the operator must refuse it.
    let sql = demo.resource()?["spec"]["sql"]
        .as_str()
        .context("no script")?
        .replace("'1' MINUTE", "'2' MINUTE");
    demo.patch(&json!({ "sql": sql }))?;
    wait("the edit is refused", || {
        let degraded = format!("{:?}", condition(&demo.resource()?, "Degraded"));
        ensure!(degraded.contains("spec.reset"), "{degraded}");
        Ok(Some(()))
    })?;
    delete(&demo)?;
    demo.wait_gone()?;
    brokers(&cluster).wait_gone()
}

fn check_revenue(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.create_namespace("revenue")?;
    check_revenue_example(&|arguments| quorate(&cluster, "revenue", arguments))?;
    let delete = ["delete", "namespace", "revenue", "--wait=false"];
    cluster.kubectl(&delete).map(drop)
}

/// The arguments may redirect the input.
fn quorate(cluster: &Cluster, namespace: &str, arguments: &str) -> Result<String> {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &format!("quorate -k -n {namespace} {arguments}")])
        .envs(cluster.environment());
    run(shell)
}

#[test]
#[ignore = "make soak PART=kubernetes/stream-processor"]
fn a_stream_processor_survives_an_upgrade_scaling_and_a_node_failure() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    check(&cluster)?;
    check_revenue(&cluster)?;
    let namespace = cluster.create_namespace("pipeline")?;
    let (demo, workload) = start_pipeline(&namespace, &json!({}))?;
    let hooks = KindHooks {
        program: Some(PROGRAM),
        sizes: [(5, 5), (3, 3)],
        run_own_faults: |_| Ok(()),
        delete,
    };
    let credentials = brokers(&namespace).credentials()?;
    let fixture = KindFixture::start_as(demo, hooks, &credentials, workload)?;
    fixture.upgrade_after_missing_image()?;
    fixture.scale_out_and_in()?;
    if !skipped("a node is killed") {
        kill_node(&[&fixture])?;
    }
    Box::new(fixture).finish()
}

#[test]
#[ignore = "make soak PART=kubernetes/stream-processor"]
fn a_generated_user_reaches_declared_topics() -> Result<()> {
    let _lock = lock_machine();
    let running = start_cluster()?;
    let cluster = running.create_namespace("declared")?;
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users" }, "stringData": { "admin": "the-password" },
    }))?;
    let log = json!({
        "auth": { "usersSecretName": "users", "superUsers": ["User:admin"] },
        "networkPolicy": { "clients": [] },
        "declaredTopics": [{ "name": "audit", "partitions": 1 }],
    });
    let processor = json!({ "replicas": 1 });
    let demo = create(&cluster, log, processor)?;
    let kafka = |arguments: &str| quorate(&cluster, "declared", &format!("kafka {arguments}"));
    ensure!(kafka("topics")?.contains("audit"));
    check_example(&kafka, &|| Ok(()))?;
    let policy = cluster.get(&["networkpolicy", "events-clg"])?["spec"].to_string();
    ensure!(policy.contains("stream-processor"), "{policy}");

    let grant = |plural: &str| {
        cluster.kubectl(&[
            "create",
            "role",
            plural,
            "--verb=get,patch,update",
            "--resource",
            plural,
        ])?;
        cluster.kubectl(&[
            "create",
            "rolebinding",
            plural,
            "--user=author",
            "--role",
            plural,
        ])
    };
    let edit = || {
        let patch = r#"--patch={"spec":{"paused":true}}"#;
        let mut command = cluster.command(&[
            "patch",
            "streamprocessor/demo",
            "--type=merge",
            patch,
            "--as=author",
            "--dry-run=server",
        ]);
        let output = command.output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    };
    grant("streamprocessors")?;
    wait("an author without rights on the brokers is refused", || {
        let result = format!("{:?}", edit());
        ensure!(
            result.contains("may not update commitlogs/events"),
            "{result}"
        );
        Ok(Some(()))
    })?;
    grant("commitlogs")?;
    wait("the author is admitted", || edit().map(Some))?;
    delete(&demo)
}

/// Creates the lab's job on three brokers. Both resources get the spec fields in `common`.
pub fn start_pipeline(cluster: &Cluster, common: &Value) -> Result<(Resource, PipelineWorkload)> {
    let (mut log, mut processor) = (common.clone(), common.clone());
    log["brokers"] = json!(3);
    processor["sql"] = json!(PipelineWorkload::SQL);
    let demo = create(cluster, log, processor)?;
    let log = brokers(cluster);
    let workload = PipelineWorkload {
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(120),
        brokers: Arc::new(move || {
            Ok(log
                .members()?
                .into_iter()
                .map(|(pod, it)| (pod, it.address))
                .collect())
        }),
    };
    Ok((demo, workload))
}

fn brokers(cluster: &Cluster) -> Resource {
    Resource {
        cluster: cluster.clone(),
        kind: "commitlog",
        name: "events",
    }
}

/// Creates both resources of the example with these spec fields.
fn create(cluster: &Cluster, log: Value, processor: Value) -> Result<Resource> {
    let small = |mut spec: Value| {
        if spec["resources"].is_null() {
            spec["resources"] = json!({ "requests": { "cpu": "10m", "memory": "128Mi" } });
        }
        spec["storage"] =
            json!({ "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } });
        spec
    };
    brokers(cluster).create_from_example(EXAMPLE, small(log))?;
    Resource {
        cluster: cluster.clone(),
        kind: "streamprocessor",
        name: "demo",
    }
    .create_from_example(EXAMPLE, small(processor))
}

fn delete(demo: &Resource) -> Result<()> {
    [demo, &brokers(&demo.cluster)]
        .iter()
        .try_for_each(|it| delete_with_data(&it.cluster, it.kind, it.name))
}
