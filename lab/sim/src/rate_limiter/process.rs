//! The in-memory state of a simulated RateLimiter member, which a crash or restart discards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_multi_raft_core::metadata::Driver;
use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::LeaseCache;
use quorate_rate_limiter_core::ring::controller::Controller;
use quorate_rate_limiter_core::ring::{
    BackupSync, Handover, LossTracker, Membership, OwnershipLease, ProcessId, RingChange,
};
use quorate_rate_limiter_core::{Checkpoint, CounterOp, Counters, Micros, TwoPhaseReservation};

use super::admission_state::AdmissionMember;
use super::parameters::Parameters;
use crate::queue::Time;

/// The node and the number of a non-voter's request.
pub type ReplyTo = (usize, u64);

/// A client request.
#[derive(Clone, Debug)]
pub struct Request {
    pub ops: Vec<CounterOp>,
    pub begun: Time,
    /// The ID of a plan's call.
    pub call: Option<u64>,
}

/// A two-phase request in progress.
#[derive(Clone, Debug)]
pub struct TwoPhaseRequest {
    pub reservation: TwoPhaseReservation,
    pub ops: Vec<CounterOp>,
    /// When the current round started.
    pub round_started: Time,
    /// Groups of operations that have no result yet.
    pub outstanding: usize,
}

/// The operations of a request that go to one owner.
#[derive(Clone, Debug)]
pub struct OpGroup {
    pub request: u64,
    pub indexes: Vec<usize>,
}

/// A handover that scans the table, or waits for confirmations.
pub struct RunningHandover {
    /// Unique in the run.
    pub number: u64,
    pub change: RingChange,
    pub delivery: Handover,
    /// The next index of the counter table.
    pub cursor: usize,
    /// The counters that the oracle knew of at the start, and that no batch has had.
    pub unscanned: BTreeSet<u128>,
    /// The hits of each counter that have reached its new owner.
    pub delivered: BTreeMap<u128, u32>,
    /// The recipients that have not confirmed their chunks yet, and those that have.
    pub awaited: BTreeSet<String>,
    pub confirmed: BTreeSet<String>,
}

/// One incarnation of a member. Its state is lost when it exits.
pub struct Process {
    /// The wall clock at startup, minus the monotonic clock then.
    pub epoch: Micros,
    pub membership: Membership,
    /// `None` at the end of a graceful shutdown.
    pub driver: Option<Driver<Controller<ReplyTo>>>,
    pub losses: LossTracker,
    pub counters: Counters,
    pub leases: LeaseCache,
    pub gossip: Gossip,
    pub admission: Option<AdmissionMember>,
    pub backups: BackupSync,
    pub handover: Option<RunningHandover>,
    /// The ring version of the last handover.
    pub handed_over_version: u64,
    /// When its own latest read of the ring started.
    pub read_started: Duration,
    /// The committed version of the overrides at that time.
    pub min_overrides_version: usize,
    /// When the latest successful read started.
    pub last_read: Duration,
    /// The latest ring version that each incarnation has acknowledged to it.
    pub ring_acks: BTreeMap<u64, u64>,
    /// Whether it is shutting down gracefully.
    pub is_leaving: bool,
    /// On a non-voter, the number of its request to a voter.
    pub awaited_response: Option<u64>,
    /// Forwarded requests that await a response, by number.
    pub forwarded: BTreeMap<u64, Request>,
    /// The same for groups of operations of two-phase requests.
    pub forwarded_groups: BTreeMap<u64, OpGroup>,
    /// Two-phase requests in progress, by reservation number.
    pub two_phase: BTreeMap<u64, TwoPhaseRequest>,
    /// The number of the last lease requested for each counter.
    pub lease_numbers: BTreeMap<u128, u64>,
}

impl Process {
    /// A member that starts at these readings of the wall clock and the monotonic clock.
    pub fn new(
        id: ProcessId,
        parameters: &Parameters,
        checkpoint: &Checkpoint,
        wall: Duration,
        clock: Duration,
    ) -> Self {
        let mut counters = Counters::new(parameters.max_counters);
        counters.set_sweep_batch(parameters.sweep_batch);
        let restored = checkpoint
            .read(|taken_at, chunk| counters.restore(chunk, taken_at, wall.as_micros() as Micros));
        Self {
            epoch: (wall - clock).as_micros() as Micros,
            membership: Membership::new(
                id.clone(),
                restored.expect("the checkpoint is intact"),
                clock,
            ),
            driver: Some(Driver::new(Controller::new(
                id.clone(),
                parameters.voters,
                clock,
            ))),
            losses: LossTracker::with_slots(id.clone(), parameters.slots),
            counters,
            leases: LeaseCache::new(id.incarnation << 20),
            gossip: Gossip::new(id),
            admission: None,
            backups: BackupSync::default(),
            handover: None,
            handed_over_version: 0,
            read_started: clock,
            min_overrides_version: 0,
            last_read: Duration::ZERO,
            ring_acks: BTreeMap::new(),
            is_leaving: false,
            awaited_response: None,
            forwarded: BTreeMap::new(),
            forwarded_groups: BTreeMap::new(),
            two_phase: BTreeMap::new(),
            lease_numbers: BTreeMap::new(),
        }
    }

    pub fn id(&self) -> &ProcessId {
        self.ownership().id()
    }

    pub fn ownership(&self) -> &OwnershipLease {
        self.membership.lease()
    }
}
