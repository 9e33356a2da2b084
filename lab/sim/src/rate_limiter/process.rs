//! A simulated node: its clock, and the member process that runs on it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::LeaseCache;
use quorate_rate_limiter_core::ring::{LossTracker, OwnershipLease, ProcessId, Ring, RingChange};
use quorate_rate_limiter_core::{Counters, Debit, Micros};

use super::two_phase::{DebitGroup, TwoPhaseRequest};
use crate::queue::Time;

/// The wall clock time at the start, before each process's offset.
const EPOCH: Micros = 20_000 * 86_400 * 1_000_000;

/// A machine with a clock, on which one process runs at a time.
#[derive(Debug)]
pub struct Node {
    pub name: String,
    /// The clock rate, in millionths of true time.
    pub speed: u64,
    /// The number of processes started so far.
    pub generation: u64,
    pub paused_until: Time,
    pub process: Option<Process>,
}

/// A client request.
#[derive(Clone, Debug)]
pub struct Request {
    pub debits: Vec<Debit>,
    pub begun: Time,
}

/// A member process. Its state is lost when it exits.
#[derive(Debug)]
pub struct Process {
    pub started: Time,
    /// The offset of its wall clock at startup.
    pub clock_offset: Micros,
    pub ownership: OwnershipLease,
    pub losses: LossTracker,
    pub counters: Counters,
    pub leases: LeaseCache,
    pub gossip: Gossip,
    /// Ring changes whose handover has not started.
    pub changes: VecDeque<RingChange>,
    /// The last ring version whose handover is complete.
    pub handed_over_version: u64,
    /// The ring version of the last replication pass.
    pub replicated_version: u64,
    /// The largest member count seen.
    pub peak_members: u32,
    /// Whether it has ever joined. From then on it serves clients.
    pub has_joined: bool,
    /// Whether it is shutting down gracefully.
    pub is_leaving: bool,
    /// Forwarded requests that await a response, by number.
    pub forwarded: BTreeMap<u64, Request>,
    /// The same for debit groups of two-phase requests.
    pub forwarded_groups: BTreeMap<u64, DebitGroup>,
    /// Two-phase requests in progress, by reservation number.
    pub two_phase: BTreeMap<u64, TwoPhaseRequest>,
    /// The number of the last lease requested for each counter.
    pub lease_numbers: BTreeMap<u128, u64>,
}

impl Process {
    pub fn id(&self) -> &ProcessId {
        self.ownership.id()
    }

    /// Applies a ring. Returns whether it is newer and needs a handover.
    pub fn on_ring(&mut self, ring: Ring, read_started: Option<Duration>, clock: Duration) -> bool {
        self.gossip.set_ring(&ring);
        self.peak_members = self.peak_members.max(ring.members.len() as u32);
        let before = self.ownership.ring().cloned().unwrap_or_default();
        let is_newer = before.version < ring.version;
        if is_newer {
            let change = RingChange::new(self.ownership.id(), &before, &ring);
            self.losses.on_ring(&before, &ring, clock);
            self.changes.push_back(change);
        }
        self.ownership.on_ring(ring, read_started, clock);
        is_newer
    }
}

impl Node {
    /// The boot-time clock. Its origin is arbitrary.
    pub fn clock(&self, now: Time) -> Duration {
        let started = self.process.as_ref().map_or(0, |process| process.started);
        let age = u128::from(now - started) * u128::from(self.speed) / 1_000_000;
        Duration::from_micros(age as u64) + Duration::from_secs(self.generation)
    }

    /// The counters' time: the wall clock at startup, advanced monotonically.
    pub fn time(&self, now: Time) -> Micros {
        let ahead = self
            .process
            .as_ref()
            .map_or(0, |process| process.clock_offset);
        EPOCH + ahead + self.clock(now).as_micros() as Micros
    }

    /// Starts a process.
    pub fn start(&mut self, now: Time, (incarnation, ahead): (u64, Micros), max_counters: usize) {
        self.generation += 1;
        let id = ProcessId {
            name: self.name.clone(),
            incarnation,
        };
        self.process = Some(Process {
            started: now,
            clock_offset: ahead,
            ownership: OwnershipLease::new(id.clone()),
            losses: LossTracker::new(id.clone()),
            counters: Counters::new(max_counters),
            leases: LeaseCache::new(incarnation << 20),
            gossip: Gossip::new(id),
            changes: VecDeque::new(),
            handed_over_version: 0,
            replicated_version: 0,
            peak_members: 1,
            has_joined: false,
            is_leaving: false,
            forwarded: BTreeMap::new(),
            forwarded_groups: BTreeMap::new(),
            two_phase: BTreeMap::new(),
            lease_numbers: BTreeMap::new(),
        });
    }
}
