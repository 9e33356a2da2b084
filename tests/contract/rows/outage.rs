//! A member hangs, a quorum is lost, or a broker or Role is missing: `Degraded` names the cause.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_faults::signal;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "outage",
    hosts: &[HostType::Processes, HostType::Kubernetes],
    sample: &["GeoStore"],
    exempt: &[],
    run,
};

/// The documented bound. It is a sum of timeouts, and depends little on the machine's speed.
const REPORTED_WITHIN: Duration = Duration::from_secs(30);

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (spec, one, majority) = match kind.name {
        "WebApp" => (
            http_probe(host, folder.path()),
            "PodNotReady",
            "PodNotReady",
        ),
        "GeoStore" => (json!({}), "MemberUnavailable", "MemberUnavailable"),
        _ => (json!({}), "MemberUnavailable", "NoLeader"),
    };
    let sole = Resource::new(host, kind, "sole");
    sole.create(Size::Sole, &spec)?;
    check_hang(sole, 1, &[one, majority])?;
    host.delete(kind.name, sole.name)?;

    let replicated = Resource::new(host, kind, "replicated");
    replicated.create(Size::Replicated, &spec)?;
    check_hang(replicated, 1, &[one])?;
    check_hang(replicated, 2, &[majority])?;
    if let Some(broker) = replicated.dependency() {
        check_broker(replicated, broker)?;
    }
    if kind.name == "JobQueue" && host.is_kubernetes() {
        check_role(replicated)?;
    }
    Ok(())
}

/// The kernel answers a WebApp's default TCP probe also for a hung process.
fn http_probe(host: &Host, folder: &std::path::Path) -> Value {
    let server = if host.is_kubernetes() {
        "trap exit TERM; httpd -f -p $PORT -h /etc & wait".to_owned()
    } else {
        let folder = folder.display();
        format!("cd {folder}; touch hosts; exec python3 -m http.server --bind $HOST $PORT")
    };
    json!({
        "command": ["sh", "-c", server],
        "readinessProbe": { "httpGet": { "path": "/hosts", "port": "http" }, "periodSeconds": 2 },
    })
}

fn check_hang(resource: Resource<'_>, count: usize, reasons: &[&str]) -> Result<()> {
    let hung = Hung::first(resource, count)?;
    wait_outage(resource, reasons, &resource.members()?[0].name)?;
    drop(hung);
    resource.wait_settled()
}

fn check_broker(resource: Resource<'_>, broker: Resource<'_>) -> Result<()> {
    let client = resource.client()?;
    wait("the job reads its topic", || client.write("key"))?;
    let hung = Hung::first(broker, 1)?;
    wait_outage(resource, &["ConnectorFailed"], "the broker at")?;
    drop(hung);
    resource.wait_settled()?;
    resource.host.delete(broker.kind.name, broker.name)?;
    wait_outage(resource, &["ConnectorFailed"], "the broker at")?;
    let new = Resource::new(resource.host, resource.kind, "new");
    new.host.apply(&new.manifest(Size::Sole, &json!({})))?;
    wait_outage(new, &["DependencyUnavailable"], broker.name)
}

fn check_role(queue: Resource<'_>) -> Result<()> {
    let namespace = queue.host.namespace();
    let kubectl = |line: String| queue.host.kubectl(&Vec::from_iter(line.split(' ')));
    let account = format!("--serviceaccount={namespace}:{}-job", queue.name);
    let remove_reader = || {
        kubectl(format!(
            "delete clusterrole,clusterrolebinding {namespace} --ignore-not-found"
        ))
    };
    remove_reader()?;
    for object in [
        format!("clusterrole {namespace} --verb=list,watch --resource=nodes,pods"),
        format!("clusterrolebinding {namespace} --clusterrole={namespace} {account}"),
        "role jobs --verb=get,create,delete --resource=pods,pods/binding".to_owned(),
        format!("rolebinding jobs --role=jobs {account}"),
    ] {
        kubectl(format!("create {object}"))?;
    }
    queue.patch(&json!({ "tenants": [{ "name": "default", "namespace": namespace }] }))?;
    queue.wait_settled()?;
    queue.wait_reason("Degraded", "False", "Healthy")?;
    kubectl("delete role jobs".to_owned())?;
    let started = Instant::now();
    let message = queue.wait_reason("Degraded", "True", "KubernetesBackendFailing")?;
    ensure!(
        message.contains(namespace) && message.contains("Role"),
        "{message}"
    );
    ensure_prompt(started)?;
    remove_reader().map(drop)
}

/// Waits until `Degraded` names `subject`, and `Ready` is false for the same reason. The shipped
/// health check of Argo CD reports that as Degraded.
fn wait_outage(resource: Resource<'_>, reasons: &[&str], subject: &str) -> Result<()> {
    let started = Instant::now();
    let has_served = resource.get()?["status"]["stable"].is_object();
    let mut was_forming = false;
    wait(&format!("{reasons:?} names {subject}"), || {
        let (not_ready, _) = resource.expect("Ready", "False")?;
        was_forming |= not_ready == "Forming";
        let (reason, message) = resource.expect("Degraded", "True")?;
        ensure!(
            reason == not_ready && reasons.contains(&reason.as_str()) && message.contains(subject),
            "Ready has {not_ready}, and Degraded has {reason}: {message}"
        );
        Ok(())
    })?;
    ensure!(!(has_served && was_forming), "it was Forming again");
    ensure_prompt(started).with_context(|| format!("{reasons:?}"))
}

fn ensure_prompt(started: Instant) -> Result<()> {
    let delay = started.elapsed();
    ensure!(delay <= REPORTED_WITHIN, "reported after {delay:.0?}");
    Ok(())
}

/// Processes that are stopped until this is dropped.
struct Hung(Vec<i32>);

impl Hung {
    fn first(resource: Resource<'_>, count: usize) -> Result<Self> {
        let mut hung = Self(Vec::new());
        for member in &resource.members()?[..count] {
            let pod = resource.host.get("pods", &member.name)?;
            if resource.host.is_kubernetes() {
                hung.0.extend(container_processes(&pod)?);
            } else {
                hung.0.push(quorate_kind_clients::status::process(&pod)?);
            }
        }
        for pid in &hung.0 {
            signal(*pid, Signal::STOP)?;
        }
        Ok(hung)
    }
}

impl Drop for Hung {
    fn drop(&mut self) {
        for pid in &self.0 {
            // It fails only if the process has exited.
            let _ = signal(*pid, Signal::CONT);
        }
    }
}

/// The test cluster's containers run on this machine, in cgroups that are named by their IDs.
fn container_processes(pod: &Value) -> Result<Vec<i32>> {
    let id = pod["status"]["containerStatuses"][0]["containerID"].as_str();
    let id = id.and_then(|it| it.rsplit('/').next());
    let id = id.filter(|it| !it.is_empty()).context("no container ID")?;
    let pids = std::fs::read_dir("/proc")?.flatten().filter_map(|entry| {
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        let cgroups = std::fs::read_to_string(entry.path().join("cgroup")).ok()?;
        cgroups.contains(id).then_some(pid)
    });
    let pids: Vec<_> = pids.collect();
    ensure!(!pids.is_empty(), "container {id} has no process");
    Ok(pids)
}
