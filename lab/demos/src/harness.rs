//! The harness of `quorate demo`: runs one resource as local processes in a temporary directory, as `quorate up` does.

use std::fmt;
use std::pin::Pin;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use quorate_faults::CrashWatch;
use quorate_faults::signal;
use quorate_kind_clients::status::{is_ready, process};
use quorate_kind_clients::table::timed;
use quorate_local::{
    Images, Notice, Options, ResourceType, RunMode, StateDir, Up, resource_rows, resource_types,
};
use quorate_resource_client::{Query, ResourceClient};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A demo fails if a wait takes longer than this.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a fatal start error must persist before the demo gives up.
const START_FAILURE_GRACE: Duration = Duration::from_secs(5);

/// The demos of a kind.
#[derive(Debug)]
pub(crate) struct Kind {
    /// The kind's name on the command line.
    pub name: &'static str,
    pub plans: &'static [PlanDemo],
    pub demos: &'static [Demo],
}

impl Kind {
    /// The name and description of each demo.
    pub fn entries(&self) -> impl Iterator<Item = [&'static str; 2]> {
        let plans = self.plans.iter().map(|demo| [demo.name, demo.about]);
        plans.chain(self.demos.iter().map(|demo| [demo.name, demo.about]))
    }
}

/// A demo that runs a built-in plan of the chaos lab.
#[derive(Debug)]
pub struct PlanDemo {
    /// A word or two, with hyphens.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The plan's name in `examples/lab`.
    pub plan: &'static str,
    /// Replaces the plan's duration with `--brief`. It must cover one turn of each nemesis.
    pub brief_seconds: u64,
    /// The words after a count in the lab's output that must not be zero.
    pub evidence: Option<&'static str>,
}

impl PlanDemo {
    /// An assertion for each result in the lab's output, and one for the evidence.
    pub fn assertions(&self, output: &str) -> Vec<Assertion> {
        let results = output.lines().filter_map(|line| {
            let (checker, rest) = line.split_once(": ")?;
            let (verdict, summary) = rest.split_once(": ")?;
            matches!(verdict, "valid" | "invalid" | "unknown")
                .then(|| Assertion::new(verdict == "valid", format!("{checker}: {summary}")))
        });
        let evidence = self.evidence.map(|words| {
            let count = output
                .split_once(words)
                .and_then(|(before, _)| before.split_whitespace().last()?.parse::<u64>().ok());
            Assertion::new(count > Some(0), format!("some {words}"))
        });
        results.chain(evidence).collect()
    }
}

#[derive(Debug)]
pub(crate) struct Demo {
    /// A word or two, with hyphens.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// Builds the resource to run.
    pub resource: fn() -> Value,
    /// Runs and narrates the scenario, and returns its assertions. The resource is Ready when it is called.
    pub show: fn(&Harness) -> DemoFuture<'_>,
}

/// The resource that a demo runs.
pub(crate) fn manifest(kind: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": spec,
    })
}

/// The future of a demo. `|harness| Box::pin(show(harness))` adapts an `async fn`.
pub(crate) type DemoFuture<'s> = Pin<Box<dyn Future<Output = anyhow::Result<Vec<Assertion>>> + 's>>;

/// A property that a demo checks, and whether it held. It depends on observed results, never on speed.
#[derive(Debug)]
pub struct Assertion {
    /// Whether it held.
    pub holds: bool,
    /// The property in words.
    pub text: String,
}

impl Assertion {
    pub(crate) fn new(holds: bool, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { holds, text }
    }

    /// An assertion that holds if there are no violations, and otherwise lists them.
    pub fn unless(text: impl Into<String>, exceptions: &[String]) -> Self {
        let mut text = text.into();
        if !exceptions.is_empty() {
            text = format!("{text}; violations: {}", exceptions.join(", "));
        }
        Self::new(exceptions.is_empty(), text)
    }
}

impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.holds { "holds" } else { "FAILS" };
        write!(f, "{verdict}: {}", self.text)
    }
}

/// A running resource for a demo.
pub(crate) struct Harness {
    /// Whether to run the shortened demo.
    pub brief: bool,
    started: Instant,
    resource_type: &'static ResourceType,
    name: String,
    pub client: ResourceClient,
    up: Up,
    _notices: mpsc::UnboundedReceiver<Notice>,
    folder: TempDir,
}

impl Harness {
    /// Starts the resource, and the one that it refers to. The caller must always call [`Harness::shutdown`] afterwards.
    pub fn open(resource: Value, images: Images, brief: bool) -> anyhow::Result<Self> {
        let resource_type = resource_types()
            .of_object(&resource)
            .context("a known resource")?;
        let name = resource["metadata"]["name"].as_str().context("its name")?;
        let name = name.to_owned();
        let dependency = resource_type.dependency().map(|(field, other)| {
            let mut document = manifest(&other.kind, json!({}));
            document["metadata"]["name"] = resource["spec"][field]["name"].clone();
            document
        });
        let folder = tempfile::Builder::new().prefix("quorate-demo-").tempdir()?;
        let dir = StateDir::create(folder.path())?;
        let itself = std::env::current_exe().context("cannot find the path of this executable")?;
        let (up, notices) = Up::start(Options {
            types: resource_types(),
            dir: dir.clone(),
            images,
            launcher: vec![itself, "__launch".into()],
            documents: dependency.into_iter().chain([resource]).collect(),
            allow_copy: false,
            insecure: true,
        })?;
        Ok(Self {
            brief,
            started: Instant::now(),
            resource_type,
            name,
            client: ResourceClient::local(dir, |text| eprintln!("Warning: {text}")),
            up,
            _notices: notices,
            folder,
        })
    }

    /// Kills all processes, and deletes the state folder unless `is_kept`.
    pub async fn shutdown(mut self, is_kept: bool) -> anyhow::Result<()> {
        self.up.shut_down(RunMode::Kill);
        self.up.wait().await?;
        if is_kept {
            let logs = self.folder.path().join("logs");
            self.say(format!("the members' logs are kept: {}", logs.display()));
            let _ = self.folder.keep();
        }
        Ok(())
    }

    /// Prints a line with the elapsed time.
    pub fn say(&self, text: impl AsRef<str>) {
        println!("{}", timed(self.started.elapsed(), text.as_ref()));
    }

    /// Pauses so that the viewer can follow: for `seconds`, or a tenth of that in a brief demo.
    pub async fn pause(&self, seconds: u64) {
        let time = Duration::from_secs(seconds);
        sleep(if self.brief { time / 10 } else { time }).await;
    }

    /// The current state of the resource.
    pub async fn resource(&self) -> anyhow::Result<Value> {
        let resource = self
            .client
            .get(self.resource_type, None, Some(&self.name))
            .await;
        Ok(resource?)
    }

    /// Watches the resource's pods for crashes.
    pub async fn watch_crashes(&self) -> anyhow::Result<CrashWatch> {
        let pods = Query::pods_of(&self.resource().await?);
        CrashWatch::start(&self.client, vec![pods]).await
    }

    /// Polls until the closure returns a value. Errors count as "not yet".
    pub async fn wait<T>(
        &self,
        what: &str,
        mut poll: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        loop {
            let found = poll().await;
            if let Ok(Some(found)) = found {
                return Ok(found);
            }
            if started.elapsed() > WAIT_TIMEOUT {
                let why = found.err().map(|error| format!(": {error:#}"));
                let why = why.unwrap_or_default();
                bail!(
                    "timed out after {} s waiting until {what}{why}",
                    WAIT_TIMEOUT.as_secs()
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the resource is Ready, or its start has failed permanently.
    pub async fn wait_ready(&self) -> anyhow::Result<Value> {
        let ready = self.wait("the resource is Ready", async || {
            let resource = self.resource().await?;
            let rows = resource_rows(self.up.node());
            let why = rows.last().map_or("", |row| row.message.as_str());
            ensure!(is_ready(&resource), "{why}");
            Ok(Some(resource))
        });
        tokio::select! {
            ready = ready => ready,
            reason = self.wait_start_failure() => bail!(reason),
        }
    }

    /// Resolves when a fatal start error persists. A port may still become free at first.
    async fn wait_start_failure(&self) -> String {
        let mut since = Instant::now();
        loop {
            match self.up.fatal_start_error() {
                Some(reason) if since.elapsed() > START_FAILURE_GRACE => return reason,
                Some(_) => {}
                None => since = Instant::now(),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sets the size of the resource: members, or shards for a cache.
    pub async fn scale(&self, replicas: i64) -> anyhow::Result<()> {
        let scaled = self
            .client
            .scale(self.resource_type, "default", &self.name, replicas);
        scaled.await?;
        Ok(())
    }

    /// The client URLs.
    pub async fn endpoints(&self) -> anyhow::Result<Vec<String>> {
        let resource = self.resource().await?;
        let urls = resource["status"]["endpoints"]["client"].as_array();
        let urls = urls.into_iter().flatten().filter_map(Value::as_str);
        Ok(urls.map(str::to_owned).collect())
    }

    /// The current pods.
    pub fn pods(&self) -> Vec<Value> {
        self.up.node().store.list("pods", None)
    }

    /// Sends a signal to a pod's process.
    pub fn signal(&self, pod: &str, what: Signal) -> anyhow::Result<()> {
        let pods = self.pods();
        let found = pods.iter().find(|found| found["metadata"]["name"] == pod);
        signal(
            process(found.with_context(|| format!("no pod {pod}"))?)?,
            what,
        )
    }
}
