//! Members are slow: `Ready` does not flap, and backups, rollouts and a WebApp's start finish.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_faults::{FaultFs, Injector, LocalInjector};
use quorate_lab_plan::{Fault, FaultAction};
use quorate_resource_client::restart_patch;
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, kinds, wait};

pub const CPU: Row = Row {
    name: "slow-cpu",
    hosts: &[HostType::Processes, HostType::Kubernetes],
    sample: &["RaftCluster"],
    exempt: &[],
    run: slow_cpu,
};

pub const DISK: Row = Row {
    name: "slow-disk",
    hosts: &[HostType::Processes],
    sample: &[],
    exempt: &[("WebApp", "it has no volume")],
    run: slow_disk,
};

const WRITES: usize = 5;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

fn slow_cpu(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let resource = Resource::new(host, kind, "demo");
    if host.is_kubernetes() {
        let limit = json!({ "resources": { "limits": { "cpu": "100m" } } });
        resource.create(Size::Replicated, &limit)?;
        return check(resource);
    }
    check_under(resource, FaultAction::CpuPressure { workers: 9 })
}

fn slow_disk(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let volumes = host.api.state_dir().context("no state folder")?.volumes();
    std::fs::create_dir_all(&volumes)?;
    let _mount = FaultFs::mount(&volumes)?;
    let action = FaultAction::DiskSlow {
        delay: Duration::from_millis(500),
        methods: vec!["fsync".into(), "fsyncdir".into()],
    };
    let result = check_under(Resource::new(host, kind, "demo"), action);
    if result.is_err() {
        host.print_diagnostics();
    }
    // The members must exit before their volumes are unmounted.
    host.up = None;
    result
}

fn check_under(resource: Resource<'_>, action: FaultAction) -> Result<()> {
    let host = resource.host;
    let backup = json!({ "volume": { "claimName": "backups" } });
    let spec = match resource.kind.name {
        // Only a standalone Cache has backups.
        "Cache" | "RateLimiter" | "WebApp" => json!({}),
        _ => json!({ "backup": backup }),
    };
    resource.create(Size::Replicated, &spec)?;
    let injector = LocalInjector::new(host.api.clone(), &resource.get()?)?;
    let members = resource.members()?.into_iter().map(|it| it.name);
    let fault = host.block_on(injector.inject(&Fault::new(action, members)))?;
    check(resource)?;
    let effect = host.block_on(fault.heal())?;
    ensure!(effect.is_some(), "the fault had no effect");
    Ok(())
}

fn check(resource: Resource<'_>) -> Result<()> {
    std::thread::scope(|scope| {
        let work = scope.spawn(|| serve(resource));
        while !work.is_finished() {
            resource.expect("Ready", "True").context("Ready flapped")?;
            std::thread::sleep(SAMPLE_INTERVAL);
        }
        work.join().expect("the client does not panic")
    })?;
    let old = pod_uids(resource)?;
    resource.patch(&restart_patch())?;
    resource.wait_settled()?;
    let new = pod_uids(resource)?;
    ensure!(!new.iter().any(|it| old.contains(it)), "a pod was kept");
    serve_requests(resource, "after")
}

fn pod_uids(resource: Resource<'_>) -> Result<Vec<Value>> {
    let pods = resource.pods()?.into_iter();
    Ok(pods.map(|pod| pod["metadata"]["uid"].clone()).collect())
}

fn serve(resource: Resource<'_>) -> Result<()> {
    let Resource { host, kind, name } = resource;
    serve_requests(resource, "before")?;
    if resource.get()?["spec"]["backup"].is_object() {
        let target = format!("{}/{name}", kind.name.to_ascii_lowercase());
        host.quorate(&["backup", "create", &target])?;
    }
    if kind.data.is_some() {
        let uses = json!({ "uses": [{ "kind": kind.name, "name": name }] });
        Resource::new(host, kinds::named("WebApp"), "app").create(Size::Sole, &uses)?;
    }
    Ok(())
}

fn serve_requests(resource: Resource<'_>, prefix: &str) -> Result<()> {
    let client = resource.client()?;
    if resource.kind.data.is_none() {
        return wait("it serves", || client.ping());
    }
    for key in (0..WRITES).map(|index| format!("{prefix}{index}")) {
        wait(&format!("{key} is written"), || client.write(&key))?;
        ensure!(wait("it is read", || client.has(&key))?, "{key} is missing");
    }
    Ok(())
}
