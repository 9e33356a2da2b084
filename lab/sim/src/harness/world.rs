//! [`World`], the whole state of one run, and [`Kind`], the workload that it simulates. Each names
//! the other, so the types that are generic over a kind are all defined here.

use std::fmt::Debug;
use std::sync::Arc;

use fastrand::Rng;

use super::aim::Aim;
use super::clock::Clock;
use super::disk::Disk;
use super::group::config::GroupConfig;
use super::group::event::{GroupEvent, MemberEvent};
use super::group::state::{Group, Member};
use super::guarantees::Guarantee;
use super::network::{FaultRates, Network};
use super::script::{Call, Script};
use super::shape::DataShape;
use super::work::Work;
use crate::counters::Counters;
use crate::queue::{Queue, Time, ms};
use crate::seeds::Bug;
use crate::trace::Trace;

/// A simulated workload. `at` is always a node's index.
pub(crate) trait Kind: Sized {
    /// The subcommand.
    const NAME: &str;
    /// The counters that a long run must reach.
    const COVERAGE: &[&str] = &[];
    /// The operations at which faults are aimed: see [`World::in_progress`]. They are coverage counters too.
    const OPERATIONS: &[&str];
    /// The table rows under "Guarantees" and "Cluster mode" on the kind's page in `docs/kinds`, in order.
    const GUARANTEES: &[Guarantee];
    /// The state of a process, which is lost when it exits.
    type Process;
    /// A message between processes.
    type Message: Clone + Debug;
    /// The kind's own events.
    type Event;

    /// Draws the parameters of a seed.
    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>);

    /// Schedules the first events. Afterwards the harness starts every node that `is_wanted`.
    fn begin(world: &mut World<Self>);

    /// Creates a process, which is woken at once. Events for it can already be scheduled.
    fn start(world: &mut World<Self>, at: usize) -> Self::Process;

    /// Delivers a message to a running process.
    fn receive(world: &mut World<Self>, at: usize, from: usize, message: Self::Message);

    /// Handles one of the kind's own events.
    fn handle(world: &mut World<Self>, event: Self::Event);

    /// The liveness check, polled after the faults end. `None` ends the current phase. Otherwise it describes what is
    /// missing, and the run fails if that lasts for [`Config::recovery_timeout`].
    fn check(world: &mut World<Self>) -> Option<String>;

    /// Describes a member that has not caught up after the faults. Clients keep writing until this is `None`.
    fn lagging(world: &World<Self>) -> Option<String>;

    /// Checks the internal state of a running process. It is called after recovery, after a snapshot, on sampled events and at
    /// the end, so it may be expensive.
    fn audit(world: &mut World<Self>, at: usize);

    /// The bytes that one `metered` step may allocate.
    fn max_step_bytes(&self) -> usize;

    /// Checks that everything that was granted, returned or sealed still holds. It is called after
    /// every event, so it must be cheap.
    fn check_promises(_world: &mut World<Self>) {}

    /// Whether a message answers a request. The harness replays some of these much later.
    fn is_reply(_message: &Self::Message) -> bool {
        false
    }

    /// The state of a running process that a replay of `reply` must not change.
    fn state_for_replay(_world: &mut World<Self>, _at: usize, _reply: &Self::Message) -> String {
        String::new()
    }

    /// The size of a message that is part of a bulk transfer, such as a full copy. Otherwise 0.
    fn transfer_bytes(_message: &Self::Message) -> u64 {
        0
    }

    /// The bytes of bulk transfers that a node may be sent while the cluster recovers.
    fn max_recovery_bytes(_world: &World<Self>, _at: usize) -> u64 {
        u64::MAX
    }

    /// Runs a process at the time given to [`World::wake_at`].
    fn wake(_world: &mut World<Self>, _at: usize) {}

    /// Called after a process has exited.
    fn on_exit(_world: &mut World<Self>, _at: usize, _process: Self::Process) {}

    /// Called after `world.phase` has changed.
    fn on_phase(_world: &mut World<Self>) {}

    /// The nodes whose failure matters most, besides the Raft leader. Fault injection prefers them.
    fn leaders(_world: &World<Self>) -> Vec<usize> {
        Vec::new()
    }

    /// Injects the next fault. Override it to skip faults that the system need not survive in its current state.
    fn fault(world: &mut World<Self>, victim: usize) {
        world.random_fault(victim);
    }

    /// Adjusts the configuration of a Raft member that is about to start.
    fn configure_member(&self, _at: usize, _config: &mut quorate_multi_raft_core::Config) {}

    /// Reports what a node's Raft member did.
    fn on_group_event(_world: &mut World<Self>, _at: usize, _event: GroupEvent<'_>) {}

    /// A message as the trace prints it.
    fn describe(message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// The bugs that can be planted in this build.
    fn bugs() -> Vec<Bug> {
        Vec::new()
    }
}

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
    /// A reply that the node has already received.
    Replay {
        from: usize,
        message: K::Message,
    },
    Member(MemberEvent),
    Call(CallHandler<K>, Call),
    Kind(K::Event),
}

/// Handles a plan's call at a node.
pub(crate) type CallHandler<K> = fn(&mut World<K>, usize, Call);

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
    pub(super) script: Option<Script>,
    pub(super) work: Work,
    /// The nodes to audit after the current event.
    pub(super) pending_audits: Vec<usize>,
    pub(super) recovery_timeout: Time,
    /// Whether this seed replays old replies.
    pub(super) has_replays: bool,
    /// Whether a long pause has postponed the end of the faults.
    pub(super) are_faults_extended: bool,
}

impl<K: Kind> World<K> {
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
}

/// A machine that runs at most one process at a time.
pub(crate) struct Node<K: Kind> {
    /// `n-0`, `n-1` and so on.
    pub name: Arc<str>,
    pub clock: Clock,
    pub disk: Disk,
    /// While this is false, no process starts.
    pub is_wanted: bool,
    /// The number of processes started so far.
    pub generation: u64,
    pub process: Option<K::Process>,
    /// The Raft member inside the process.
    pub member: Option<Member>,
    /// A plan's fault keeps the process from starting.
    pub(super) is_held_down: bool,
    /// The number of events that its processes have handled.
    pub(super) events: u64,
    pub(super) paused_until: Time,
    /// The events that arrived during the current pause, in order.
    pub(super) backlog: Vec<ProcessEvent<K>>,
    pub(super) wake_at: Option<Time>,
}

impl<K: Kind> Node<K> {
    pub(super) fn new(at: usize, clock: Clock) -> Self {
        Node {
            name: format!("n-{at}").into(),
            clock,
            disk: Disk::default(),
            is_wanted: true,
            generation: 0,
            process: None,
            member: None,
            is_held_down: false,
            events: 0,
            paused_until: 0,
            backlog: Vec::new(),
            wake_at: None,
        }
    }

    /// Whether the process is paused.
    pub fn is_paused(&self) -> bool {
        self.paused_until > 0
    }
}

/// Injects a fault. The argument is the victim, which a fault may ignore.
pub(crate) type Fault<K> = fn(&mut World<K>, usize);

/// Which faults a seed has, and when.
pub(crate) struct Nemesis<K: Kind> {
    /// Each fault's weight, and whether this seed enables it.
    pub faults: Vec<(u32, bool, Fault<K>)>,
    /// When faults begin. The cluster forms before, so that there is data to lose.
    pub start: Time,
    /// How long faults are injected.
    pub duration: Time,
    /// The mean time between two faults.
    pub interval: Time,
    /// The longest that a crashed process stays down.
    pub max_downtime: Time,
    /// The longest that links stay cut.
    pub max_partition: Time,
    /// The longest that a process is paused, or that a disk is slow or stalled.
    pub max_pause: Time,
    /// The kind's longest timeout, which [`World::long_pause`] and replays outlast.
    pub longest_timeout: Time,
}

impl<K: Kind> Default for Nemesis<K> {
    fn default() -> Self {
        Nemesis {
            faults: Vec::new(),
            start: ms(600),
            duration: ms(2000),
            interval: ms(200),
            max_downtime: ms(1000),
            max_partition: ms(1500),
            max_pause: ms(900),
            longest_timeout: ms(2000),
        }
    }
}
