//! Benchmark: the operator's CPU time and memory with many stuck, idle or paused RaftClusters of three members. The API server
//! and the StatefulSet controller are real, and the pods are simulated. It asserts no speed. docs/performance.md has the command
//! and results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client};
use quorate_bench::usage;
use quorate_testkit::condition;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::time::sleep;

use crate::api_client::config;
use crate::cluster::{Cluster, RunningCluster, lock_machine, skipped};
use crate::install::install_crds;
use crate::raft_fixture::curl;
use crate::simulated::{CLASS, Kubelet, Provisioner, SCHEDULER};

/// The numbers of resources, separated by commas. Each gets a new cluster.
const COUNTS: (&str, &str) = ("QUORATE_MANY_COUNTS", "100,1000");
/// The lengths of the stuck, idle and paused measurements. The default includes one resync of every resource.
const SECONDS: (&str, &str) = ("QUORATE_MANY_SECONDS", "310,310,310");
/// The operator binary, instead of the one that was built with this test.
const OPERATOR: &str = "QUORATE_MANY_OPERATOR";

/// Time for the backoff to reach its maximum.
const WARM_UP: Duration = Duration::from_secs(30);
/// Against hangs: the time for one resource to change its state, or for a restarted operator to settle.
const DEADLINE: Duration = Duration::from_secs(600);
const LISTEN: &str = "127.77.0.1:8080";

/// How many resources change their state at once. The operator reconciles each of them twice a second.
const IN_FLIGHT: usize = 64;
/// Resources per namespace. Each sync of the StatefulSet controller scans its namespace.
const NAMESPACE_SIZE: usize = 20;
const MEMBERS: usize = 3;

/// What the resources are doing, in the order of the measurements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Their claims get no volumes, so no pod starts.
    Stuck,
    /// Ready, without clients.
    Idle,
    /// The same with `spec.paused`.
    Paused,
}

#[test]
#[ignore = "a benchmark: see docs/performance.md"]
fn many_clusters_benchmark() -> Result<()> {
    let _lock = lock_machine();
    if skipped("nodes and pods are simulated") {
        return Ok(());
    }
    // Each simulated member has three sockets.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    setrlimit(Resource::Nofile, Rlimit { current, maximum })?;
    let seconds = <[usize; 3]>::try_from(setting(SECONDS)?).ok();
    let seconds = seconds.with_context(|| format!("{} needs three numbers", SECONDS.0))?;
    let windows = seconds.map(|seconds| Duration::from_secs(seconds as u64));
    for count in setting(COUNTS)? {
        let cluster = RunningCluster::up_with(&["--minimal"])?;
        install_crds(&cluster)?;
        tokio::runtime::Runtime::new()?.block_on(measure_all(&cluster, count, windows))?;
    }
    Ok(())
}

fn setting((variable, default): (&str, &str)) -> Result<Vec<usize>> {
    let text = std::env::var(variable).unwrap_or_else(|_| default.to_owned());
    let numbers: Result<_, _> = text.split(',').map(str::parse).collect();
    numbers.with_context(|| format!("{variable}={text}"))
}

async fn measure_all(cluster: &Cluster, count: usize, windows: [Duration; 3]) -> Result<()> {
    let client = Client::try_from(config(&cluster.kubeconfig).await?)?;
    let _kubelet = Kubelet::start_with(&client, Provisioner::Test).await?;
    let mut operator = Operator::start(&cluster.kubeconfig)?;
    let resources = Resources::new(client, count).await?;
    for (state, window) in [State::Stuck, State::Idle, State::Paused]
        .into_iter()
        .zip(windows)
    {
        resources.enter(state).await?;
        sleep(WARM_UP).await;
        let result = measure(&operator, window).await?;
        println!("{count} resources, {state:?}: {result}");
        if state == State::Idle {
            drop(operator);
            operator = Operator::start(&cluster.kubeconfig)?;
            let result = measure_startup(&operator, count).await?;
            println!("{count} resources, restart: {result}");
        }
    }
    Ok(())
}

async fn measure(operator: &Operator, window: Duration) -> Result<String> {
    let (before, cpu, started) = (counters()?, operator.cpu()?, Instant::now());
    sleep(window).await;
    let (cpu, seconds) = (operator.cpu()? - cpu, started.elapsed().as_secs_f64());
    let millicores = 1000.0 * cpu.as_secs_f64() / seconds;
    let memory = operator.memory()?;
    let mut text = format!("{millicores:.1} millicores over {seconds:.0} s, {memory}");
    for (name, total) in counters()? {
        let increase = total - before.get(&name).copied().unwrap_or(0.0);
        if increase > 0.0 {
            text += &format!("\n  {name}: {:.2} per second", increase / seconds);
        }
    }
    Ok(text)
}

/// Waits until a new operator has reconciled every resource, and then only polls.
async fn measure_startup(operator: &Operator, count: usize) -> Result<String> {
    let (started, mut previous) = (Instant::now(), 0.0);
    loop {
        // Longer than the longest delay between two polls.
        sleep(Duration::from_secs(6)).await;
        let mut counters = counters()?;
        counters.retain(|name, _| name.starts_with("reconcile_duration_seconds_count"));
        let reconciles: f64 = counters.values().sum();
        if reconciles >= count as f64 && reconciles == previous {
            let (cpu, memory) = (operator.cpu()?, operator.memory()?);
            let time = started.elapsed();
            return Ok(format!(
                "{cpu:.1?} of CPU time and {reconciles} reconciles in {time:.0?}, {memory}"
            ));
        }
        ensure!(started.elapsed() < DEADLINE, "the operator does not settle");
        previous = reconciles;
    }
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
        ensure!(program.exists(), "{}: build it first", program.display());
        // The soft limit of open files that containerd 2 gives a container.
        let child = Command::new("sh")
            .args(["-c", r#"ulimit -Sn 1024 && exec "$0" "$@""#])
            .arg(&program)
            .args(["--identity", "many", "--lease-namespace", "default"])
            .args(["--listen", LISTEN, "--log", "warn"])
            .env("KUBECONFIG", kubeconfig)
            .stdin(Stdio::null())
            .spawn()?;
        Ok(Self(child))
    }

    fn pid(&self) -> [i32; 1] {
        [i32::try_from(self.0.id()).unwrap()]
    }

    fn cpu(&self) -> Result<Duration> {
        usage::cpu(&self.pid())
    }

    /// The current RSS, and its peak since the process started.
    fn memory(&self) -> Result<String> {
        let rss = usage::rss_max(&self.pid())? >> 20;
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id()))?;
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        let peak = peak.context("no VmHWM")?.trim().parse::<u64>()? >> 10;
        Ok(format!("{rss} MiB RSS, peak {peak} MiB"))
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

/// The numbered RaftClusters.
struct Resources {
    client: Client,
    kind: ApiResource,
    store: Store<DynamicObject>,
    count: usize,
}

impl Resources {
    /// Creates the namespaces, and watches the resources until the runtime ends.
    async fn new(client: Client, count: usize) -> Result<Self> {
        let namespaces = Api::<Namespace>::all(client.clone());
        for number in (0..count).step_by(NAMESPACE_SIZE) {
            let namespace = json!({ "metadata": { "name": namespace(number) } });
            namespaces
                .create(&PostParams::default(), &serde_json::from_value(namespace)?)
                .await?;
        }
        let kind = GroupVersionKind::gvk("quorate.dev", "v1alpha1", "RaftCluster");
        let kind = ApiResource::from_gvk(&kind);
        let writer = Writer::new(kind.clone());
        let store = writer.as_reader();
        let events = watcher(
            Api::all_with(client.clone(), &kind),
            watcher::Config::default(),
        );
        tokio::spawn(events.default_backoff().reflect(writer).count());
        Ok(Self {
            client,
            kind,
            store,
            count,
        })
    }

    /// Brings all resources from the previous state into this one, and waits until they report it.
    async fn enter(&self, state: State) -> Result<()> {
        let started = Instant::now();
        let changes = stream::iter(0..self.count).map(|number| async move {
            let (namespace, name) = (namespace(number), format!("demo-{number}"));
            self.change(&namespace, &name, state).await?;
            self.wait(&namespace, &name, state).await
        });
        let (mut changes, mut done) = (changes.buffer_unordered(IN_FLIGHT), 0);
        while changes.try_next().await?.is_some() {
            done += 1;
            if done % 100 == 0 {
                eprintln!("{done} are {state:?} after {:.0?}", started.elapsed());
            }
        }
        Ok(())
    }

    async fn change(&self, namespace: &str, name: &str, state: State) -> Result<()> {
        let resources =
            Api::<DynamicObject>::namespaced_with(self.client.clone(), namespace, &self.kind);
        let params = PatchParams::default();
        match state {
            State::Stuck => {
                let resource = serde_json::from_value(json!({
                    "apiVersion": self.kind.api_version, "kind": self.kind.kind,
                    "metadata": { "name": name },
                    "spec": {
                        "members": MEMBERS, "storage": { "size": "1Gi", "storageClassName": CLASS },
                        "podOverrides": { "spec": { "schedulerName": SCHEDULER } },
                    },
                }))?;
                resources.create(&PostParams::default(), &resource).await?;
            }
            State::Idle => {
                let claims =
                    Api::<PersistentVolumeClaim>::namespaced(self.client.clone(), namespace);
                let status = json!({ "phase": "Bound", "capacity": { "storage": "1Gi" } });
                let patch = Patch::Merge(json!({ "status": status }));
                for ordinal in 0..MEMBERS {
                    let claim = format!("data-{name}-rcl-{ordinal}");
                    claims.patch_status(&claim, &params, &patch).await?;
                }
            }
            State::Paused => {
                let patch = Patch::Merge(json!({ "spec": { "paused": true } }));
                resources.patch(name, &params, &patch).await?;
            }
        }
        Ok(())
    }

    async fn wait(&self, namespace: &str, name: &str, state: State) -> Result<()> {
        let (kind, reason) = match state {
            State::Stuck => ("Degraded", "ClaimUnbound"),
            State::Idle => ("Ready", "AsSpecified"),
            State::Paused => ("Progressing", "Paused"),
        };
        let at = ObjectRef::new_with(name, self.kind.clone()).within(namespace);
        let started = Instant::now();
        loop {
            let resource = self.store.get(&at).map(|resource| {
                let conditions = &resource.data["status"]["conditions"];
                json!({ "metadata": { "generation": resource.metadata.generation }, "status": { "conditions": conditions } })
            });
            let resource = resource.unwrap_or_default();
            if condition(&resource, kind).is_some_and(|found| found.1 == reason) {
                return Ok(());
            }
            ensure!(
                started.elapsed() < DEADLINE,
                "{name} is not {state:?}: {resource}"
            );
            sleep(Duration::from_millis(500)).await;
        }
    }
}

fn namespace(number: usize) -> String {
    format!("many-{}", number / NAMESPACE_SIZE)
}
