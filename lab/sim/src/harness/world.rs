//! The cluster simulator's event loop. [`World`] holds the whole state of one run, and takes it through its phases: faults,
//! recovery and final convergence.

use fastrand::Rng;

use super::aim::Aim;
use super::clock::Clock;
use super::group::{Group, GroupConfig, MemberEvent};
use super::nemesis::Nemesis;
use super::network::{FaultRates, Network};
use super::process::Node;
use super::work::Work;
use super::{DataShape, Kind};
use crate::counters::Counters;
use crate::queue::{Queue, Time, ms};
use crate::runs::Outcome;
use crate::trace::{Trace, fingerprint};

/// How often [`Kind::check`] is polled.
const CHECK_INTERVAL: Time = ms(20);
/// A random node is audited after one in this many events.
const AUDIT_INTERVAL: u32 = 1000;

/// The harness's parameters for one seed.
pub(crate) struct Config<K: Kind> {
    /// The number of nodes.
    pub nodes: usize,
    /// The fault rates of [`World::send`].
    pub network: FaultRates,
    /// How much faster or slower than true time a monotonic clock may run, in millionths.
    pub max_drift: u64,
    /// How far a wall clock may be ahead.
    pub max_wall_offset: Time,
    pub nemesis: Nemesis<K>,
    /// The Raft group, if the kind has one.
    pub group: Option<GroupConfig>,
    /// How long each phase after the faults may take.
    pub recovery_timeout: Time,
    /// The kind's own parameters, as the first line of the trace.
    pub description: String,
}

impl<K: Kind> Default for Config<K> {
    fn default() -> Self {
        Config {
            nodes: 3,
            network: FaultRates::default(),
            max_drift: 0,
            max_wall_offset: 0,
            nemesis: Nemesis::default(),
            group: None,
            recovery_timeout: ms(5000),
            description: String::new(),
        }
    }
}

/// The phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Faults are injected.
    Faults,
    /// Faults have ended. Clients continue and must make progress.
    Healing,
    /// Clients stop, and the nodes must converge.
    Draining,
    /// All liveness checks have passed.
    Over,
}

pub(super) enum Event<K: Kind> {
    /// With a `generation`, the event is dropped if that process has exited. Without, it goes to whichever process runs.
    Process {
        at: usize,
        generation: Option<u64>,
        event: ProcessEvent<K>,
    },
    Start {
        at: usize,
    },
    Resume {
        at: usize,
    },
    Fault,
    /// The victim and its peer.
    AimedFault([usize; 2]),
    RestoreLinks,
    EndOfFaults,
    Check,
    ReconcileGroup,
    Kind(K::Event),
}

/// An event that a process handles, so it waits while the process is paused.
pub(super) enum ProcessEvent<K: Kind> {
    /// The wake-up that was scheduled for this time.
    Wake(Time),
    Message {
        from: usize,
        message: K::Message,
    },
    Member(MemberEvent),
    Kind(K::Event),
}

/// The whole state of a run.
pub(crate) struct World<K: Kind> {
    pub kind: K,
    pub shape: DataShape,
    /// The only source of randomness.
    pub rng: Rng,
    pub nodes: Vec<Node<K>>,
    pub network: Network,
    pub nemesis: Nemesis<K>,
    pub counters: Counters,
    pub trace: Trace,
    pub phase: Phase,
    /// When the phase began. A kind may reset it on progress, which restarts the recovery timeout.
    pub phase_since: Time,
    pub(super) queue: Queue<Event<K>>,
    pub(super) group: Option<Group>,
    pub(super) max_wall_offset: Time,
    pub(super) aim: Aim,
    pub(super) work: Work,
    /// The nodes to audit after the current event.
    pending_audits: Vec<usize>,
    recovery_timeout: Time,
}

impl<K: Kind> World<K> {
    /// With `print`, every event is printed.
    pub(super) fn new(seed: u64, print: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let shape = DataShape::draw(&mut rng);
        let (kind, config) = K::new(shape, &mut rng);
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
            work: Work::new(),
            pending_audits: Vec::new(),
            rng,
        }
    }

    /// Runs to the end. Panics if a property is violated.
    pub(super) fn run(mut self) -> Outcome<Counters> {
        K::begin(&mut self);
        for at in 0..self.nodes.len() {
            let delay = self.rng.u64(..ms(20));
            self.start_after(delay, at);
        }
        let Nemesis {
            start, duration, ..
        } = self.nemesis;
        self.queue.at(start, Event::Fault);
        self.queue.at(start + duration, Event::EndOfFaults);
        while self.phase != Phase::Over {
            let event = self.queue.next().expect("a check is always scheduled");
            self.dispatch(event);
            self.check_step_cost();
            self.run_audits();
        }
        self.check_replay();
        Outcome {
            counters: self.counters,
            hash: self.trace.hash(),
            length: self.trace.events(),
        }
    }

    /// The true time.
    pub fn now(&self) -> Time {
        self.queue.now()
    }

    /// Schedules an event that belongs to no process.
    pub fn after(&mut self, delay: Time, event: K::Event) {
        self.queue.after(delay, Event::Kind(event));
    }

    /// Schedules an event for the process that runs on a node now. It waits during a pause and is dropped on exit.
    pub fn after_on(&mut self, delay: Time, at: usize, event: K::Event) {
        let generation = Some(self.nodes[at].generation);
        self.schedule(
            self.now() + delay,
            at,
            generation,
            ProcessEvent::Kind(event),
        );
    }

    pub(super) fn schedule(
        &mut self,
        time: Time,
        at: usize,
        generation: Option<u64>,
        event: ProcessEvent<K>,
    ) {
        let event = Event::Process {
            at,
            generation,
            event,
        };
        self.queue.at(time, event);
    }

    /// Schedules [`Kind::audit`] for the end of the current event.
    pub fn audit_soon(&mut self, at: usize) {
        self.pending_audits.push(at);
    }

    fn run_audits(&mut self) {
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

    fn dispatch(&mut self, event: Event<K>) {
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

    fn enter_phase(&mut self, phase: Phase) {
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
