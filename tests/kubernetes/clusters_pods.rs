//! Kubernetes tests of the operator's pod template: port forwarding, zones, placement, restarts and OpenShift's admission.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_plan::{ZONE, ZONE_ANNOTATION};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::cluster::{Cluster, RunningCluster, lock_machine, skipped, wait};
use crate::credentials::insecure;
use crate::install::{SYSTEM, install_crds, install_operator_chart};
use crate::pods::process;
use crate::resource::Resource;
use crate::stages::stage;

const RAFT_EXAMPLE: &str = "examples/raft-cluster.yaml";
const TIMEOUT: Duration = Duration::from_secs(5);
const RESTARTS: usize = 10;

/// A request that a port answers, and a part of its response.
type Exchange = (&'static [u8], &'static str);

const HTTP: Exchange = (
    b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
    "HTTP/1.1 ",
);
const REDIS: Exchange = (b"*1\r\n$4\r\nPING\r\n", "+PONG");
/// Metadata v1 without topics. The response has the host and the rack of each broker.
const KAFKA_METADATA: &[u8] = b"\0\0\0\x0e\0\x03\0\x01\0\0\0\x01\xff\xff\0\0\0\0";

/// The API server checks owner references as OpenShift's does, so every step also tests the operator's rights under that plugin.
#[test]
#[ignore = "make soak PART=kubernetes/operator"]
fn pods_are_reachable_placed_and_restarted_as_documented() -> Result<()> {
    if skipped("pods on known nodes") {
        return Ok(());
    }
    let _lock = lock_machine();
    let cluster = RunningCluster::up_with(&["--enforce-owner-references"])?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let cluster = cluster.create_namespace("pods")?;
    stage("every kind", || every_kind_answers_on_loopback(&cluster))?;
    stage("restarts", || restarts_refuse_no_connection(&cluster))?;
    stage("spread", || required_spread_is_enforced(&cluster))?;
    stage("OpenShift", || openshift_gets_no_fixed_ids(&cluster))
}

fn resource(cluster: &Cluster, kind: &'static str, name: &'static str) -> Resource {
    Resource {
        cluster: cluster.clone(),
        kind,
        name,
    }
}

fn every_kind_answers_on_loopback(cluster: &Cluster) -> Result<()> {
    let raft = resource(cluster, "raftcluster", "demo")
        .create_from_example(RAFT_EXAMPLE, insecure(json!({})))?;
    forwards(cluster, "service/demo-rcl-client", 7070, HTTP)?;
    forwards(cluster, "demo-rcl-0", 7073, HTTP)?;
    let admin = PortForward::start(cluster, "demo-rcl-0", 7072)?.exchange(HTTP);
    ensure!(admin.is_err(), "the admin port listens on loopback");
    // This is the step of IOChaos that a read-only parent directory fails.
    let ip = &raft.members()?["demo-rcl-0"].address;
    let pid = process(
        "quorate-raft-cluster",
        &format!("QUORATE_BIND_ADDRESS={ip}"),
    )?;
    let pid = pid.context("the member has no process")?;
    std::fs::create_dir(format!("/proc/{pid}/root/var/lib/__chaosfs__quorate__"))?;
    raft.delete()?;

    let limiter = resource(cluster, "ratelimiter", "demo");
    let limiter = limiter.create_from_example("examples/rate-limiter.yaml", insecure(json!({})))?;
    for (port, exchange) in [(8081, HTTP), (6379, REDIS), (7073, HTTP)] {
        forwards(cluster, "demo-rlm-0", port, exchange)?;
    }
    limiter.delete()?;

    let spec = insecure(json!({ "mode": "Cluster", "replicas": 2, "memory": "64Mi" }));
    let cache =
        resource(cluster, "cache", "demo").create_from_example("examples/cache.yaml", spec)?;
    let client_info = (&b"CLIENT INFO\r\n"[..], "laddr=127.0.0.1:6379");
    for (port, exchange) in [(6379, client_info), (7070, HTTP), (7073, HTTP)] {
        forwards(cluster, "demo-che-0", port, exchange)?;
    }
    members_know_their_zone(&cache)?;
    cache.delete()?;

    let log = resource(cluster, "commitlog", "demo");
    let log = log.create_from_example(
        "examples/commit-log.yaml",
        insecure(json!({ "brokers": 3 })),
    )?;
    for port in [7070, 7073] {
        forwards(cluster, "demo-clg-0", port, HTTP)?;
    }
    for zone in members_know_their_zone(&log)? {
        let forward = PortForward::start(cluster, "demo-clg-0", 9092)?;
        forward.exchange((KAFKA_METADATA, &format!("\0\x02{zone}")))?;
    }
    a_node_without_a_zone_ends_the_wait(&log)?;
    log.delete()
}

/// Returns the zones.
fn members_know_their_zone(resource: &Resource) -> Result<BTreeSet<String>> {
    let cluster = &resource.cluster;
    let mut zones = BTreeSet::new();
    for (name, member) in resource.members()? {
        let labels = &cluster.get(&["pod", &name])?["metadata"]["labels"];
        ensure!(labels[ZONE].is_null(), "Kubernetes supplied the zone");
        let node = cluster.get(&["node", &member.node])?;
        let zone = node["metadata"]["labels"][ZONE].as_str();
        let zone = zone.context("the node has no zone")?.to_owned();
        let log = cluster.kubectl(&["logs", &name])?;
        let line = log.lines().find(|line| line.contains("read the zone file"));
        ensure!(line.is_some_and(|line| line.contains(&zone)), "{log}");
        zones.insert(zone);
    }
    ensure!(zones.len() == 3, "{zones:?}");
    Ok(zones)
}

fn a_node_without_a_zone_ends_the_wait(resource: &Resource) -> Result<()> {
    let (cluster, pod) = (&resource.cluster, "demo-clg-2");
    cluster.kubectl(&["label", "nodes", "--all", &format!("{ZONE}-")])?;
    resource.replace(pod)?;
    cluster.wait_pod(pod, "True")?;
    let annotations = &cluster.get(&["pod", pod])?["metadata"]["annotations"];
    ensure!(annotations[ZONE_ANNOTATION] == "-", "{annotations}");
    let log = cluster.kubectl(&["logs", pod])?;
    ensure!(!log.contains("the zone file"), "{log}");
    Ok(())
}

fn restarts_refuse_no_connection(cluster: &Cluster) -> Result<()> {
    // The test reaches the Service proxy only through a node port.
    let spec = insecure(json!({ "service": { "type": "NodePort" } }));
    let raft =
        resource(cluster, "raftcluster", "restarts").create_from_example(RAFT_EXAMPLE, spec)?;
    let service = cluster.get(&["service", "restarts-rcl-client"])?;
    let node = cluster.get(&["node", "node1"])?;
    let ip = node["status"]["addresses"][0]["address"].as_str();
    let port = &service["spec"]["ports"][0]["nodePort"];
    let address: SocketAddr = format!("{}:{port}", ip.context("no address")?).parse()?;
    wait("the Service answers", || exchange(address, HTTP).map(Some))?;
    let done = AtomicBool::new(false);
    let (restarted, results) = std::thread::scope(|scope| {
        let client = scope.spawn(|| {
            let mut results = Vec::new();
            while !done.load(Ordering::Relaxed) {
                results.push(exchange(address, HTTP));
                std::thread::sleep(Duration::from_millis(10));
            }
            results
        });
        let restarted = (0..RESTARTS).try_for_each(|round| {
            let pod = format!("restarts-rcl-{}", round % 3);
            raft.replace(&pod)?;
            cluster.wait_pod(&pod, "True")?;
            raft.wait_ready()
        });
        done.store(true, Ordering::Relaxed);
        (restarted, client.join().unwrap())
    });
    restarted?;
    let total = results.len();
    let failed: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    println!("{} of {total} connections failed", failed.len());
    ensure!(failed.is_empty(), "{failed:#?}");
    raft.delete()
}

fn required_spread_is_enforced(cluster: &Cluster) -> Result<()> {
    cluster.kubectl(&["label", "nodes", "node1", "node2", "pool=small"])?;
    let pods =
        |spread: &str| json!({ "pods": { "spread": spread, "nodeSelector": { "pool": "small" } } });
    let nodes = |resource: &Resource| -> Result<BTreeSet<String>> {
        Ok(resource
            .members()?
            .into_values()
            .map(|pod| pod.node)
            .collect())
    };

    let new = resource(cluster, "raftcluster", "new");
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "new" }, "spec": pods("Required"),
    }))?;
    wait_degraded(&new, "PodUnschedulable")?;
    let placed = nodes(&new)?;
    ensure!(placed.iter().eq(["", "node1", "node2"]), "{placed:?}");

    let old = resource(cluster, "raftcluster", "old")
        .create_from_example(RAFT_EXAMPLE, pods("Preferred"))?;
    old.patch(&pods("Required"))?;
    let message = wait_degraded(&old, "SpreadViolated")?;
    old.wait_ready()?;
    ensure!(nodes(&old)?.iter().eq(["node1", "node2"]));

    cluster.kubectl(&["label", "nodes", "node3", "pool=small"])?;
    // Follow the advice at once, before the operator moves a member itself.
    let (_, advice) = message
        .split_once("delete the pod ")
        .context("the message names no pod to delete")?;
    old.replace(advice.split(' ').next().unwrap_or_default())?;
    new.wait_ready()?;
    wait("every pod has required anti-affinity", || {
        let pods = cluster.items(&["pods"], &old.selector())?;
        let has_rule = |pod: &&Value| {
            let anti = &pod["spec"]["affinity"]["podAntiAffinity"];
            anti["requiredDuringSchedulingIgnoredDuringExecution"].is_array()
        };
        let pods = pods.as_array().into_iter().flatten();
        Ok((pods.filter(has_rule).count() == 3).then_some(()))
    })?;
    old.wait_ready()?;
    wait_degraded(&old, "Healthy")?;
    ensure!(nodes(&old)?.len() == 3);
    new.delete()?;
    old.delete()
}

/// Waits until the condition Degraded has this reason, and returns its message.
fn wait_degraded(resource: &Resource, reason: &str) -> Result<String> {
    wait(&format!("{} reports {reason}", resource.name), || {
        let resource = resource.resource()?;
        let degraded = condition(&resource, "Degraded").context("no condition yet")?;
        ensure!(degraded.1 == reason, "{degraded:?}");
        Ok(Some(degraded.2.to_owned()))
    })
}

/// A CRD stands in for OpenShift's API group. Nothing here assigns IDs, so the member runs as the image's user.
fn openshift_gets_no_fixed_ids(cluster: &Cluster) -> Result<()> {
    cluster.apply(&json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "securitycontextconstraints.security.openshift.io" },
        "spec": {
            "group": "security.openshift.io", "scope": "Cluster",
            "names": { "kind": "SecurityContextConstraints", "plural": "securitycontextconstraints" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": { "type": "object" } } }],
        },
    }))?;
    let operators = "--selector=app.kubernetes.io/name=quorate-operator";
    cluster
        .within(SYSTEM)
        .kubectl(&["delete", "pods", operators])?;
    resource(cluster, "raftcluster", "openshift")
        .create_from_example(RAFT_EXAMPLE, json!({ "members": 1 }))?;
    let security = &cluster.get(&["pod", "openshift-rcl-0"])?["spec"]["securityContext"];
    let ids = ["runAsUser", "runAsGroup", "fsGroup"];
    ensure!(ids.iter().all(|id| security[id].is_null()), "{security}");
    Ok(())
}

fn forwards(cluster: &Cluster, target: &str, port: u16, exchange: Exchange) -> Result<()> {
    let result = PortForward::start(cluster, target, port)?.exchange(exchange);
    result.with_context(|| format!("kubectl port-forward {target} {port}"))
}

/// Sends a request on a new connection, and reads until the response contains `expected`.
fn exchange(address: SocketAddr, (request, expected): (&[u8], &str)) -> Result<()> {
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(request)?;
    let (mut response, mut buffer) = (String::new(), [0; 4096]);
    while !response.contains(expected) {
        let read = stream.read(&mut buffer);
        let read = read.with_context(|| format!("no {expected:?} in {response:?}"))?;
        ensure!(read > 0, "closed, with no {expected:?} in {response:?}");
        response += &String::from_utf8_lossy(&buffer[..read]);
    }
    Ok(())
}

/// A running `kubectl port-forward`.
struct PortForward {
    kubectl: Child,
    output: tempfile::NamedTempFile,
}

impl PortForward {
    fn start(cluster: &Cluster, target: &str, port: u16) -> Result<Self> {
        let output = tempfile::NamedTempFile::new()?;
        let arguments = [
            "port-forward",
            "--address=127.0.0.1",
            target,
            &format!(":{port}"),
        ];
        let kubectl = cluster.spawn(&arguments, output.path())?;
        Ok(Self { kubectl, output })
    }

    fn exchange(&self, request: (&[u8], &str)) -> Result<()> {
        let address = wait("kubectl forwards a port", || {
            let output = std::fs::read_to_string(self.output.path())?;
            let mut words = output.split_whitespace();
            Ok(words.find_map(|word| word.parse().ok()))
        })?;
        exchange(address, request)
    }
}

impl Drop for PortForward {
    fn drop(&mut self) {
        let _ = self.kubectl.kill();
        let _ = self.kubectl.wait();
    }
}
