//! Benchmark: the operator's CPU time and memory with many idle, paused or stuck RaftClusters of three members. The API server
//! and the controllers are real, and the pods are simulated. It asserts no speed. docs/operator.md has the command and results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use kube::api::{
    ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
};
use kube::{Api, Client};
use quorate_world::condition;
use serde_json::json;
use tokio::time::sleep;

use crate::cluster::{Cluster, RunningCluster, lock_machine, skipped};
use crate::demo::curl;
use crate::install::install_crds;
use crate::objects::config;
use crate::simulated::{CLASS, Kubelet, SCHEDULER};

#[path = "../../src/bench/usage.rs"]
mod usage;

/// The numbers of resources, ascending and separated by commas.
const COUNTS: (&str, &str) = ("QUORATE_MANY_COUNTS", "100,1000");
/// The length of each measurement. The default includes one resync of every resource.
const SECONDS: (&str, &str) = ("QUORATE_MANY_SECONDS", "310");
/// The operator binary, instead of the one that was built with this test.
const OPERATOR: &str = "QUORATE_MANY_OPERATOR";

/// Time for the backoff to reach its maximum.
const WARM_UP: Duration = Duration::from_secs(30);
/// Against hangs.
const DEADLINE: Duration = Duration::from_secs(1800);
const LISTEN: &str = "127.77.0.1:8080";

/// What the resources are doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Ready, without clients.
    Idle,
    /// The same with `spec.paused`.
    Paused,
    /// Their claims get no volumes, so no pod starts.
    Stuck,
}

#[test]
#[ignore = "a benchmark: make soak PART=many"]
fn many_clusters_idle_or_paused_benchmark() -> Result<()> {
    benchmark(&[State::Idle, State::Paused])
}

#[test]
#[ignore = "a benchmark: make soak PART=stuck"]
fn many_clusters_stuck_benchmark() -> Result<()> {
    benchmark(&[State::Stuck])
}

fn benchmark(states: &[State]) -> Result<()> {
    let _lock = lock_machine();
    if skipped("nodes and pods are simulated") {
        return Ok(());
    }
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    tokio::runtime::Runtime::new()?.block_on(measure_all(&cluster, states))
}

fn setting((variable, default): (&str, &str)) -> Result<Vec<usize>> {
    let text = std::env::var(variable).unwrap_or_else(|_| default.to_owned());
    let numbers: Result<_, _> = text.split(',').map(str::parse).collect();
    numbers.with_context(|| format!("{variable}={text}"))
}

async fn measure_all(cluster: &Cluster, states: &[State]) -> Result<()> {
    let window = Duration::from_secs(setting(SECONDS)?[0].try_into()?);
    let client = Client::try_from(config(&cluster.kubeconfig).await?)?;
    // Only the simulated kubelet provisions volumes of the class.
    let (_kubelet, scheduler) = match states {
        [State::Stuck] => (None, "default-scheduler"),
        _ => (Some(Kubelet::start(&client).await?), SCHEDULER),
    };
    let operator = Operator::start(&cluster.kubeconfig)?;
    let kind = GroupVersionKind::gvk("quorate.dev", "v1alpha1", "RaftCluster");
    let resources = Api::namespaced_with(client, "default", &ApiResource::from_gvk(&kind));

    for count in setting(COUNTS)? {
        make(&resources, count, scheduler).await?;
        for &state in states {
            enter(&resources, count, state).await?;
            sleep(WARM_UP).await;
            println!(
                "{count} resources, {state:?}: {}",
                measure(&operator, window).await?
            );
        }
    }
    Ok(())
}

async fn measure(operator: &Operator, window: Duration) -> Result<String> {
    let (before, cpu, started) = (counters()?, operator.cpu()?, Instant::now());
    let mut rss = 0;
    while started.elapsed() < window {
        sleep(Duration::from_secs(1)).await;
        rss = rss.max(operator.rss()?);
    }
    let (cpu, seconds) = (operator.cpu()? - cpu, started.elapsed().as_secs_f64());
    let millicores = 1000.0 * cpu.as_secs_f64() / seconds;
    let mut text = format!(
        "{millicores:.1} millicores, {:.1} MiB peak RSS, over {seconds:.0} s",
        mebibytes(rss)
    );
    for (name, total) in counters()? {
        let increase = total - before.get(&name).copied().unwrap_or(0.0);
        if increase > 0.0 {
            text += &format!("\n  {name}: {:.2} per second", increase / seconds);
        }
    }
    Ok(text)
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// The shipped binary, in a process of its own.
struct Operator(Child);

impl Drop for Operator {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Operator {
    fn start(kubeconfig: &Path) -> Result<Self> {
        let built =
            Path::new(env!("CARGO_BIN_EXE_quorate-xtask")).with_file_name("quorate-operator");
        let program = std::env::var_os(OPERATOR).map_or(built, PathBuf::from);
        println!("measuring {}", program.display());
        let child = Command::new(&program)
            .args(["--identity", "many", "--lease-namespace", "default"])
            .args(["--listen", LISTEN, "--log", "warn"])
            .env("KUBECONFIG", kubeconfig)
            .stdin(Stdio::null())
            .spawn();
        Ok(Self(child.with_context(|| {
            format!("{}: build it first", program.display())
        })?))
    }

    fn pid(&self) -> [i32; 1] {
        [i32::try_from(self.0.id()).unwrap()]
    }

    fn cpu(&self) -> Result<Duration> {
        usage::cpu(&self.pid())
    }

    fn rss(&self) -> Result<u64> {
        usage::rss_max(&self.pid())
    }
}

/// The operator's counts of reconciles and API requests, by series.
fn counters() -> Result<BTreeMap<String, f64>> {
    let metrics = curl(&[&format!("http://{LISTEN}/metrics")])?;
    let names = [
        "api_requests_total",
        "reconcile_duration_seconds_count",
        "reconciles_skipped_total",
    ];
    let lines = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("quorate_operator_"));
    lines
        .filter(|line| names.iter().any(|name| line.starts_with(name)))
        .map(|line| {
            let (series, value) = line.rsplit_once(' ').context("malformed sample")?;
            Ok((series.to_owned(), value.parse()?))
        })
        .collect()
}

/// Creates resources until there are `count`.
async fn make(resources: &Api<DynamicObject>, count: usize, scheduler: &str) -> Result<()> {
    let there = resources.list(&ListParams::default()).await?.items.len();
    for number in there..count {
        let resource = serde_json::from_value(json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
            "metadata": { "name": format!("demo-{number}") },
            "spec": {
                "members": 3, "storage": { "storageClassName": CLASS },
                "podOverrides": { "spec": { "schedulerName": scheduler } },
            },
        }))?;
        resources.create(&PostParams::default(), &resource).await?;
    }
    Ok(())
}

/// Brings all resources into the state, and waits until they report it.
async fn enter(resources: &Api<DynamicObject>, count: usize, state: State) -> Result<()> {
    let patch = Patch::Merge(json!({ "spec": { "paused": state == State::Paused } }));
    for resource in resources.list(&ListParams::default()).await? {
        if (resource.data["spec"]["paused"] == true) != (state == State::Paused) {
            let name = resource.metadata.name.context("no name")?;
            resources
                .patch(&name, &PatchParams::default(), &patch)
                .await?;
        }
    }
    let (kind, reason) = match state {
        State::Idle => ("Ready", "AsSpecified"),
        State::Paused => ("Progressing", "Paused"),
        State::Stuck => ("Degraded", "ClaimUnbound"),
    };
    let started = Instant::now();
    let wait = async {
        loop {
            let list = resources.list(&ListParams::default()).await?;
            let mut reasons = BTreeMap::<String, usize>::new();
            for resource in list {
                let resource = serde_json::to_value(resource)?;
                let found = condition(&resource, kind).map(|found| found.1.to_string());
                *reasons.entry(found.unwrap_or_default()).or_default() += 1;
            }
            eprintln!(
                "{:.0} s: {kind} {reasons:?}",
                started.elapsed().as_secs_f64()
            );
            if reasons.get(reason) == Some(&count) {
                return anyhow::Ok(());
            }
            sleep(Duration::from_secs(5)).await;
        }
    };
    tokio::time::timeout(DEADLINE, wait)
        .await
        .with_context(|| format!("not all resources became {state:?}"))?
}
