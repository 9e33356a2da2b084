//! A broker and its jobs under `quorate up`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::endpoints;
use quorate_testkit::{Member, Up};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::metrics::{get, scrape};

pub const DEADLINE: Duration = Duration::from_secs(600);
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
pub const CHECKPOINT_INTERVAL_MS: u64 = 1000;

pub struct Cluster {
    pub up: Up,
    pub folder: PathBuf,
    /// The broker's `HOST:PORT`.
    pub broker: String,
    runtime: Runtime,
}

impl Cluster {
    pub fn start(binaries: &Path, folder: &Path) -> Result<Self> {
        // With several partitions, Flink's results depend on which one it reads first.
        let spec = json!({ "brokers": 1, "topics": { "partitions": 1 } });
        let file = write_resource(folder, "CommitLog", "broker", &spec)?;
        let up = Up::start(&binaries.join("quorate"), &folder.join("s"), &["-f", &file])?;
        up.wait_ready("commitlogs", "broker", DEADLINE)?;
        Ok(Self {
            broker: endpoints(&up.get("commitlogs", "broker")?)?.remove(0),
            up,
            folder: folder.to_owned(),
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
        })
    }

    pub fn client(&self) -> Client {
        Client::new(vec![self.broker.clone()], None)
    }

    /// Creates or scales a job, and returns its last worker.
    pub fn apply(&self, name: &str, sql: &str, replicas: u32) -> Result<Member> {
        let spec = json!({
            "replicas": replicas, "sql": sql, "commitLog": { "name": "broker" },
            "checkpoints": { "intervalMs": CHECKPOINT_INTERVAL_MS },
        });
        self.up.run(&[
            "apply",
            "-f",
            &write_resource(&self.folder, "StreamProcessor", name, &spec)?,
        ])?;
        self.up.wait("the worker runs", DEADLINE, || {
            self.worker(name, replicas - 1).map(|_| true)
        })?;
        self.worker(name, replicas - 1)
    }

    pub fn worker(&self, job: &str, ordinal: u32) -> Result<Member> {
        let name = format!("{job}-stp-{ordinal}");
        self.up
            .members()?
            .into_iter()
            .find(|member| member.name == name)
            .context(name)
    }

    pub fn delete(&self, name: &str) -> Result<()> {
        self.up.run(&["delete", "streamprocessor", name]).map(drop)
    }

    /// Polls the job's status until it satisfies a condition.
    pub fn await_job(&self, worker: &Member, holds: &dyn Fn(&Value) -> bool) -> Result<Value> {
        let (started, address) = (Instant::now(), format!("{}:7070", worker.address));
        loop {
            // A worker that is starting does not answer.
            let status: Value = match self.runtime.block_on(get(&address, "/v1/job")) {
                Ok(text) => text.parse()?,
                Err(error) => error.to_string().into(),
            };
            if holds(&status) {
                return Ok(status);
            }
            let is_halted = status["phase"] == "Paused" || status["phase"] == "Stopped";
            ensure!(
                !is_halted && started.elapsed() < DEADLINE,
                "the job makes no progress: {status}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// The labels and values of one of a worker's metrics.
    pub fn series(&self, worker: &Member, name: &str) -> Result<Vec<(String, f64)>> {
        let text = self.runtime.block_on(scrape(&worker.address.to_string()))?;
        let name = format!("quorate_stream_processor_{name}");
        let samples = text
            .lines()
            .filter_map(|line| line.strip_prefix(&name)?.rsplit_once(' '));
        samples
            .map(|(labels, value)| Ok((labels.to_owned(), value.parse()?)))
            .collect()
    }

    pub fn metric(&self, worker: &Member, name: &str) -> Result<f64> {
        Ok(self
            .series(worker, name)?
            .first()
            .with_context(|| format!("no metric {name}"))?
            .1)
    }
}

fn write_resource(folder: &Path, kind: &str, name: &str, spec: &Value) -> Result<String> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
        "metadata": { "name": name, "namespace": "default" }, "spec": spec,
    });
    let file = folder.join(format!("{name}.json"));
    std::fs::write(&file, resource.to_string())?;
    Ok(file.to_str().context("non-UTF-8 path")?.to_owned())
}
