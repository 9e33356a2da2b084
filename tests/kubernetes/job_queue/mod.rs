//! JobQueue scenarios on Kubernetes: workers under load, `image` jobs, and other clients' Pods.

mod admission;
mod batch_jobs;
mod external_pods;
mod files;
mod image_jobs;
mod nightly;
mod tenant;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::job_queue::JobWorkload;
use serde_json::{Value, json};

use crate::cluster::{Cluster, cluster as cluster_command, lock_machine, run, wait};
use crate::install::{delete_with_data, path, start_cluster};
use crate::kind_fixture::{KindFixture, KindHooks};
use crate::node_faults::FaultTarget;
use crate::resource::Resource;
use crate::stages::{Scenario, in_parallel, stage};
use image_jobs::RESUMABLE;
pub use tenant::NAMESPACE;
use tenant::{Tenant, client};

/// Has no quota.
const TEAM: &str = "team";
/// Has a quota of 200m CPU.
const BATCH: &str = "batch";
/// Has a quota of 500m CPU and 256Mi.
const LIMITED: &str = "limited";
/// Its Role has none of the optional rights.
const BASIC: &str = "basic";

type Check = (&'static str, &'static str, fn(&Tenant) -> Result<()>);

const FAST_CHECKS: [Check; 9] = [
    ("an image job", TEAM, image_jobs::check_exit_and_output),
    ("a deleted Pod", TEAM, image_jobs::check_deleted_pod),
    ("a log with long lines", TEAM, image_jobs::check_long_lines),
    ("DNS in a gang", TEAM, image_jobs::check_gang_dns),
    (
        "a job that fits no node",
        TEAM,
        image_jobs::check_placeholder,
    ),
    ("files between Pods", TEAM, files::check_workflow),
    ("a gang of Pods", TEAM, external_pods::check_gang),
    ("Pods that stay pending", TEAM, external_pods::check_pending),
    ("queued Jobs", BATCH, batch_jobs::check_queueing),
];

/// The checks of a round run in parallel. Each needs its tenant's whole quota.
const SOAK_ROUNDS: [&[Check]; 3] = [
    &[
        ("a LimitRange", LIMITED, admission::check_limit_range),
        ("a preempted Job", BATCH, batch_jobs::check_preemption),
        (
            "without optional rights",
            BASIC,
            admission::check_basic_rights,
        ),
        ("Secrets and volumes", TEAM, files::check_grants),
    ],
    &[
        ("a ResourceQuota", LIMITED, admission::check_resource_quota),
        ("gated Pods", BATCH, external_pods::check_gates),
        (
            "a Job with gang labels",
            TEAM,
            external_pods::check_last_completion,
        ),
        ("failures with files", TEAM, files::check_failures),
    ],
    &[
        ("a resized Pod", LIMITED, admission::check_resize),
        ("a preempted Pod", BATCH, external_pods::check_preemption),
        ("an eviction", TEAM, image_jobs::check_eviction),
        ("a drain", BASIC, image_jobs::check_drain),
        ("a long log", TEAM, files::check_long_log),
    ],
];

fn tenants() -> Vec<Value> {
    vec![
        json!({ "name": "default" }),
        json!({
            "name": TEAM, "namespace": TEAM,
            "secrets": ["key", "absent"], "volumes": ["data", "absent"],
        }),
        json!({ "name": BATCH, "namespace": BATCH, "quota": { "cpu": "200m" } }),
        json!({
            "name": LIMITED, "namespace": LIMITED, "quota": { "cpu": "500m", "memory": "256Mi" },
        }),
        json!({ "name": BASIC, "namespace": BASIC }),
    ]
}

/// Creates the tenant's namespace with the rights of `examples/job-queue/pods.yaml`.
fn grant_rights(cluster: &Cluster, tenant: &str) -> Result<()> {
    let example = std::fs::read_to_string(path("examples/job-queue/pods.yaml"))?;
    let (_, rights) = example
        .split_once("---\n")
        .context("the example has one document")?;
    let mut rights = rights
        .replace("namespace: default", &format!("namespace: {NAMESPACE}"))
        .replace(": team", &format!(": {tenant}"));
    if tenant == BASIC {
        let optional = rights.find("  # Optional").zip(rights.rfind("---\n"));
        let (start, end) = optional.context("the example has no optional rights")?;
        rights.replace_range(start..end, "");
    }
    cluster.within(tenant).apply_text(&rights)
}

fn create(cluster: &Cluster) -> Result<Resource> {
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: "jobqueue",
        name: "demo",
    };
    for tenant in [TEAM, BATCH, LIMITED, BASIC] {
        grant_rights(cluster, tenant)?;
    }
    let spec = json!({
        "storage": { "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } },
        "resources": { "requests": { "cpu": "20m" } },
        "workerPools": [{ "name": "worker", "shared": true, "minReplicas": 1, "capacity": { "cpu": "2" } }],
        "tenants": tenants(),
        "scheduling": { "minRunSeconds": 1 },
        "limits": { "maxFinishedJobs": 1_000_000 },
    });
    demo.create_from_example("examples/job-queue.yaml", spec)
}

fn run_checks(demo: &Resource, checks: &[Check]) -> Result<()> {
    let scenarios = checks.iter().map(|&(name, tenant, check)| -> Scenario<'_> {
        (name, Box::new(move || check(&Tenant::of(demo, tenant)?)))
    });
    in_parallel(scenarios.collect())?;
    wait("finished Pods are deleted", || {
        let pods = demo
            .cluster
            .within(TEAM)
            .get(&["pods", "-l", "quorate.dev/job"])?;
        Ok((pods["items"] == json!([])).then_some(()))
    })
}

#[test]
#[ignore = "make soak PART=kubernetes/job-queue"]
fn a_kubernetes_job_is_held_and_resumed() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    batch_jobs::check_hold(&Tenant::of(&create(&cluster)?, BATCH)?)
}

/// With its pool's token, a job could pose as a worker. Only a pod hides the file.
fn check_pool_token_is_hidden(tenant: &Tenant) -> Result<()> {
    let script = "! cat /etc/quorate-tokens/pool-worker 2>&1 >/dev/null";
    let id = tenant.post("jobs", &json!({ "command": ["sh", "-c", script] }))?;
    let log = tenant.read(&tenant.wait_job(id, "state", json!("Succeeded"))?, "logs")?;
    ensure!(log.contains("Permission denied"), "{log}");
    Ok(())
}

fn check_removed_tenant(demo: &Resource) -> Result<()> {
    let mut tenants = tenants();
    tenants.retain(|tenant| tenant["name"] != BASIC);
    demo.patch(&json!({ "tenants": tenants }))?;
    wait("the removed tenant's token is deleted", || {
        let secrets = demo.cluster.get(&["secrets"])?;
        let mut secrets = secrets["items"].as_array().into_iter().flatten();
        let name = format!("demo-job-tenant-{BASIC}");
        Ok(secrets
            .all(|it| it["metadata"]["name"] != name)
            .then_some(()))
    })?;
    demo.wait_ready()
}

fn with_load(demo: Resource) -> Result<KindFixture> {
    let workload = JobWorkload {
        token: client(&demo, "default")?.token,
        quota_cpus: None,
        pause: Duration::from_millis(100),
    };
    let hooks = KindHooks {
        program: None,
        sizes: [(5, 6), (3, 4)],
        run_own_faults: |_| Ok(()),
        delete: |it| delete_with_data(&it.cluster, it.kind, it.name),
    };
    KindFixture::start(demo, hooks, workload)
}

/// The scenario of the fast tier.
pub fn check(cluster: &Cluster) -> Result<()> {
    let demo = create(cluster)?;
    if !crate::cluster::skipped("jobs are submitted at pod addresses") {
        run_checks(&demo, &FAST_CHECKS)?;
        check_pool_token_is_hidden(&Tenant::of(&demo, TEAM)?)?;
    }
    crate::command_table::check_running(&demo.cluster, demo.kind)?;
    check_removed_tenant(&demo)?;
    Box::new(with_load(demo)?).finish()
}

#[test]
#[ignore = "make soak PART=kubernetes/job-queue"]
fn a_job_queue_survives_a_lost_node_an_upgrade_and_scaling() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let demo = create(&cluster)?;
    stage("Pods run", || run_checks(&demo, &FAST_CHECKS))?;
    for round in SOAK_ROUNDS {
        run_checks(&demo, round)?;
    }
    stage("a tenant is removed", || check_removed_tenant(&demo))?;
    stage("a node is lost", || check_lost_node(&demo))?;
    let fixture = with_load(demo)?;
    let demo = &fixture.resource;
    for spec in [
        json!({ "logging": { "format": "Json" } }),
        json!({
            "workerPools": [{ "name": "worker", "shared": true, "minReplicas": 2, "capacity": { "cpu": "2" } }],
            "replicas": 1,
        }),
    ] {
        fixture.measure_fault(&spec.to_string(), &mut || {
            demo.patch(&spec).and_then(|()| demo.wait_ready())
        })?;
    }
    wait("one scheduler and two workers run", || {
        Ok((demo.members()?.len() == 3 && demo.endpoints()?.len() == 1).then_some(()))
    })?;
    Box::new(fixture).finish()
}

#[test]
#[ignore = "make soak PART=kubernetes/job-queue"]
fn a_job_queue_survives_an_upgrade_during_the_nightly_example() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    stage("the nightly example", || nightly::check(&cluster))
}

/// A Pod on an unreachable node may still run, so its job waits until the Pod is removed.
fn check_lost_node(demo: &Resource) -> Result<()> {
    let (members, tenant) = (demo.members()?, Tenant::of(demo, TEAM)?);
    let has_one_scheduler = |node: &&str| {
        members
            .values()
            .filter(|it| it.node == *node && !it.pod.contains("worker"))
            .count()
            <= 1
    };
    let kept = &members["demo-job-0"].node;
    let node = ["node1", "node2", "node3"]
        .into_iter()
        .filter(has_one_scheduler)
        .find(|node| node != kept)
        .context("no node can be lost")?;
    let id = tenant.submit(
        RESUMABLE,
        json!({ "nodeSelector": { "kubernetes.io/hostname": node } }),
    )?;
    tenant.wait_job(id, "logBytes", json!(8))?;
    run(cluster_command(&["cut", node]))?;
    demo.cluster.wait_node(node, "Unknown")?;
    let selector = format!("quorate.dev/job={id}");
    tenant
        .cluster
        .kubectl(&["delete", "pod", "-l", &selector, "--wait=false"])?;
    tenant.wait_job(
        tenant.submit("true", json!({}))?,
        "state",
        json!("Succeeded"),
    )?;
    let job = tenant.client.get(&format!("jobs/{id}"))?;
    ensure!(
        job["state"] == "Running" && job["attempt"] == 1,
        "the Pod was replaced too early: {job}"
    );
    tenant
        .cluster
        .kubectl(&["delete", "pod", "-l", &selector, "--force"])?;
    tenant.wait_job(id, "state", json!("Pending"))?;
    run(cluster_command(&["heal", node]))?;
    tenant.wait_job(id, "state", json!("Succeeded"))?;
    demo.wait_ready()
}
