//! The course of a simulated plan: startup, load with faults, recovery and final reads.

use anyhow::{Result, bail};
use fastrand::Rng;
use quorate_history::{Anomaly, CheckResult, FaultRecord, History};
use quorate_lab_plan::{FaultAction, Nodes, Plan, Step, schedule};
use serde_json::json;

use super::admission::admit;
use super::clients::Clients;
use super::spec::Spec;
use super::target::{Features, Setup, Target, scaled_by};
use crate::harness::{Action, ActiveFault, Phase, World};
use crate::queue::{Time, micros, ms};
use crate::seeds::catch_panic;

const POLL_INTERVAL: Time = ms(20);

/// The outcome of a plan in the simulator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulated {
    /// The operations and faults, on simulated time. It ends early if an invariant was violated.
    pub history: History,
    /// The verdict of the simulator's reference models and of the assertions in the members.
    pub invariants: CheckResult,
    /// The operations that were due at the plan's rate, including those that a blocked client skipped.
    pub offered: u64,
    /// The messages between nodes during the load.
    pub messages: u64,
}

struct Run<'p, K: Target> {
    plan: &'p Plan,
    clients: Clients<K>,
    faults: Vec<FaultRecord>,
    messages: u64,
}

/// Runs a plan with all or some of the target's features. Fails if they cannot honor it.
pub fn run<K: Target>(plan: &Plan, seed: u64, features: Features) -> Result<Simulated> {
    let quorate_lab_plan::Target::Resource { spec, .. } = &plan.target else {
        bail!("target: the simulator cannot run another system's processes");
    };
    admit(plan, &features)?;
    let steps = schedule(plan, seed)?;
    let (mut spec, mut rng) = (Spec(spec.clone()), Rng::with_seed(seed));
    let Setup {
        kind,
        mut config,
        names,
    } = K::configure(plan, &mut spec, &mut rng)?;
    spec.finish()?;
    config.nodes = names.len();
    let world = World::scripted(kind, config, plan.workload.clone(), rng);
    let mut run = Run {
        plan,
        clients: Clients::new(world, names, plan, features),
        faults: Vec::new(),
        messages: 0,
    };
    let outcome = catch_panic(false, || run.execute(&steps));
    let seconds = run.clients.elapsed() as f64 / 1e6;
    let (summary, anomalies) = match outcome {
        Ok(Err(error)) => return Err(error),
        Ok(Ok(())) => (
            format!("all held for {seconds:.1} simulated seconds"),
            Vec::new(),
        ),
        Err(what) => (
            format!("one failed after {seconds:.3} simulated seconds"),
            vec![Anomaly::new("failed-assertion", what, [])],
        ),
    };
    Ok(Simulated {
        history: History {
            operations: run.clients.operations,
            faults: run.faults,
        },
        invariants: CheckResult::new("invariants", summary, anomalies),
        offered: run.clients.offered,
        messages: run.messages,
    })
}

impl<K: Target> Run<'_, K> {
    fn execute(&mut self, steps: &[Step]) -> Result<()> {
        self.wait_until_ready();
        self.clients.start();
        let messages_before = self.clients.world.messages_sent();
        // Waiting for readiness postpones the rest of the schedule.
        let mut scheduled = 0;
        for step in steps {
            self.clients.run_for(micros(step.at) - scheduled);
            self.run_step(step)?;
            scheduled = micros(step.at + step.duration);
        }
        self.clients.run_for(micros(self.plan.duration) - scheduled);
        self.messages = self.clients.world.messages_sent() - messages_before;
        self.clients.stop();

        self.clients.world.enter_phase(Phase::Healing);
        self.wait_until_ready();
        self.clients.world.enter_phase(Phase::Draining);
        self.wait(|clients| K::check(&mut clients.world));
        self.read_all_keys();
        self.clients.world.end_script();
        Ok(())
    }

    /// Runs until nothing is missing. No fault is active, so a timeout violates liveness.
    fn wait(&mut self, mut missing: impl FnMut(&mut Clients<K>) -> Option<String>) {
        self.clients.world.phase_since = self.clients.world.now();
        while let Some(what) = missing(&mut self.clients) {
            let waited = self.clients.world.now() - self.clients.world.phase_since;
            assert!(
                waited <= micros(self.plan.ready_timeout),
                "liveness: after readyTimeout, {what}"
            );
            self.clients.run_for(POLL_INTERVAL);
        }
    }

    fn wait_until_ready(&mut self) {
        self.wait(|clients| K::not_ready(&clients.world));
        self.clients.servers = K::servers(&self.clients.world);
    }

    fn nodes(&self) -> Nodes {
        let Clients {
            world,
            names,
            generator,
            ..
        } = &self.clients;
        let named = |nodes: Vec<usize>| nodes.into_iter().map(|at| names[at].clone()).collect();
        let owners = (0..generator.keys()).filter_map(|key| K::owner(world, key));
        Nodes {
            names: named(K::servers(world)),
            leaders: named(owners.collect()),
            workers: named(K::workers(world)),
        }
    }

    fn run_step(&mut self, step: &Step) -> Result<()> {
        if step.await_ready || step.needs_leader() && self.nodes().leaders.is_empty() {
            self.wait_until_ready();
        }
        let (first, started) = (self.faults.len(), self.clients.elapsed());
        let mut active = Vec::new();
        for fault in step.resolve(&self.nodes())? {
            let injected = self.clients.world.inject(&fault, &self.clients.names);
            self.set_fault(&injected, true);
            active.push(injected);
            // It is recorded now, because a failed assertion may end the run before it is healed.
            let ended = started + micros(step.duration);
            self.faults.push(FaultRecord {
                name: fault.name().into(),
                nodes: fault.nodes,
                started,
                ended,
                effect: None,
            });
        }
        self.clients.reset_connections();
        let (size, by) = (
            self.clients.servers.len(),
            scaled_by(active.iter().map(|fault| &fault.action)),
        );
        if by != 0 {
            self.scale(by);
        }
        self.hold(&active, micros(step.duration));
        for (index, fault) in (first..).zip(&active) {
            self.faults[index].effect = self.clients.world.effect_of(fault);
            self.set_fault(fault, false);
        }
        self.clients.world.heal_injected();
        if by != 0 {
            self.wait_until_ready();
            let effect = format!("{size} nodes became {}", self.clients.servers.len());
            self.scale(-by);
            self.wait_until_ready();
            for record in self.faults[first..]
                .iter_mut()
                .filter(|record| record.name == "scale")
            {
                (record.ended, record.effect) = (self.clients.elapsed(), Some(effect.clone()));
            }
        }
        Ok(())
    }

    fn scale(&mut self, by: i32) {
        K::scale(&mut self.clients.world, by);
        let remaining = K::servers(&self.clients.world);
        self.clients.servers.retain(|at| remaining.contains(at));
    }

    fn set_fault(&mut self, fault: &ActiveFault, is_on: bool) {
        for at in &fault.nodes {
            K::set_fault(&mut self.clients.world, *at, &fault.action, is_on);
        }
    }

    /// Keeps faults active, and makes clocks jump back and forth.
    fn hold(&mut self, faults: &[ActiveFault], duration: Time) {
        let mut elapsed = 0;
        while elapsed < duration {
            let mut next = duration;
            for fault in faults {
                if let FaultAction::ClockJump { period, .. } = fault.action {
                    let period = micros(period).max(1);
                    self.set_fault(fault, (elapsed / period).is_multiple_of(2));
                    next = next.min((elapsed / period + 1) * period);
                }
            }
            self.clients.run_for(next - elapsed);
            elapsed = next;
        }
    }

    /// Reads every key at its owner, or else at every server.
    fn read_all_keys(&mut self) {
        let readers = if K::FEATURES.has_owners {
            1
        } else {
            self.clients.servers.len()
        };
        // A timeout that is too short for the load must not look like a failed recovery.
        let timeout = &mut self.clients.world.script().workload.timeout;
        *timeout = (self.plan.ready_timeout / 10).max(*timeout);
        for key in (0..self.clients.generator.keys()).rev() {
            for process in (self.plan.concurrency..).take(readers) {
                self.wait(|clients| {
                    loop {
                        let call = clients.generator.final_read(process, key)?;
                        let read = clients.call_and_wait(call);
                        if let Some(error) = &read.error {
                            return Some(format!("the final read of key {key} fails: {error}"));
                        }
                        if !matches!(call.action, Action::Poll { .. }) || read.result == json!([]) {
                            return None;
                        }
                    }
                });
            }
        }
    }
}
