//! A simulated node: its clock, and the member process that runs on it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::Purses;
use quorate_rate_limiter_core::ring::{Deeds, Id, Ring, Seat, Succession};
use quorate_rate_limiter_core::{Claim, Counters, Micros};

use super::accord::{Joint, Part};
use crate::queue::Time;

/// The wall clock time at the start, before each process's offset.
const EPOCH: Micros = 20_000 * 86_400 * 1_000_000;

/// A machine with a clock, on which one process runs at a time.
#[derive(Debug)]
pub struct Place {
    pub name: String,
    /// The clock rate, in millionths of true time.
    pub speed: u64,
    /// The number of processes started so far.
    pub life: u64,
    pub paused_until: Time,
    pub process: Option<Process>,
}

/// A client request.
#[derive(Clone, Debug)]
pub struct Request {
    pub claims: Vec<Claim>,
    pub begun: Time,
}

/// A member process. Its state is lost when it exits.
#[derive(Debug)]
pub struct Process {
    pub started: Time,
    /// The offset of its wall clock at startup.
    pub ahead: Micros,
    pub seat: Seat,
    pub deeds: Deeds,
    pub counters: Counters,
    pub purses: Purses,
    pub gossip: Gossip,
    /// Ring changes whose handover has not started.
    pub changes: VecDeque<Succession>,
    /// The last ring version whose handover is complete.
    pub followed: u64,
    /// The ring version of the last replication pass.
    pub told: u64,
    /// The largest member count seen.
    pub members: u32,
    /// Whether it has ever joined. From then on it serves clients.
    pub has_begun: bool,
    /// Whether it is shutting down gracefully.
    pub leaves: bool,
    /// Forwarded requests that await a response, by number.
    pub open: BTreeMap<u64, Request>,
    /// The same for claim groups of two-phase requests.
    pub parts: BTreeMap<u64, Part>,
    /// Two-phase requests in progress, by reservation number.
    pub joint: BTreeMap<u64, Joint>,
    /// The number of the last lease requested for each counter.
    pub borrowed: BTreeMap<u128, u64>,
}

impl Process {
    pub fn id(&self) -> &Id {
        self.seat.id()
    }

    /// Applies a ring. Returns whether it is newer and needs a handover.
    pub fn learn(&mut self, ring: Ring, asked: Option<Duration>, clock: Duration) -> bool {
        self.gossip.meet(&ring);
        self.members = self.members.max(ring.members.len() as u32);
        let before = self.seat.ring().cloned().unwrap_or_default();
        let is_newer = before.version < ring.version;
        if is_newer {
            let change = Succession::new(self.seat.id(), &before, &ring);
            self.deeds.learn(&before, &ring, clock);
            self.changes.push_back(change);
        }
        self.seat.learn(ring, asked, clock);
        is_newer
    }
}

impl Place {
    /// The boot-time clock. Its origin is arbitrary.
    pub fn clock(&self, now: Time) -> Duration {
        let started = self.process.as_ref().map_or(0, |process| process.started);
        let age = u128::from(now - started) * u128::from(self.speed) / 1_000_000;
        Duration::from_micros(age as u64) + Duration::from_secs(self.life)
    }

    /// The counters' time: the wall clock at startup, advanced monotonically.
    pub fn time(&self, now: Time) -> Micros {
        let ahead = self.process.as_ref().map_or(0, |process| process.ahead);
        EPOCH + ahead + self.clock(now).as_micros() as Micros
    }

    /// Starts a process.
    pub fn start(&mut self, now: Time, (incarnation, ahead): (u64, Micros), most: usize) {
        self.life += 1;
        let id = Id {
            name: self.name.clone(),
            incarnation,
        };
        self.process = Some(Process {
            started: now,
            ahead,
            seat: Seat::new(id.clone()),
            deeds: Deeds::new(id.clone()),
            counters: Counters::new(most),
            purses: Purses::new(incarnation << 20),
            gossip: Gossip::new(id),
            changes: VecDeque::new(),
            followed: 0,
            told: 0,
            members: 1,
            has_begun: false,
            leaves: false,
            open: BTreeMap::new(),
            parts: BTreeMap::new(),
            joint: BTreeMap::new(),
            borrowed: BTreeMap::new(),
        });
    }
}
