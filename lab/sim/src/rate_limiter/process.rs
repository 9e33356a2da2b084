//! A member's place: its clock, and the process that runs there, if one does.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::Purses;
use quorate_rate_limiter_core::ring::{Deeds, Id, Ring, Seat, Succession};
use quorate_rate_limiter_core::{Claim, Counters, Micros};

use super::accord::{Joint, Part};
use crate::queue::Time;

/// What the wall clocks show at the beginning, give or take an hour.
const EPOCH: Micros = 20_000 * 86_400 * 1_000_000;

/// See the module.
#[derive(Debug)]
pub struct Place {
    pub name: String,
    /// How fast its clock runs, in millionths.
    pub speed: u64,
    /// How many processes it had.
    pub life: u64,
    pub paused_until: Time,
    pub process: Option<Process>,
}

/// What a client wants to know.
#[derive(Clone, Debug)]
pub struct Request {
    pub claims: Vec<Claim>,
    pub begun: Time,
}

/// A process: what it holds goes with it.
#[derive(Debug)]
pub struct Process {
    pub started: Time,
    /// How far its wall clock was ahead when it took the time.
    pub ahead: Micros,
    pub seat: Seat,
    pub deeds: Deeds,
    pub counters: Counters,
    pub purses: Purses,
    pub gossip: Gossip,
    /// For which nothing was handed over yet.
    pub changes: VecDeque<Succession>,
    /// The last version for which everything was.
    pub followed: u64,
    /// By which it told last who has its counters next.
    pub told: u64,
    /// The most that there were.
    pub members: u32,
    /// Whether it ever took part: it has an answer for everybody then.
    pub has_begun: bool,
    /// Whether it is to end.
    pub leaves: bool,
    /// Questions to others, by number.
    pub open: BTreeMap<u64, Request>,
    /// The same, of requests that several owners decide on.
    pub parts: BTreeMap<u64, Part>,
    /// These, by their own numbers.
    pub joint: BTreeMap<u64, Joint>,
    /// The last loan that it asked for, of each counter.
    pub borrowed: BTreeMap<u128, u64>,
}

impl Process {
    pub fn id(&self) -> &Id {
        self.seat.id()
    }

    /// Takes in a ring as it is shown; whether something is to be handed over.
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
    /// What its boot-time clock shows: it begins anywhere.
    pub fn clock(&self, now: Time) -> Duration {
        let started = self.process.as_ref().map_or(0, |process| process.started);
        let age = u128::from(now - started) * u128::from(self.speed) / 1_000_000;
        Duration::from_micros(age as u64) + Duration::from_secs(self.life)
    }

    /// The time as its counters have it: taken once, and counted on.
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
