//! Runs the load and the schedule against a started target.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::join_all;
use quorate_faults::ActiveFault;
use quorate_history::{CheckResult, FaultRecord, History, Recorder};
use quorate_lab_plan::{Fault, Plan, Step, duration};
use quorate_lab_workloads::{Config, Running};
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::interrupt::Interrupt;
use super::wait::{POLL_INTERVAL, wait_for};
use crate::output::progress;

const DISCOVERY_INTERVAL: Duration = Duration::from_millis(500);
/// A ready target that has leaders at all names one within this time.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The load outlasts the last recovery by this much, so that the history shows it.
const COOL_DOWN: Duration = Duration::from_secs(1);

/// What a run has recorded, even if it ended early.
pub(super) struct Recording {
    pub history: History,
    /// What the run itself found, apart from the checkers.
    pub results: Vec<CheckResult>,
    /// How the lab's own delay has distorted the figures.
    pub warning: Option<String>,
    /// Why the lab could not follow the plan.
    pub error: Option<anyhow::Error>,
}

/// Why a schedule ended early.
enum Abort {
    /// The target did not recover. That is a finding, though a timeout proves no violation.
    Unavailable(anyhow::Error),
    Error(anyhow::Error),
}

impl From<anyhow::Error> for Abort {
    fn from(error: anyhow::Error) -> Self {
        Self::Error(error)
    }
}

pub(super) async fn execute(
    plan: &Plan,
    steps: &[Step],
    config: Config,
    cluster: &Cluster,
    interrupt: &Interrupt,
) -> Result<Recording> {
    let recorder = Arc::new(Recorder::default());
    let start = async {
        quorate_lab_workloads::start(
            config,
            cluster.endpoints(&plan.target).await?,
            recorder.clone(),
        )
        .await
    };
    progress(&format!(
        "running {} clients for {}",
        plan.concurrency,
        duration::format(plan.duration)
    ));
    let load = interrupt.or(start).await?;
    let execution = Execution {
        plan,
        cluster,
        interrupt,
        load: &load,
        recorder: &recorder,
    };
    interrupt.or(execution.check_selectors(steps)).await?;
    let ended = tokio::select! {
        ended = execution.follow(steps) => ended,
        never = execution.track_endpoints() => match never {},
    };
    let (pace, warning) = super::load::check(plan.rate, &load.pace());
    execution.refresh_endpoints().await;
    progress("reading the final state");
    let has_failed = load.has_failed();
    let aborts = match load.finish().await {
        Ok(()) => [ended.err(), None],
        Err(error) if has_failed => [Some(Abort::Error(error)), None],
        Err(error) => [ended.err(), Some(Abort::Unavailable(error))],
    };
    let mut recording = Recording {
        history: recorder.history(),
        results: vec![pace],
        warning,
        error: None,
    };
    for (name, abort) in ["recovery", "final-reads"].into_iter().zip(aborts) {
        match abort {
            Some(Abort::Unavailable(error)) => recording
                .results
                .push(CheckResult::unknown(name, format!("{error:#}"))),
            Some(Abort::Error(error)) => recording.error = Some(error),
            None => {}
        }
    }
    Ok(recording)
}

struct Execution<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    interrupt: &'a Interrupt,
    load: &'a Running,
    recorder: &'a Recorder,
}

impl Execution<'_> {
    /// Refuses, before the first fault, a nemesis that does not fit the target's nodes.
    async fn check_selectors(&self, steps: &[Step]) -> Result<()> {
        for (index, step) in steps.iter().enumerate().take(self.plan.nemeses.len()) {
            let faults = if step.needs_leader() {
                wait_for("a leader", LEADER_TIMEOUT, async || {
                    self.resolve(step).await
                })
                .await
            } else {
                self.resolve(step).await
            };
            faults.with_context(|| format!("nemeses[{index}]"))?;
        }
        Ok(())
    }

    /// Time spent on injecting, healing and waiting delays the later steps, and shortens none.
    async fn follow(&self, steps: &[Step]) -> Result<(), Abort> {
        let mut position = Duration::ZERO;
        for step in steps {
            self.hold(step.at - position).await?;
            if step.await_ready {
                self.await_recovery().await?;
            }
            let faults = self
                .wait("the nodes of the next fault", async || {
                    self.resolve(step).await
                })
                .await?;
            self.take_turn(faults, step.duration).await?;
            position = step.at + step.duration;
        }
        let end = Instant::now() + (self.plan.duration - position);
        if !steps.is_empty() {
            self.await_recovery().await?;
            self.hold(COOL_DOWN).await?;
        }
        Ok(self
            .hold(end.saturating_duration_since(Instant::now()))
            .await?)
    }

    async fn resolve(&self, step: &Step) -> Result<Vec<Fault>> {
        let mut nodes = self.cluster.nodes().await?;
        if step.needs_leader()
            && let Some(leader) = self.load.leader().await?
        {
            nodes.leaders = vec![leader];
        }
        step.resolve(&nodes)
    }

    async fn take_turn(&self, faults: Vec<Fault>, duration: Duration) -> Result<()> {
        let mut active = Vec::new();
        let injection = async {
            for fault in faults {
                progress(format!("{} {}", fault.name(), fault.nodes.join(", ")).trim_end());
                let started = self.recorder.now();
                let injected = self.cluster.injector().inject(&fault).await;
                let injected =
                    injected.with_context(|| format!("cannot inject {}", fault.name()))?;
                active.push(self.heal(fault, started, injected));
            }
            self.hold(duration).await
        };
        let held = injection.await;
        // Concurrently, because an upgrade cannot finish while another fault keeps a node down.
        let healed: Result<()> = join_all(active).await.into_iter().collect();
        healed.and(held)
    }

    async fn heal(&self, fault: Fault, started: u64, active: Box<dyn ActiveFault>) -> Result<()> {
        let (name, healed) = (fault.name(), active.heal().await);
        self.recorder.record_fault(FaultRecord {
            name: name.to_owned(),
            nodes: fault.nodes,
            started,
            ended: self.recorder.now(),
            effect: healed.as_ref().ok().cloned().flatten(),
        });
        let effect = healed.with_context(|| format!("cannot heal {name}"))?;
        progress(&format!(
            "healed {name}: {}",
            effect.as_deref().unwrap_or("no measured effect")
        ));
        Ok(())
    }

    /// Lets the load run.
    async fn hold(&self, duration: Duration) -> Result<()> {
        self.while_running(sleep(duration)).await
    }

    async fn await_recovery(&self) -> Result<(), Abort> {
        let since = self.recorder.now();
        self.wait("the target to recover", async || {
            if let Cluster::Resource(resource, ..) = self.cluster {
                resource.ensure_ready().await?;
            }
            let (_, writes) = self.recorder.acknowledged(since, u64::MAX);
            ensure!(writes > 0, "no write succeeds");
            Ok(())
        })
        .await
    }

    async fn wait<T>(&self, what: &str, attempt: impl AsyncFn() -> Result<T>) -> Result<T, Abort> {
        let waited = self.while_running(wait_for(what, self.plan.ready_timeout, attempt));
        waited.await?.map_err(Abort::Unavailable)
    }

    /// Cancels `work` on a signal, or when a client fails.
    async fn while_running<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let failure = async {
            while !self.load.has_failed() {
                sleep(POLL_INTERVAL).await;
            }
            bail!("a client has failed")
        };
        tokio::select! {
            biased;
            error = self.interrupt.or(failure) => error,
            output = work => Ok(output),
        }
    }

    async fn track_endpoints(&self) -> std::convert::Infallible {
        loop {
            sleep(DISCOVERY_INTERVAL).await;
            self.refresh_endpoints().await;
        }
    }

    async fn refresh_endpoints(&self) {
        // While the API server is unreachable, the clients keep the last known nodes.
        if let Ok(endpoints) = self.cluster.endpoints(&self.plan.target).await {
            self.load.set_endpoints(endpoints);
        }
    }
}
