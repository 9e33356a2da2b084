//! Plugs the Raft simulation into the shared cluster simulator, by implementing [`Kind`]. Each simulated process is just a Raft
//! member.

use std::collections::BTreeMap;
use std::convert::Infallible;

use fastrand::Rng;
use quorate_raft::{CorrelationId, Index};

use super::admin::Admin;
use super::attempts::Attempts;
use super::check_quorum::QuorumChecker;
use super::gray_failure::ActiveGrayFailure;
use super::nemesis::Nemesis;
use super::oracle::SafetyChecker;
use super::parameters::{MAX_MEMBERS, Parameters};
use super::partial_partition::PartialPartition;
use super::wal_model::WalModel;
use super::{Client, KvModel, Op, World};
use crate::harness::{
    Config, DataShape, ELECTION, GroupEvent, Guarantee, Kind, MEMBERSHIP_CHANGE, Phase,
    SNAPSHOT_TRANSFER,
};
use crate::queue::{Time, ms};
use crate::seeds::{Bug, bugs_of};

/// The Raft group's [`crate::Simulation`]. Variables named `slot` hold a node's index.
pub struct Raft {
    pub(super) parameters: Parameters,
    pub(super) stage: Stage,
    pub(super) volumes: [Volume; MAX_MEMBERS],
    pub(super) clients: Vec<Client>,
    pub(super) admin: Admin,
    pub(super) nemesis: Nemesis,
    pub(super) gray_failure: Option<ActiveGrayFailure>,
    pub(super) partial_partition: Option<PartialPartition>,
    pub(super) safety: SafetyChecker,
    pub(super) model: KvModel,
    pub(super) attempts: Attempts,
    pub(super) pending_requests: BTreeMap<CorrelationId, PendingRequest>,
    pub(super) last_id: u64,
}

/// What the simulation knows about a node's disk.
#[derive(Default)]
pub(super) struct Volume {
    /// The reference model of its WAL.
    pub wal_model: WalModel,
    /// Damage was injected, whether or not it has been detected.
    pub damaged: bool,
    /// Cut the power once several frames are written but not synced.
    pub tears: bool,
}

/// The steps of [`Phase::Healing`], in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Links are cut, and nothing else fails.
    PartialPartition,
    /// Nothing fails.
    Recovery,
    /// A gray failure affects the leader or all members, and nothing else fails.
    GrayFailure,
}

/// An event of the Raft simulation.
pub enum Event {
    /// A member crashes and restarts soon after.
    Crash { slot: usize, power_loss: bool },
    /// A client starts or retries an operation.
    Client { client: usize },
    /// A client times out, or its connection broke.
    ClientTimeout {
        client: usize,
        correlation_id: CorrelationId,
    },
    /// The administrator checks the group.
    Admin,
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(super) enum Requester {
    Client { client: usize, op: Op, since: Time },
    Admin,
    Nemesis,
    Burst,
}

/// A request pending at a member.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub requester: Requester,
    pub slot: usize,
    /// The highest index that any member had committed when the request was sent.
    pub committed: Index,
}

impl Kind for Raft {
    const NAME: &str = "raft";
    const COVERAGE: &[&str] = super::counters::COVERAGE;
    const OPERATIONS: &[&str] = &[ELECTION, MEMBERSHIP_CHANGE, SNAPSHOT_TRANSFER];
    const GUARANTEES: &[Guarantee] = &[
        ("Acknowledged write", "disks lost"),
        ("Read", "stale reads with a bound"),
        (
            "Write without a response",
            "session writes retried and answered from the session cache",
        ),
        ("Crashed or partitioned", "long partial partitions"),
        (
            "Lost quorum",
            "leaders that stepped down through check quorum",
        ),
        (
            "Full, slow or stalled",
            "leaders replaced after a gray failure",
        ),
        ("Checksum failure", "members that reported damage"),
        ("Clock skew", "clocks that jumped ahead"),
    ];
    type Process = QuorumChecker;
    type Message = Infallible;
    type Event = Event;

    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>) {
        let parameters = Parameters::draw(shape, rng);
        let config = parameters.config();
        let raft = Raft {
            stage: Stage::Recovery,
            volumes: Default::default(),
            clients: (0..parameters.clients).map(Client::new).collect(),
            admin: Admin::new(parameters.members),
            nemesis: Nemesis::default(),
            gray_failure: None,
            partial_partition: None,
            safety: SafetyChecker::default(),
            model: KvModel::default(),
            attempts: Attempts::default(),
            pending_requests: BTreeMap::new(),
            last_id: 1,
            parameters,
        };
        (raft, config)
    }

    fn begin(world: &mut World) {
        for client in 0..world.kind.clients.len() {
            world.after(ms(20), Event::Client { client });
        }
        world.after(ms(1), Event::Admin);
    }

    fn start(_: &mut World, _: usize) -> QuorumChecker {
        QuorumChecker::default()
    }

    fn receive(_: &mut World, _: usize, _: usize, _: Infallible) {}

    fn handle(world: &mut World, event: Event) {
        match event {
            Event::Crash { slot, power_loss } => world.crash_now(slot, power_loss),
            Event::Client { client } => world.client_step(client),
            Event::ClientTimeout {
                client,
                correlation_id,
            } => world.on_client_timeout(client, correlation_id),
            Event::Admin => world.administrate(),
        }
    }

    fn check(world: &mut World) -> Option<String> {
        world.liveness_problem()
    }

    /// Breaks the connections of the clients that wait for the process.
    fn on_exit(world: &mut World, slot: usize, _: QuorumChecker) {
        let pending = &mut world.kind.pending_requests;
        let broken = pending.extract_if(.., |_, pending| pending.slot == slot);
        for (correlation_id, pending) in broken.collect::<Vec<_>>() {
            if let Requester::Client { client, .. } = pending.requester {
                let timeout = Event::ClientTimeout {
                    client,
                    correlation_id,
                };
                world.after(ms(1), timeout);
            }
        }
    }

    fn on_phase(world: &mut World) {
        match world.phase {
            Phase::Healing if world.kind.parameters.partial_partition => {
                world.begin_partial_partition()
            }
            Phase::Healing => world.begin_recovery(),
            _ => {}
        }
    }

    fn configure_member(&self, slot: usize, config: &mut quorate_multi_raft_core::Config) {
        self.parameters.configure(slot, config);
    }

    fn on_group_event(world: &mut World, slot: usize, event: GroupEvent<'_>) {
        world.observe(slot, event);
    }

    fn lagging(world: &World) -> Option<String> {
        world.membership_problem()
    }

    fn audit(world: &mut World, at: usize) {
        world.audit_store(at);
    }

    fn max_step_bytes(&self) -> usize {
        1 << 20
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_raft, quorate_multi_raft_core, quorate_store)
    }
}
