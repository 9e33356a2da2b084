//! Clients cannot drive a member beyond its memory request.
//!
//! `main.py` loads every client listener, and checks the member's memory budget. This file creates
//! the resource, and checks that no member has ended.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::MemoryCgroup;
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "memory",
    hosts: &[HostType::Processes],
    // Each of the other kinds takes a minute or more.
    sample: &["RateLimiter", "JobQueue", "StreamProcessor"],
    exempt: &[("WebApp", "the application serves its own clients")],
    run,
};

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/contract/rows/memory/main.py"
);

/// Runs the smallest loads that fill the budget.
fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    load(create(host, kind, "small")?, "small")
}

/// Runs the full loads, with each member in a cgroup whose limit is a quarter above its request.
/// The caller drops `cgroups` after the members have ended.
pub fn run_in_cgroups(
    host: &Host,
    kind: &'static Kind,
    cgroups: &mut Vec<MemoryCgroup>,
) -> Result<()> {
    let resource = create(host, kind, "full")?;
    for process in processes(resource)? {
        cgroups.push(MemoryCgroup::create(process.pid, process.request * 5 / 4)?);
    }
    let loaded = load(resource, "full");
    let kills = cgroups.iter().map(MemoryCgroup::oom_kills);
    let kills = kills.sum::<Result<u64>>()?;
    ensure!(kills == 0, "{kills} members were killed at their limit");
    loaded
}

fn create<'a>(host: &'a Host, kind: &'static Kind, scale: &str) -> Result<Resource<'a>> {
    let output = script("spec", kind, scale).output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{stderr}");
    let resource = Resource::new(host, kind, "loaded");
    resource.create(Size::Sole, &serde_json::from_slice(&output.stdout)?)?;
    let client = resource.client()?;
    wait("it takes writes", || client.write("first"))?;
    Ok(resource)
}

fn load(resource: Resource<'_>, scale: &str) -> Result<()> {
    let mut target = describe(resource)?;
    if let Some(dependency) = resource.dependency() {
        target["dependency"] = describe(dependency)?;
    }
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, target.to_string())?;
    let mut command = script("load", resource.kind, scale);
    let status = command.arg(file.path()).status()?;
    let up = resource.host.up.as_ref();
    up.context("the row needs processes")?
        .ensure_no_restarts()?;
    ensure!(status.success(), "a load has failed; see the lines above");
    Ok(())
}

fn script(verb: &str, kind: &Kind, scale: &str) -> Command {
    let mut command = Command::new("python3");
    command.args(["-B", SCRIPT, verb, kind.name, scale]);
    command
}

/// The script's input: the binding, and each member's process and ports.
fn describe(resource: Resource<'_>) -> Result<Value> {
    let client = resource.client()?;
    let mut members = Vec::new();
    for (member, process) in resource.members()?.iter().zip(processes(resource)?) {
        let listener = client.listener(member, "client")?;
        let ports = member.ports.keys().map(|it| (it, member.port(it)));
        members.push(json!({
            "name": member.name, "pid": process.pid, "request": process.request,
            "ip": listener.address.ip().to_string(), "server_name": listener.server_name,
            "ports": BTreeMap::from_iter(ports),
        }));
    }
    Ok(json!({ "binding": client.binding, "members": members }))
}

struct Process {
    pid: i32,
    /// The pod's memory request in bytes.
    request: u64,
}

/// The process of each of [`Resource::members`], in their order.
fn processes(resource: Resource<'_>) -> Result<Vec<Process>> {
    let mut processes = Vec::new();
    for member in resource.members()? {
        let pod = resource.host.get("pods", &member.name)?;
        let pid = pod["metadata"]["annotations"]["quorate.dev/pid"].as_str();
        let request = &pod["spec"]["containers"][0]["resources"]["requests"]["memory"];
        let mebibytes = request.as_str().and_then(|it| it.strip_suffix("Mi"));
        let mebibytes = mebibytes.with_context(|| format!("the request {request} is not in Mi"))?;
        processes.push(Process {
            pid: pid.context("the pod has no process")?.parse()?,
            request: mebibytes.parse::<u64>()? << 20,
        });
    }
    Ok(processes)
}
