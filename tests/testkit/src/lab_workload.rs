//! Runs a workload of the chaos lab in a test that injects its own faults.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_check::{Budget, Checker, make_one_read_stale};
use quorate_history::{History, Recorder, Verdict};
use quorate_lab_plan::{Routing, WorkloadName};
use quorate_lab_workloads::{Config, Endpoints, Node, Running, default_checkers};
use quorate_net_client::dialer::Dialer;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::credentials::Credentials;
use crate::trust::Trust;
use crate::workload::{RunningWorkload, Workload};

/// Added to a client's pause, to turn it into a rate.
const TYPICAL_LATENCY: Duration = Duration::from_millis(3);

/// A further check of the history. It also gets the base URLs and their credentials.
type Verify = fn(&History, &[String], &Credentials) -> Result<()>;

/// A workload that must be valid under its default checkers.
pub(crate) struct LabWorkload {
    pub config: Config,
    /// Replaces the CA of the credentials.
    pub trust: Option<Trust>,
    pub dialer: Option<Arc<dyn Dialer>>,
    pub verify: Option<Verify>,
}

impl LabWorkload {
    /// Clients that each pause about this long between operations.
    pub fn new(
        system: &str,
        workload: quorate_lab_plan::Workload,
        clients: u64,
        pause: Duration,
    ) -> Self {
        let config = Config {
            system: system.to_owned(),
            spec: Value::Null,
            workload,
            concurrency: clients as usize,
            rate: clients as f64 / (pause + TYPICAL_LATENCY).as_secs_f64(),
            seed: fastrand::u64(..),
        };
        Self {
            config,
            trust: None,
            dialer: None,
            verify: None,
        }
    }

    /// Linearizable registers. Each operation goes to any member.
    pub fn registers(system: &str, clients: u64, pause: Duration, trust: Option<Trust>) -> Self {
        let mut workload = quorate_lab_plan::Workload::new(WorkloadName::Register);
        (workload.keys, workload.routing) = (Some(40), Some(Routing::Random));
        workload.deletes = true;
        Self {
            trust,
            verify: Some(detects_a_stale_read),
            ..Self::new(system, workload, clients, pause)
        }
    }
}

fn detects_a_stale_read(history: &History, _: &[String], _: &Credentials) -> Result<()> {
    let stale = make_one_read_stale(history).context("the history has no read after two writes")?;
    let result = quorate_check::run(&Checker::Linearizable, &stale, &Budget::default())?;
    ensure!(
        result.verdict == Verdict::Invalid,
        "with one read made stale: {result}"
    );
    Ok(())
}

struct RunningClients {
    running: Running,
    endpoints: Endpoints,
    recorder: Arc<Recorder>,
    checkers: Vec<Checker>,
    credentials: Credentials,
    verify: Option<Verify>,
}

/// Nodes that are named by their address.
fn nodes(urls: &[String]) -> Vec<Node> {
    let node = |url: &String| {
        let address = url
            .split_once("://")
            .map_or(&**url, |(_, rest)| rest.trim_end_matches('/'));
        Node {
            name: address.to_owned(),
            address: address.to_owned(),
        }
    };
    urls.iter().map(node).collect()
}

impl Workload for LabWorkload {
    fn start_as(
        self,
        urls: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let Self {
            config,
            trust,
            dialer,
            verify,
        } = self;
        let trust = trust.or_else(|| credentials.trust());
        let trust = trust.as_ref().map(Trust::load).transpose()?;
        let login = |password| quorate_lab_workloads::Credentials {
            user: credentials.username.clone(),
            password,
        };
        let endpoints = Endpoints {
            nodes: nodes(&urls),
            dialer,
            trust,
            credentials: credentials.password.clone().map(login),
        };
        let (checkers, recorder) = (default_checkers(&config), Arc::<Recorder>::default());
        let running = runtime.block_on(quorate_lab_workloads::start(
            config,
            endpoints.clone(),
            recorder.clone(),
        ))?;
        Ok(Box::new(RunningClients {
            running,
            endpoints,
            recorder,
            checkers,
            credentials: credentials.clone(),
            verify,
        }))
    }
}

impl RunningWorkload for RunningClients {
    fn set_endpoints(&self, urls: Vec<String>) {
        self.running.set_endpoints(Endpoints {
            nodes: nodes(&urls),
            ..self.endpoints.clone()
        });
    }

    fn now(&self) -> u64 {
        self.recorder.now()
    }

    fn acknowledged(&self, from: u64, to: u64) -> (usize, usize) {
        self.recorder.acknowledged(from, to)
    }

    fn lost(&self, from: u64, to: u64) -> Option<usize> {
        Some(self.recorder.lost(from, to))
    }

    fn last_error(&self) -> Option<String> {
        self.recorder
            .inspect(|operations| operations.iter().rev().find_map(|it| it.error.clone()))
    }

    fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        self.recorder.longest_without_writes(from, to)
    }

    fn check(self: Box<Self>, urls: &[String], runtime: &Runtime) -> Result<String> {
        ensure!(!urls.is_empty(), "there are no endpoints");
        self.set_endpoints(urls.to_vec());
        let finished = runtime.block_on(self.running.finish());
        let history = self.recorder.history();
        let results = self
            .checkers
            .iter()
            .map(|checker| quorate_check::run(checker, &history, &Budget::default()));
        let results = results.collect::<Result<Vec<_>>>()?;
        let summary = Vec::from_iter(results.iter().map(ToString::to_string)).join("\n");
        finished.with_context(|| summary.clone())?;
        ensure!(Verdict::of(&results) == Verdict::Valid, summary);
        if let Some(verify) = self.verify {
            verify(&history, urls, &self.credentials)?;
        }
        Ok(summary)
    }
}
