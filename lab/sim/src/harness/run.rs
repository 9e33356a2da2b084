//! The event loop. It takes a run through its phases: faults, recovery and final convergence.

use fastrand::Rng;

use super::aim::Aim;
use super::clock::Clock;
use super::group::state::Group;
use super::network::Network;
use super::shape::DataShape;
use super::work::Work;
use super::world::{Config, Event, Kind, Nemesis, Node, Phase, World};
use crate::counters::Counters;
use crate::queue::{Queue, Time, ms};
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure};
use crate::trace::{Trace, fingerprint};

/// How often [`Kind::check`] is polled.
const CHECK_INTERVAL: Time = ms(20);
/// A random node is audited after one in this many events.
const AUDIT_INTERVAL: u32 = 1000;

impl<K: Kind> World<K> {
    /// With `print`, every event is printed.
    pub(super) fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let shape = DataShape::draw(&mut rng);
        let (kind, config) = K::new(shape, &mut rng);
        Self::with(kind, config, shape, rng, print)
    }

    pub(super) fn with(
        kind: K,
        config: Config<K>,
        shape: DataShape,
        mut rng: Rng,
        print: bool,
    ) -> Self {
        let mut trace = Trace::new(print);
        let description = format!("{shape:?} {}", config.description);
        trace.event(0, &[fingerprint(description.as_bytes())], || description);
        let node = |at| Node::new(at, Clock::new(config.max_drift, &mut rng));
        let raft_rates = config.group.as_ref().map(|group| group.network);
        World {
            kind,
            nodes: (0..config.nodes).map(node).collect(),
            network: Network::new(config.nodes, config.network, raft_rates.unwrap_or_default()),
            nemesis: config.nemesis,
            counters: Counters::default(),
            trace,
            phase: Phase::Faults,
            phase_since: 0,
            queue: Queue::default(),
            group: config.group.map(Group::new),
            max_wall_offset: config.max_wall_offset,
            recovery_timeout: config.recovery_timeout,
            shape,
            aim: Aim::draw(K::OPERATIONS, &mut rng),
            script: None,
            work: Work::new(),
            pending_audits: Vec::new(),
            has_replays: rng.u8(..3) == 0,
            are_faults_extended: false,
            rng,
        }
    }

    pub(super) fn begin(&mut self) {
        K::begin(self);
        for at in 0..self.nodes.len() {
            let delay = self.rng.u64(..ms(20));
            self.start_after(delay, at);
        }
    }

    /// Runs to the end. Panics if a property is violated.
    pub(super) fn run(mut self) -> Outcome<Counters> {
        self.begin();
        let Nemesis {
            start, duration, ..
        } = self.nemesis;
        self.queue.at(start, Event::Fault);
        self.queue.at(start + duration, Event::EndOfFaults);
        while self.phase != Phase::Over {
            self.run_next_event();
        }
        self.check_replay();
        Outcome {
            counters: self.counters,
            hash: self.trace.hash(),
            length: self.trace.events(),
        }
    }

    /// A started run for a test, which calls [`Self::run_next_event`] itself.
    #[cfg(test)]
    pub fn without_faults(kind: K, config: Config<K>, mut rng: Rng) -> Self {
        let mut world = Self::with(kind, config, DataShape::draw(&mut rng), rng, false);
        world.begin();
        world
    }

    pub fn run_next_event(&mut self) {
        let event = self.queue.next().expect("an event is always scheduled");
        self.dispatch(event);
        self.check_step_cost();
        K::check_promises(self);
        self.run_audits();
    }

    pub(super) fn run_audits(&mut self) {
        if self.rng.u32(..AUDIT_INTERVAL) == 0 {
            self.pending_audits.push(self.rng.usize(..self.nodes.len()));
        }
        while let Some(at) = self.pending_audits.pop() {
            if self.nodes[at].process.is_some() {
                self.counters.add("audits");
                K::audit(self, at);
            }
        }
    }

    pub(super) fn dispatch(&mut self, event: Event<K>) {
        match event {
            Event::Process {
                at,
                generation,
                event,
            } => {
                if generation.is_none_or(|generation| generation == self.nodes[at].generation) {
                    self.dispatch_to_process(at, event);
                }
            }
            Event::Start { at } => self.start_process(at),
            // The pause may have been extended.
            Event::Resume { at } if self.nodes[at].paused_until > self.now() => {}
            Event::Resume { at } => self.resume(at),
            Event::Fault | Event::AimedFault(_) | Event::RestoreLinks
                if self.phase != Phase::Faults => {}
            Event::Fault => self.next_fault(),
            Event::AimedFault(nodes) => self.aimed_fault(nodes),
            Event::RestoreLinks => self.network.restore_links(),
            Event::EndOfFaults if self.now() < self.end_of_faults() => {
                self.queue.at(self.end_of_faults(), Event::EndOfFaults);
            }
            Event::EndOfFaults => {
                // Processes that resume now must not trigger further faults.
                self.phase = Phase::Healing;
                self.heal();
                self.enter_phase(Phase::Healing);
                self.queue.after(CHECK_INTERVAL, Event::Check);
            }
            Event::Check => self.check_liveness(),
            Event::ReconcileGroup => self.reconcile_group(),
            Event::Kind(event) => K::handle(self, event),
        }
    }

    fn check_liveness(&mut self) {
        match self.lagging().or_else(|| K::check(self)) {
            Some(missing) => assert!(
                self.now() - self.phase_since <= self.recovery_timeout,
                "liveness: {missing}"
            ),
            None if self.phase == Phase::Healing => self.enter_phase(Phase::Draining),
            None => self.enter_phase(Phase::Over),
        }
        self.queue.after(CHECK_INTERVAL, Event::Check);
    }

    pub fn enter_phase(&mut self, phase: Phase) {
        let now = self.now();
        self.trace
            .event(now, &[103, phase as u64], || format!("-- {phase:?}"));
        (self.phase, self.phase_since) = (phase, now);
        if phase >= Phase::Draining {
            self.pending_audits.extend(0..self.nodes.len());
        }
        K::on_phase(self);
    }
}

impl<K: Kind> Simulation for K {
    const NAME: &str = <K as Kind>::NAME;
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(World::<K>::new(seed, print).run())
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        let guarantees = K::GUARANTEES.iter().map(|(.., counter)| *counter);
        counters.without(
            K::COVERAGE
                .iter()
                .chain(K::OPERATIONS)
                .copied()
                .chain(guarantees),
        )
    }

    fn bugs() -> Vec<Bug> {
        <K as Kind>::bugs()
    }
}
