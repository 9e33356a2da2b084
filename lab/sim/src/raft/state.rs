//! The state of a Raft simulation, and its events.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_raft::{CorrelationId, Index, MemberId};
use quorate_store::{MapStore, MemFs, Position};

use super::attempts::Attempts;
use super::check_quorum::QuorumChecker;
use super::oracle::SafetyChecker;
use super::parameters::{GrayFailure, MAX_MEMBERS, Parameters, RebuildMethod};
use super::raft_cluster::model::KvModel;
use super::raft_cluster::state::{Client, Op};
use super::rules::RuleChecker;
use super::wal_model::WalModel;
use crate::harness::Call;
use crate::queue::Time;

pub(super) type World = crate::harness::World<Raft>;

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
    pub(super) rebuild: Option<Rebuild>,
    /// The files and the store of a survivor, until a new cluster has imported them.
    pub(super) quarantined: Option<(MemFs, MapStore)>,
    pub(super) safety: SafetyChecker,
    pub(super) model: KvModel,
    pub(super) attempts: Attempts,
    pub(super) pending_requests: BTreeMap<CorrelationId, PendingRequest>,
    pub(super) last_id: u64,
}

/// The checkers of one process.
#[derive(Default)]
pub struct Process {
    pub(super) quorum: QuorumChecker,
    pub(super) rules: RuleChecker,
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

/// The steps after the faults, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Links are cut, and nothing else fails.
    PartialPartition,
    /// Nothing fails.
    Recovery,
    /// A gray failure affects the leader or all members, and nothing else fails.
    GrayFailure,
    /// In `Phase::Draining`: data is lost for good, and the group is rebuilt.
    Rebuild,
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
    /// The leader gets a write of a new key.
    Write,
    /// The administrator checks the group.
    Admin,
    /// The rebuild takes its next step.
    Rebuild,
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(super) enum Requester {
    Client {
        client: usize,
        op: Op,
        since: Time,
    },
    Admin,
    Nemesis,
    Burst,
    /// This command was sent with a sequence number that its session has already used.
    Replay(Bytes),
    Plan(Call),
}

/// A request pending at a member.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub requester: Requester,
    pub slot: usize,
    /// The highest index that any member had committed when the request was sent.
    pub committed: Index,
}

/// The administrator's desired membership and pending request.
#[derive(Debug)]
pub(super) struct Admin {
    /// The nodes that should be voters.
    pub wanted: BTreeSet<usize>,
    pub bootstrapped: bool,
    pub(super) pending: Option<(CorrelationId, Time)>,
    /// Identities whose removal was requested. Like the operator, it never adds them again, because such a member takes a
    /// new identity as soon as it learns of its removal.
    pub(super) removed: BTreeSet<MemberId>,
}

impl Admin {
    pub fn new(members: usize) -> Self {
        Admin {
            wanted: (0..members).collect(),
            bootstrapped: false,
            pending: None,
            removed: BTreeSet::new(),
        }
    }
}

/// The fault injector's state.
#[derive(Debug, Default)]
pub(super) struct Nemesis {
    /// The identity whose disk is damaged or lost and not yet replaced. There is at most one.
    pub lost: Option<MemberId>,
    pub(super) read_only: BTreeSet<usize>,
    /// When clocks jumped.
    pub(super) jumps: Vec<Time>,
}

impl Nemesis {
    /// The number of clock jumps since `time`.
    pub fn jumps_since(&self, time: Time) -> u64 {
        self.jumps.iter().filter(|jump| **jump >= time).count() as u64
    }
}

/// A gray failure in progress.
#[derive(Debug)]
pub(super) struct ActiveGrayFailure {
    /// The leader's node when the failure began.
    pub(super) leader: usize,
    /// Whether the leader's disk has the fault yet. It may come late, so that the others have time to report theirs.
    pub(super) leader_affected: bool,
    pub(super) failure: GrayFailure,
}

/// A partial partition in progress.
#[derive(Clone, Debug)]
pub(super) struct PartialPartition {
    pub(super) until: Time,
    /// When the group last had a working leader.
    pub(super) last_led: Time,
    /// The wanted members to restore after the group has shrunk to one member.
    pub(super) restore_members: Option<BTreeSet<usize>>,
}

/// A rebuild in progress.
#[derive(Clone, Debug)]
pub(super) struct Rebuild {
    pub method: RebuildMethod,
    pub step: RebuildStep,
    /// The nodes that keep their volumes.
    pub survivors: Vec<usize>,
    /// The committed entries up to this index must survive.
    pub kept: Index,
    /// A sole member's log is damaged only from this position on.
    pub intact_until: Option<Position>,
    /// How often a survivor may still lose power.
    pub crashes_left: u8,
    /// Whether the method was needed. A flipped bit may hit padding.
    pub was_needed: bool,
}

/// The steps of a rebuild, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RebuildStep {
    /// The leader gets this many more writes before the loss.
    Writing(u8),
    /// The survivors have no leader. The operator begins at this time.
    Lost(Time),
    /// The empty members join.
    Growing,
    Done,
}

impl Raft {
    /// Whether committed entries may be lost. Only the checks of `rebuild` apply from then on.
    pub(super) fn has_lost_data(&self) -> bool {
        let rebuild = self.rebuild.as_ref();
        rebuild.is_some_and(|it| !matches!(it.step, RebuildStep::Writing(_)))
    }

    /// Whether the group waits for its rebuild.
    pub(super) fn awaits_rebuild(&self) -> bool {
        let rebuild = self.rebuild.as_ref();
        rebuild.is_some_and(|it| matches!(it.step, RebuildStep::Lost(_)))
    }
}
