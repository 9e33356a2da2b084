//! Long-running Kubernetes test (`make soak`): upgrades the operator and the resources of the previous release, under client
//! load.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_plan::ROLLOUT;
use quorate_testkit::geo_store::GeoWorkload;
use quorate_testkit::kv_store::KvWorkload;
use quorate_testkit::raft_cluster::ClientOptions;
use quorate_testkit::release::{Build, Host, Release, Upgrade, pod_uids};
use quorate_testkit::{Load, Workload, cache, commit_log, rate_limiter};
use serde_json::{Value, json};

use crate::cluster::{Cluster, NAMESERVER, RunningCluster, load_image, lock_machine};
use crate::install::{SYSTEM, path, wait_for_crds};
use crate::raft_fixture::curl;
use crate::resource::Resource;
use crate::stages::{Scenario, in_parallel, stage};
use crate::stream_processor::start_pipeline;

const NEW_IMAGE: &str = "quorate.local/quorate:dev";
const OLD_IMAGE: &str = "quorate.local/quorate:released";
/// The clients' pause between operations: they share two cores with the cluster.
const CLIENT_PAUSE: Duration = Duration::from_millis(100);
/// The kinds that share a cluster. Two cores are too few for all of them under load.
const BATCHES: [&[&str]; 2] = [
    &["raft-cluster", "cache", "rate-limiter", "commit-log"],
    &["geo-store", "kv-store", "stream-processor"],
];

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/kubernetes"]
fn every_kind_is_upgraded_from_the_previous_release() -> Result<()> {
    let _lock = lock_machine();
    let build = Release::previous(Path::new(&path("")))?.build()?;
    BATCHES
        .iter()
        .try_for_each(|apps| upgrade_batch(&build, apps))
}

fn upgrade_batch(build: &Build, apps: &[&str]) -> Result<()> {
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    load_image(&[])?;
    load_release(build)?;
    let manifest = std::fs::read_to_string(build.source("examples/operator.yaml"))?;
    let crds = build.source("crds").display().to_string();
    install_operator(&cluster, &crds, &manifest.replace(NEW_IMAGE, OLD_IMAGE))?;

    let namespace = cluster.create_namespace("upgraded")?;
    let running = start_resources(&namespace, apps)?;
    ensure!(
        running.len() == apps.len(),
        "one of {apps:?} was not started"
    );
    let services = || namespace.items(&["services"], "app.kubernetes.io/managed-by=quorate");
    let before = cluster_ips(&services()?);
    let pods = running.iter().map(|(resource, _)| pod_uids(resource));
    let pods = pods.collect::<Result<Vec<_>>>()?;
    stage("the operator is upgraded", || {
        let manifest = std::fs::read_to_string(path("examples/operator.yaml"))?;
        install_operator(&cluster, &path("crds"), &manifest)
    })?;
    let scenarios = running
        .into_iter()
        .zip(pods)
        .map(|((resource, load), pods)| -> Scenario<'_> {
            (
                resource.kind,
                Box::new(move || upgrade(&resource, &pods, load)),
            )
        });
    in_parallel(scenarios.collect())?;
    let after = cluster_ips(&services()?);
    ensure!(
        before == after,
        "Services changed from {before:?} to {after:?}"
    );
    if apps.contains(&"raft-cluster") {
        the_raft_cluster_answers_by_service_name(&namespace)?;
    }
    Ok(())
}

/// Loads an image of the release's binaries.
fn load_release(build: &Build) -> Result<()> {
    let mut arguments = ["--tag", OLD_IMAGE, "--alone"].map(String::from).to_vec();
    for entry in std::fs::read_dir(build.binary(""))? {
        let entry = entry?;
        let (name, file) = (entry.file_name(), entry.path());
        // The pod network has an image of its own.
        if name != quorate_cluster::pod_network::NAME {
            arguments.push(format!("--bin={}={}", name.display(), file.display()));
        }
    }
    load_image(&arguments.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Definitions first, then the operator, as docs/operate/upgrades.md says.
fn install_operator(cluster: &Cluster, crds: &str, manifest: &str) -> Result<()> {
    cluster.kubectl(&["apply", "--server-side", "-f", crds])?;
    wait_for_crds(cluster)?;
    let system = cluster.within(SYSTEM);
    system.apply_text(manifest)?;
    let rollout = [
        "rollout",
        "status",
        "deployment/quorate-operator",
        "--timeout=180s",
    ];
    system.kubectl(&rollout).map(drop)
}

/// One resource of each of these kinds, with its clients.
fn start_resources(cluster: &Cluster, apps: &[&str]) -> Result<Vec<(Resource, Load)>> {
    let nameserver = Some(NAMESERVER.into());
    let raft_clients = ClientOptions {
        pause: CLIENT_PAUSE,
        ..ClientOptions::default()
    };
    let cache_spec = json!({
        "mode": "Cluster", "shards": 1, "replicas": 2, "memory": "64Mi", "replication": { "acknowledge": "Replica" },
    });
    let cache_clients = cache::Clients {
        pause: CLIENT_PAUSE / 2,
        nameserver,
    };
    let limiter_clients = rate_limiter::RateLimitWorkload {
        pause: 2 * CLIENT_PAUSE,
        faults: 0,
    };
    let log_clients = commit_log::Numbers {
        pause: CLIENT_PAUSE,
        nameserver,
        poll_interval: Duration::from_secs(1),
    };
    let geo_clients = GeoWorkload {
        pause: CLIENT_PAUSE,
        ..GeoWorkload::default()
    };
    let kv_clients = KvWorkload {
        pause: CLIENT_PAUSE,
        ..KvWorkload::default()
    };
    let (at, limiter_spec) = ((cluster, apps), rate_limiter::spec());
    let started = [
        start(at, ("raftcluster", "raft-cluster"), json!({}), raft_clients)?,
        start(at, ("cache", "cache"), cache_spec, cache_clients)?,
        start(
            at,
            ("ratelimiter", "rate-limiter"),
            limiter_spec,
            limiter_clients,
        )?,
        start(
            at,
            ("commitlog", "commit-log"),
            json!({ "brokers": 3 }),
            log_clients,
        )?,
        start(at, ("geostore", "geo-store"), json!({}), geo_clients)?,
        start(at, ("kvstore", "kv-store"), json!({}), kv_clients)?,
        start_stream_processor(at)?,
    ];
    Ok(started.into_iter().flatten().collect())
}

fn start_stream_processor(
    (cluster, apps): (&Cluster, &[&str]),
) -> Result<Option<(Resource, Load)>> {
    if !apps.contains(&"stream-processor") {
        return Ok(None);
    }
    // The request is also its share of a saturated machine: with less than the other kinds, its brokers elect no leader.
    let resources = json!({ "requests": { "cpu": "200m", "memory": "128Mi" } });
    let common = json!({ "image": OLD_IMAGE, "resources": resources });
    let (resource, clients) = start_pipeline(cluster, &common)?;
    let load = Load::start_slow(resource.kind, resource.endpoints()?, clients)?;
    Ok(Some((resource, load)))
}

fn start(
    (cluster, apps): (&Cluster, &[&str]),
    (kind, app): (&'static str, &str),
    mut spec: Value,
    clients: impl Workload,
) -> Result<Option<(Resource, Load)>> {
    if !apps.contains(&app) {
        return Ok(None);
    }
    let resource = Resource {
        cluster: cluster.clone(),
        kind,
        name: "demo",
    };
    spec["image"] = json!(OLD_IMAGE);
    // The examples may have fields that the release lacks.
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": api_kind(kind)?, "metadata": { "name": resource.name }, "spec": spec,
    }))?;
    resource.wait_ready()?;
    let load = Load::start_slow(kind, resource.endpoints()?, clients)?;
    Ok(Some((resource, load)))
}

fn api_kind(singular: &str) -> Result<&'static str> {
    let mut names = quorate_plan::kinds().iter().map(|kind| kind.names());
    Ok(&names
        .find(|it| it.singular == singular)
        .context("no such kind")?
        .kind)
}

fn upgrade(resource: &Resource, pods: &BTreeMap<String, String>, load: Load) -> Result<()> {
    let upgrade = Upgrade {
        host: resource,
        old_image: OLD_IMAGE,
        new_image: NEW_IMAGE,
        members: pods.len(),
        canaries: 1,
    };
    upgrade.keep_clients(pods, &|step, run| {
        resource.measure_fault(&load, step, run).map(drop)
    })?;
    load.finish(&resource.endpoints()?)
}

/// Each Service's name and address.
fn cluster_ips(services: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let services = services.as_array().into_iter().flatten();
    services
        .map(|it| {
            (
                text(&it["metadata"]["name"]),
                text(&it["spec"]["clusterIP"]),
            )
        })
        .collect()
}

/// Members check the Host header, so they must know the name that the release gave the Service.
fn the_raft_cluster_answers_by_service_name(cluster: &Cluster) -> Result<()> {
    let service = "demo-rcl-client";
    let selector = format!("kubernetes.io/service-name={service}");
    let addresses = "jsonpath={.items[*].endpoints[*].addresses[0]}";
    let addresses =
        cluster.kubectl(&["get", "endpointslices", "-l", &selector, "-o", addresses])?;
    ensure!(
        addresses.split(' ').count() == 3,
        "{service} leads to {addresses}"
    );
    let url = format!("http://{service}.{}.svc:7070/kv?limit=1", cluster.namespace);
    for address in addresses.split(' ') {
        let page = curl(&["--connect-to", &format!("::{address}:"), &url])?;
        ensure!(page.contains("\"entries\":[{"), "{page}");
    }
    Ok(())
}

impl Host for Resource {
    fn resource(&self) -> Result<Value> {
        Resource::resource(self)
    }

    fn pods(&self) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(
            self.cluster.items(&["pods"], &self.selector())?,
        )?)
    }

    fn claims(&self) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(
            self.cluster.items(&["pvc"], &self.selector())?,
        )?)
    }

    fn patch(&self, spec: &Value) -> Result<()> {
        Resource::patch(self, spec)
    }

    fn rollout(&self, command: &str) -> Result<()> {
        let resource = Resource::resource(self)?;
        let since = resource["status"]["rollout"]["progress"]["since"].as_str();
        let annotation = format!("{ROLLOUT}={command} {}", since.context("no rollout")?);
        let annotate = ["annotate", "--overwrite", self.kind, self.name, &annotation];
        self.cluster.kubectl(&annotate).map(drop)
    }

    fn delete_pod(&self, name: &str) -> Result<()> {
        self.replace(name)
    }
}
