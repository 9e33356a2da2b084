//! A tenant that keeps submitting jobs, gangs and workflows. A finished job counts as a write.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::checker;
use super::client::Client;
use crate::progress::Progress;
use crate::{RunningWorkload, Workload};

/// The tenant pauses at this queue depth.
const MAX_PENDING_JOBS: u64 = 60;
const SUBMISSIONS_PER_ROUND: usize = 8;

/// The settings of the workload. Its tenant must have no other jobs.
#[derive(Clone, Debug)]
pub struct JobWorkload {
    /// The tenant's token.
    pub token: String,
    /// What every job runs. It must succeed unless an invariant is broken.
    pub command: Vec<String>,
    /// The tenant's quota, in processes of 200m.
    pub max_processes: Option<u64>,
    /// The pause between rounds of submissions.
    pub pause: Duration,
}

struct Running {
    options: JobWorkload,
    /// Dropping it stops the tenant.
    endpoints: watch::Sender<Vec<String>>,
    progress: Arc<Progress>,
    /// Returns the number of acknowledged submissions.
    tenant: JoinHandle<usize>,
}

impl JobWorkload {
    fn submission(&self, number: usize) -> (&'static str, Value) {
        let job = |name: String, replicas: usize| json!({ "name": name, "command": self.command, "replicas": replicas, "resources": { "cpu": "200m" } });
        let first = job(
            format!("first-{number}"),
            if number % 5 == 1 { 3 } else { 1 },
        );
        if !number.is_multiple_of(4) {
            return ("jobs", first);
        }
        let mut second = job(format!("second-{number}"), 1);
        (second["dependsOn"], second["items"]) = (json!([first["name"]]), json!([1, 2]));
        ("workflows", json!({ "tasks": [first, second] }))
    }

    /// A failed submission is repeated in the next round, with the same key.
    fn round(&self, client: &Client, progress: &Progress, acknowledged: &mut usize) -> Result<()> {
        progress.count(
            client.get("usage")?["items"][0]["attempts"]
                .as_u64()
                .unwrap_or(0),
            0,
        );
        if client.get("queues")?["items"][0]["pendingJobs"].as_u64() < Some(MAX_PENDING_JOBS) {
            for _ in 0..SUBMISSIONS_PER_ROUND {
                let (path, spec) = self.submission(*acknowledged);
                client.post(path, &spec, Some(&acknowledged.to_string()))?;
                *acknowledged += 1;
            }
        }
        Ok(())
    }
}

impl Workload for JobWorkload {
    fn start(self, endpoints: Vec<String>, _: &Runtime) -> Result<Box<dyn RunningWorkload>> {
        let ((endpoints, current), progress) = (watch::channel(endpoints), Progress::begin());
        let (options, counted) = (self.clone(), progress.clone());
        let tenant = thread::spawn(move || {
            let (mut acknowledged, mut failures) = (0, 0);
            while current.has_changed().is_ok() {
                let endpoint = current
                    .borrow()
                    .iter()
                    .cycle()
                    .nth(failures)
                    .cloned()
                    .unwrap_or_default();
                failures += usize::from(
                    self.round(
                        &Client {
                            endpoint,
                            token: self.token.clone(),
                        },
                        &counted,
                        &mut acknowledged,
                    )
                    .is_err(),
                );
                thread::sleep(self.pause);
            }
            acknowledged
        });
        Ok(Box::new(Running {
            options,
            endpoints,
            progress,
            tenant,
        }))
    }
}

impl RunningWorkload for Running {
    fn set_endpoints(&self, endpoints: Vec<String>) {
        self.endpoints.send_replace(endpoints);
    }

    fn now(&self) -> u64 {
        self.progress.now()
    }

    fn acknowledged(&self, from: u64, to: u64) -> (usize, usize) {
        let finished = self.progress.acknowledged(from, to);
        (finished, finished)
    }

    fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        self.progress.longest_without_writes(from, to)
    }

    fn check(self: Box<Self>, endpoints: &[String], _: &Runtime) -> Result<String> {
        drop(self.endpoints);
        let acknowledged = self
            .tenant
            .join()
            .map_err(|_| anyhow!("the tenant panicked"))?;
        let client = Client {
            endpoint: endpoints.first().context("there is no endpoint")?.clone(),
            token: self.options.token,
        };
        checker::check(&client, acknowledged, self.options.max_processes)
    }
}
