//! The `jobs` workload: the first tenant submits jobs, gangs and workflows.

mod api;
mod final_state;
mod submission;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use quorate_check::Checker;
use quorate_lab_plan::{Routing, WorkloadName};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use self::api::Api;
use self::submission::{MILLICPUS, Submission};
use crate::config::{Config, unique_prefix};
use crate::driver::{Driver, Worker};
use crate::http::Http;
use crate::options::allow_only;
use crate::process::Process;
use crate::request::{Failure, Request};
use crate::retry::POLL_INTERVAL;
use crate::system::System;

/// Submissions pause at this queue depth, so they show whether jobs finish.
const MAX_PENDING_JOBS: i64 = 60;
/// How long the last jobs may take. It covers the expiry of a dead worker's lease.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
const LIST_TIMEOUT: Duration = Duration::from_secs(60);
const LIST_INTERVAL: Duration = Duration::from_millis(500);
/// An upper bound on the average number of attempts.
const RECORDS_PER_SUBMISSION: u64 = 2;

pub(crate) const SYSTEM: System = System {
    name: "JobQueue",
    driver,
    checkers: |_| vec![Checker::Jobs],
};

struct Tenant {
    prefix: String,
    routing: Option<Routing>,
    max_processes: Option<u64>,
    /// Beyond this the queue deletes finished jobs, which would look lost.
    max_submissions: u64,
    /// The folder of the jobs' lock files.
    locks: OnceLock<TempDir>,
    submissions: AtomicU64,
    /// The submissions that may be made before the queue depth is read again.
    credit: AtomicI64,
}

fn millicpus(quantity: &Value) -> Option<u64> {
    let text = quantity
        .as_str()
        .map_or_else(|| quantity.to_string(), str::to_owned);
    match text.strip_suffix('m') {
        Some(millis) => millis.parse().ok(),
        None => Some((text.parse::<f64>().ok()? * 1000.0).round() as u64),
    }
}

fn driver(config: &Config) -> Result<Box<dyn Driver>> {
    let name = config.workload.name;
    ensure!(
        name == WorkloadName::Jobs,
        "JobQueue has `jobs`, not `{name}`"
    );
    allow_only(config, &["routing"])?;
    let cpus =
        ["quota", "borrowingLimit"].map(|it| millicpus(&config.spec["tenants"][0][it]["cpu"]));
    let limit = |name: &str| config.spec["limits"][name].as_u64().unwrap_or(u64::MAX);
    Ok(Box::new(Arc::new(Tenant {
        prefix: unique_prefix(),
        routing: config.workload.routing,
        max_processes: cpus
            .into_iter()
            .flatten()
            .reduce(u64::saturating_add)
            .map(|it| it / MILLICPUS),
        max_submissions: limit("maxFinishedJobs").min(limit("maxRecords") / RECORDS_PER_SUBMISSION),
        locks: OnceLock::new(),
        submissions: 0.into(),
        credit: 0.into(),
    })))
}

impl Tenant {
    /// `None` while the queue may be full.
    fn next_submission(&self) -> Result<Option<Submission>> {
        if self.credit.fetch_sub(1, Relaxed) <= 0 {
            return Ok(None);
        }
        let number = self.submissions.fetch_add(1, Relaxed);
        ensure!(
            number < self.max_submissions,
            "the queue keeps only {} submissions; raise maxFinishedJobs and maxRecords in spec.limits",
            self.max_submissions
        );
        let locks = self.locks.get().expect("the setup creates it");
        Ok(Some(Submission::new(&self.prefix, number, locks.path())))
    }
}

#[async_trait]
impl Driver for Arc<Tenant> {
    async fn setup(&self, process: &mut Process) -> Result<()> {
        let (http, node) = (&mut Http::default(), &process.node());
        let mut api = Api {
            http,
            endpoints: process.endpoints(),
            node,
        };
        process.within_timeout(api.tenant()).await?;
        let locks =
            TempDir::with_prefix("quorate-jobs-").context("cannot create a temporary folder")?;
        self.locks.get_or_init(|| locks);
        Ok(())
    }

    fn worker(&self, _: usize) -> Box<dyn Worker> {
        Box::new(JobClient {
            tenant: self.clone(),
            http: Http::default(),
            unacknowledged: None,
        })
    }

    /// Only the last read is recorded, because each one lists every job.
    async fn finish(&self, process: &mut Process) -> Result<()> {
        let (mut http, started) = (Http::default(), Instant::now());
        loop {
            let (node, invoked) = (&process.node(), process.now());
            let mut api = Api {
                http: &mut http,
                endpoints: process.endpoints(),
                node,
            };
            let reading = final_state::read(&mut api, &self.prefix, self.max_processes);
            let state = timeout(LIST_TIMEOUT, reading)
                .await
                .map_err(Failure::fail)
                .flatten();
            if state.as_ref().is_ok_and(final_state::is_finished)
                || started.elapsed() > DRAIN_TIMEOUT
            {
                let request = Request::new("read", None, Value::Null);
                return process
                    .record(&node.name, &request, invoked, Ok(state?))
                    .map(drop);
            }
            sleep(LIST_INTERVAL).await;
        }
    }
}

struct JobClient {
    tenant: Arc<Tenant>,
    http: Http,
    /// It is submitted again with the same idempotency key.
    unacknowledged: Option<Submission>,
}

#[async_trait]
impl Worker for JobClient {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let node = &match self.tenant.routing {
            Some(Routing::Random) => process.node(),
            _ => process.pinned_node(),
        };
        let mut api = Api {
            http: &mut self.http,
            endpoints: process.endpoints(),
            node,
        };
        if self.unacknowledged.is_none() {
            self.unacknowledged = self.tenant.next_submission()?;
        }
        if let Some(Submission { key, spec, jobs }) = &self.unacknowledged {
            let request = Request::new("submit", Some(key.clone()), (*jobs).into());
            if process
                .invoke(&node.name, &request, api.submit(key, spec))
                .await?
                .is_some()
            {
                self.unacknowledged = None;
            }
            return Ok(());
        }
        let request = Request::new("read", Some("pending".into()), Value::Null);
        let pending = async { Ok(api.tenant().await?["pendingJobs"].clone()) };
        match process
            .invoke(&node.name, &request, pending)
            .await?
            .and_then(|it| it.as_i64())
        {
            Some(pending @ ..MAX_PENDING_JOBS) => self
                .tenant
                .credit
                .store(MAX_PENDING_JOBS - pending, Relaxed),
            _ => sleep(POLL_INTERVAL).await,
        }
        Ok(())
    }
}
