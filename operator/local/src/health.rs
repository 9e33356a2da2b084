//! Runs a process's startup, liveness and readiness probes in the background. Part of `quorate up`, which runs pods as local
//! processes.
//!
//! Until a probe first succeeds it runs more often than its period, which speeds up local starts. Failures are still counted once
//! per period.

use std::net::Ipv4Addr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::probe::{ProbeSpec, ProbeState, run_probe};
use crate::process_spec::ProcessSpec;

/// The interval of a probe that has not succeeded yet.
const INITIAL_PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// The combined probe results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Health {
    /// The startup probe has succeeded once.
    pub started: bool,
    /// The readiness probe's verdict.
    pub ready: bool,
    /// False once the startup or liveness probe has reached its failure threshold.
    pub alive: bool,
}

/// The probes of one process; they end when this is dropped.
#[derive(Debug)]
pub(crate) struct Prober {
    health: watch::Receiver<Health>,
    _task: JoinSet<()>,
}

impl Prober {
    /// Starts probing. `known` is the last recorded health of an adopted process.
    pub fn start(process_spec: &ProcessSpec, known: Option<Health>) -> Self {
        let initial = known.unwrap_or(Health {
            started: false,
            ready: false,
            alive: true,
        });
        let (sender, health) = watch::channel(initial);
        let (address, startup) = (process_spec.address, process_spec.startup.clone());
        let (liveness, readiness) = (
            process_spec.liveness.clone(),
            process_spec.readiness.clone(),
        );
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Some(spec) = startup.filter(|_| !initial.started) {
                let started = first_success(address, &spec).await;
                if !started {
                    sender.send_modify(|health| health.alive = false);
                    return;
                }
            }
            sender.send_modify(|health| health.started = true);
            tokio::join!(
                watch_liveness(address, liveness, &sender),
                watch_readiness(address, readiness, &sender)
            );
        });
        Self {
            health,
            _task: task,
        }
    }

    /// The current health.
    pub fn health(&self) -> Health {
        *self.health.borrow()
    }

    /// Waits for the next change.
    pub async fn changed(&mut self) {
        if self.health.changed().await.is_err() {
            // The result is final: the process has failed, or it has no probes.
            std::future::pending::<()>().await;
        }
    }
}

async fn first_success(address: Ipv4Addr, spec: &ProbeSpec) -> bool {
    sleep(spec.initial_delay).await;
    let deadline = Instant::now() + spec.period * spec.failure_threshold;
    while Instant::now() < deadline {
        if run_probe(address, spec).await {
            return true;
        }
        sleep(INITIAL_PROBE_INTERVAL.min(spec.period)).await;
    }
    false
}

async fn watch_liveness(
    address: Ipv4Addr,
    spec: Option<ProbeSpec>,
    health: &watch::Sender<Health>,
) {
    let Some(spec) = spec else { return };
    sleep(spec.initial_delay).await;
    let mut verdict = ProbeState::new(&spec, true);
    while verdict.record(run_probe(address, &spec).await) {
        sleep(spec.period).await;
    }
    health.send_modify(|health| health.alive = false);
}

async fn watch_readiness(
    address: Ipv4Addr,
    spec: Option<ProbeSpec>,
    health: &watch::Sender<Health>,
) {
    let Some(spec) = spec else {
        return health.send_modify(|health| health.ready = true);
    };
    sleep(spec.initial_delay).await;
    let mut verdict = ProbeState::new(&spec, health.borrow().ready);
    loop {
        let ready = verdict.record(run_probe(address, &spec).await);
        health.send_if_modified(|health| std::mem::replace(&mut health.ready, ready) != ready);
        sleep(if ready {
            spec.period
        } else {
            INITIAL_PROBE_INTERVAL.min(spec.period)
        })
        .await;
    }
}
