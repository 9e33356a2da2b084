//! JobQueue scenarios on Kubernetes: workers under load, `image` jobs, and Pods with our scheduler name.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::job_queue::{Client, JobWorkload};
use serde_json::{Value, json};

use crate::cluster::{
    Cluster, RunningCluster, cluster as cluster_command, load_image, lock_machine, run, wait,
};
use crate::images::restricted;
use crate::install::{delete_with_data, install_crds, install_operator_chart, path};
use crate::kind_fixture::{KindFixture, KindHooks};
use crate::node_faults::FaultTarget;
use crate::resource::Resource;
use crate::stages::{in_parallel, stage};

pub const NAMESPACE: &str = "job-queue";
const TENANT: &str = "team";
/// An image takes programs only under the names of our binaries, so its shell is `quorate` and its `sleep` is `quorate-operator`.
const SHELL_IMAGE: &str = "quorate.local/shell:1";
/// Runs until SIGTERM on the first attempt, and prints its checkpoint on later ones.
const RESUMABLE: &str = r#"test $QUORATE_ATTEMPT -gt 1 && echo "from $QUORATE_CHECKPOINT" && exit
    trap 'echo step-7 >$QUORATE_CHECKPOINT_FILE; exit 1' TERM; echo started; quorate-operator 3600 & wait"#;

/// Creates the example with the rights of `examples/job-queue/pods.yaml`.
fn create(cluster: &Cluster) -> Result<Resource> {
    let demo = Resource {
        cluster: cluster.create_namespace(NAMESPACE)?,
        kind: "jobqueue",
        name: "demo",
    };
    load_image(&[
        "--tag",
        SHELL_IMAGE,
        "--alone",
        "--bin=quorate=/bin/sh",
        "--bin=quorate-operator=/bin/sleep",
    ])?;
    let example = std::fs::read_to_string(path("examples/job-queue/pods.yaml"))?;
    let (_, rights) = example
        .split_once("---\n")
        .context("the example has one document")?;
    cluster
        .within(TENANT)
        .apply_text(&rights.replace("namespace: default", &format!("namespace: {NAMESPACE}")))?;
    let spec = json!({
        "storage": { "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } },
        "resources": { "requests": { "cpu": "20m" } },
        "workerPools": [{ "name": "worker", "minReplicas": 1 }],
        "tenants": [{ "name": "default" }, { "name": TENANT, "namespace": TENANT }],
        "limits": { "maxFinishedJobs": 1_000_000 },
    });
    demo.create_from_example("examples/job-queue.yaml", spec)
}

fn client(demo: &Resource, tenant: &str) -> Result<Client> {
    let secret = demo.cluster.kubectl(&[
        "get",
        "secret",
        &format!("demo-job-tenant-{tenant}"),
        "-o=json",
    ])?;
    Client::new(
        demo.endpoints()?.first().context("no endpoint")?,
        &serde_json::from_str(&secret)?,
    )
}

fn with_load(demo: Resource) -> Result<KindFixture> {
    let workload = JobWorkload {
        token: client(&demo, "default")?.token,
        command: ["quorate-job-queue", "--version"].map(String::from).into(),
        max_processes: None,
        pause: Duration::from_millis(300),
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
        Tenant::of(&demo)?.check_pods()?;
    }
    Box::new(with_load(demo)?).finish()
}

#[test]
#[ignore = "the long tier"]
fn a_job_queue_survives_a_lost_node_an_upgrade_and_scaling() -> Result<()> {
    let _lock = lock_machine();
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let demo = create(&cluster)?;
    stage("Pods run", || Tenant::of(&demo)?.check_pods())?;
    stage("a node is lost", || check_lost_node(&demo))?;
    let fixture = with_load(demo)?;
    let demo = &fixture.resource;
    for spec in [
        json!({ "logging": { "format": "Json" } }),
        json!({ "workerPools": [{ "name": "worker", "minReplicas": 2 }], "replicas": 1 }),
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

/// A Pod on an unreachable node may still run, so its job waits until the Pod is removed.
fn check_lost_node(demo: &Resource) -> Result<()> {
    let (members, tenant) = (demo.members()?, Tenant::of(demo)?);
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

/// The tenant that has a namespace.
struct Tenant {
    client: Client,
    cluster: Cluster,
}

impl Tenant {
    fn of(demo: &Resource) -> Result<Self> {
        Ok(Self {
            client: client(demo, TENANT)?,
            cluster: demo.cluster.within(TENANT),
        })
    }

    fn submit(&self, script: &str, mut spec: Value) -> Result<u64> {
        (spec["image"], spec["command"], spec["resources"]) = (
            json!(SHELL_IMAGE),
            json!(["quorate", "-c", script]),
            json!({ "cpu": "100m" }),
        );
        let key = fastrand::u64(..).to_string();
        wait("the job is accepted", || {
            self.client.post("jobs", &spec, Some(&key)).map(Some)
        })
    }

    fn wait_job(&self, id: u64, field: &str, value: Value) -> Result<Value> {
        wait(&format!("job {id} has {field} {value}"), || {
            let job = self.client.get(&format!("jobs/{id}"))?;
            ensure!(job[field] == value, "{job}");
            Ok(Some(job))
        })
    }

    fn check_pods(&self) -> Result<()> {
        in_parallel(vec![
            ("an image job", Box::new(|| self.check_image_job())),
            ("a deleted Pod", Box::new(|| self.check_deleted_pod())),
            (
                "a log with long lines",
                Box::new(|| self.check_long_lines()),
            ),
            ("a gang of Pods", Box::new(|| self.check_gang())),
            (
                "Pods that stay pending",
                Box::new(|| self.check_pending_pods()),
            ),
        ])?;
        self.cluster
            .kubectl(&["get", "networkpolicy", "quorate-jobs"])?;
        wait("finished Pods are deleted", || {
            Ok(
                (self.cluster.get(&["pods", "-l", "quorate.dev/job"])?["items"] == json!([]))
                    .then_some(()),
            )
        })
    }

    /// The namespace enforces the `restricted` profile.
    fn check_image_job(&self) -> Result<()> {
        let id = self.submit(
            "test -e /var/run/secrets || echo '$(QUORATE_RANK) $$'; exit 3",
            json!({}),
        )?;
        let job = self.wait_job(id, "state", json!("Failed"))?;
        let log = self.client.text(&format!("jobs/{id}/logs"))?;
        ensure!(
            job["exitCode"] == 3 && log == "$(QUORATE_RANK) $$\n",
            "{job} {log}"
        );
        let gang = self.submit(
            "echo rank-$QUORATE_RANK >$QUORATE_OUTPUT_FILE",
            json!({ "replicas": 2, "antiAffinity": "x" }),
        )?;
        let job = self.wait_job(gang, "state", json!("Succeeded"))?;
        ensure!(job["output"] == "rank-0", "{job}");
        Ok(())
    }

    /// The container runtime stores a line in parts of 16 KiB.
    fn check_long_lines(&self) -> Result<()> {
        let id = self.submit(r"printf '%040000d\n\n end\n' 0", json!({}))?;
        self.wait_job(id, "state", json!("Succeeded"))?;
        let log = self.client.text(&format!("jobs/{id}/logs"))?;
        ensure!(
            log == "0".repeat(40_000) + "\n\n end\n",
            "{} bytes, without zeros: {:?}",
            log.len(),
            log.replace('0', "")
        );
        Ok(())
    }

    fn check_deleted_pod(&self) -> Result<()> {
        let id = self.submit(RESUMABLE, json!({}))?;
        self.wait_job(id, "logBytes", json!(8))?;
        self.cluster.kubectl(&[
            "delete",
            "pod",
            "-l",
            &format!("quorate.dev/job={id}"),
            "--wait=false",
        ])?;
        self.wait_job(id, "state", json!("Succeeded"))?;
        let log = self.client.text(&format!("jobs/{id}/logs"))?;
        ensure!(log == "started\nfrom step-7\n", "{log}");
        Ok(())
    }

    fn create_pod(&self, name: &str, labels: &Value, cpu: &Value, mut spec: Value) -> Result<()> {
        (spec["schedulerName"], spec["restartPolicy"]) = (json!("quorate"), json!("Never"));
        spec["securityContext"] =
            json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
        spec["containers"] = json!([{
            "name": "main",
            "image": SHELL_IMAGE,
            "command": ["quorate", "-c", "true"],
            "resources": { "requests": { "cpu": cpu } },
            "securityContext": restricted(),
        }]);
        self.cluster.apply(&json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "labels": labels }, "spec": spec }))
    }

    fn wait_pending(&self, pod: &str, reason: &str) -> Result<()> {
        wait(&format!("{pod} has an event"), || {
            let events = self.cluster.kubectl(&[
                "get",
                "events",
                &format!("--field-selector=involvedObject.name={pod}"),
            ])?;
            ensure!(events.contains(reason), "{events}");
            Ok(Some(()))
        })?;
        ensure!(
            self.cluster.get(&["pod", pod])?["spec"]["nodeName"].is_null(),
            "{pod} was bound"
        );
        Ok(())
    }

    fn check_gang(&self) -> Result<()> {
        let labels = json!({ "quorate.dev/gang": "pair", "quorate.dev/gang-size": "2" });
        let create = |node: &str| {
            self.create_pod(
                node,
                &labels,
                &json!("10m"),
                json!({ "nodeSelector": { "kubernetes.io/hostname": node } }),
            )
        };
        create("node2")?;
        self.wait_pending("node2", "fewer than its 2 Pods")?;
        create("node3")?;
        ["node2", "node3"].into_iter().try_for_each(|node| {
            wait("the Pod has run on its node", || {
                let pod = self.cluster.get(&["pod", node])?;
                Ok(
                    (pod["status"]["phase"] == "Succeeded" && pod["spec"]["nodeName"] == node)
                        .then_some(()),
                )
            })
        })
    }

    /// A Pod of a node's full size does not fit, because another scheduler's Pod runs there.
    fn check_pending_pods(&self) -> Result<()> {
        let spread =
            json!([{ "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule" }]);
        self.create_pod(
            "spread",
            &json!({}),
            &json!("10m"),
            json!({ "topologySpreadConstraints": spread }),
        )?;
        let node =
            self.cluster.within(NAMESPACE).get(&["pod", "demo-job-0"])?["spec"]["nodeName"].take();
        let cpu = self
            .cluster
            .get(&["node", node.as_str().context("no node")?])?["status"]["allocatable"]["cpu"]
            .take();
        self.create_pod(
            "large",
            &json!({}),
            &cpu,
            json!({ "nodeSelector": { "kubernetes.io/hostname": node } }),
        )?;
        self.wait_pending("spread", "does not implement topologySpreadConstraints")?;
        self.wait_pending("large", "it waits in queue team/default")?;
        self.cluster
            .kubectl(&["delete", "pod", "spread", "large"])
            .map(drop)
    }
}
