//! Runs each protocol, and takes its verdicts and figures from the histories.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_check::{Budget, Checker};
use quorate_history::{Operation, Verdict};
use quorate_lab_plan::{Expect, Plan, WorkloadName};

use super::host::Host;
use super::multi_master::MultiMaster;
use super::multi_paxos::MultiPaxos;
use super::primary_backup::PrimaryBackup;
use crate::plan::{Features, Simulated, Target, admit, run};
use crate::raft::Raft;

/// The plan of `quorate lab compare` without an argument.
pub const DEFAULT_PLAN: &str = include_str!("default.yaml");

/// The consistency models that each register history is checked against, strongest first.
pub const MODELS: [Checker; 5] = [
    Checker::Linearizable,
    Checker::Sequential,
    Checker::Causal,
    Checker::ReadYourWrites,
    Checker::Convergence,
];

/// Raft is limited to these too, so that it gets the same operations.
const FEATURES: Features = <Host<MultiPaxos> as Target>::FEATURES;

type Runner = fn(&Plan, u64, Features) -> Result<Simulated>;

const PROTOCOLS: [(&str, Runner); 5] = [
    ("Raft", run::<Raft>),
    ("Multi-Paxos", run::<Host<MultiPaxos>>),
    ("primary-backup, sync", run::<Host<PrimaryBackup<true>>>),
    ("primary-backup, async", run::<Host<PrimaryBackup<false>>>),
    ("multi-master", run::<Host<MultiMaster>>),
];

/// The results of one protocol over all seeds. Each seed runs registers once and sets once.
#[derive(Clone, Debug, PartialEq)]
pub struct Measurement {
    /// The protocol's name.
    pub protocol: &'static str,
    /// The worst verdict for each of [`MODELS`].
    pub verdicts: [Verdict; MODELS.len()],
    /// The acknowledged additions to sets.
    pub writes: usize,
    /// Those that a final read lacks.
    pub lost_writes: usize,
    /// The messages between nodes during the set runs.
    pub messages: u64,
    offered: u64,
    served: usize,
    /// Of all acknowledged writes, in microseconds and in ascending order.
    latencies: Vec<u64>,
}

/// Measures every protocol with `runs` consecutive seeds. `progress` gets each protocol's name.
///
/// # Errors
/// A setting that not every protocol has, or a failed assertion.
pub fn compare(
    plan: &Plan,
    first_seed: u64,
    runs: u64,
    progress: &dyn Fn(&str),
) -> Result<Vec<Measurement>> {
    let kind = Plan::parse(DEFAULT_PLAN)?.target;
    ensure!(
        plan.target.name() == kind.name(),
        "target: a comparison needs a plan for a {}",
        kind.name()
    );
    ensure!(
        plan.nemeses.iter().all(|nemesis| !nemesis.await_ready),
        "nemeses: awaitReady would give each protocol another schedule; remove it"
    );
    ensure!(
        plan.checkers.is_empty(),
        "checkers: a comparison always checks the same models; remove the field"
    );
    ensure!(
        plan.expect == Expect::default(),
        "expect: a comparison has no verdict; remove the field"
    );
    admit(plan, &FEATURES)?;
    let measure = |(protocol, runner): (&'static str, Runner)| {
        progress(protocol);
        let verdicts = [Verdict::Valid; MODELS.len()];
        let mut total = Measurement {
            protocol,
            verdicts,
            writes: 0,
            lost_writes: 0,
            messages: 0,
            offered: 0,
            served: 0,
            latencies: Vec::new(),
        };
        for seed in (0..runs).map(|run| first_seed.wrapping_add(run)) {
            total
                .add_seed(plan, seed, runner)
                .with_context(|| format!("{protocol}, seed {seed}"))?;
        }
        total.latencies.sort_unstable();
        Ok(total)
    };
    PROTOCOLS.into_iter().map(measure).collect()
}

impl Measurement {
    /// The share of the offered operations that succeeded, from 0 to 1.
    pub fn availability(&self) -> f64 {
        self.served as f64 / self.offered.max(1) as f64
    }

    /// A percentile of the latency of acknowledged writes.
    pub fn write_latency(&self, percent: usize) -> Option<Duration> {
        let rank = (self.latencies.len() * percent).div_ceil(100);
        Some(Duration::from_micros(
            *self.latencies.get(rank.checked_sub(1)?)?,
        ))
    }

    fn add_seed(&mut self, plan: &Plan, seed: u64, runner: Runner) -> Result<()> {
        let [registers, sets] = [WorkloadName::Register, WorkloadName::Set].map(|name| {
            let mut plan = plan.clone();
            plan.workload.name = name;
            runner(&plan, seed, FEATURES)
        });
        let (registers, sets, budget) = (registers?, sets?, Budget::default());
        for run in [&registers, &sets] {
            ensure!(
                run.invariants.verdict == Verdict::Valid,
                "{}",
                run.invariants
            );
            self.offered += run.offered;
            self.served += served(run).count();
            let writes = served(run).filter(|operation| !operation.is_read());
            self.latencies
                .extend(writes.map(|write| write.returned - write.invoked));
        }
        let has_evidence = served(&registers).count() >= plan.min_operations;
        let best = if has_evidence {
            Verdict::Valid
        } else {
            Verdict::Unknown
        };
        for (model, worst) in MODELS.iter().zip(&mut self.verdicts) {
            if *worst != Verdict::Invalid {
                *worst = quorate_check::run(model, &registers.history, &budget)?
                    .verdict
                    .max(best)
                    .max(*worst);
            }
        }
        let anomalies = quorate_check::run(&Checker::Set, &sets.history, &budget)?.anomalies;
        self.lost_writes += anomalies
            .iter()
            .filter(|anomaly| anomaly.name == "lost-write")
            .count();
        self.writes += served(&sets)
            .filter(|operation| !operation.is_read())
            .count();
        self.messages += sets.messages;
        Ok(())
    }
}

fn served(run: &Simulated) -> impl Iterator<Item = &Operation> {
    run.history
        .operations
        .iter()
        .filter(|operation| operation.is_ok() && !operation.is_final)
}
