//! Models the Raft group as one linearizable ring. A member can read and change it while it reaches a majority.

use std::time::Duration;

use quorate_rate_limiter_core::ring::{Command, Id, Ring};

use super::world::{Event, World};
use crate::queue::{Time, ms};

/// The delay before the next ring read: normally, after a failed read, and after a proposal.
const RENEW: Time = ms(300);
const RETRY: Time = ms(50);
const AT_ONCE: Time = ms(5);
/// How often missing members are checked for eviction.
const LOOK: Time = ms(50);

impl World {
    /// Whether the member reaches a majority, counting itself.
    fn reaches_most(&self, at: usize) -> bool {
        let is_there = |other: &usize| {
            self.places[*other].process.is_some()
                && !self.steady.is_cut(at, *other)
                && !self.steady.is_cut(*other, at)
        };
        (0..self.places.len()).filter(is_there).count() > self.places.len() / 2
    }

    fn delay(&mut self) -> Time {
        match self.swarm.late_reads && self.rng.u8(..4) == 0 {
            true => self.rng.u64(..ms(145)),
            false => 300 + self.rng.u64(..3000),
        }
    }

    pub(super) fn read(&mut self, at: usize, life: u64) {
        let asked = self.places[at].clock(self.now());
        match self.reaches_most(at) {
            true => {
                let delay = self.delay();
                self.queue.after(delay, Event::Shown { at, life, asked });
            }
            false => self.queue.after(RETRY, Event::Read { at, life }),
        }
    }

    /// The read's linearization point: captures the ring and schedules the response.
    pub(super) fn shown(&mut self, at: usize, life: u64, asked: Duration) {
        let (delay, ring) = (self.delay(), self.ring.clone());
        self.counters
            .add_if("slow ring reads", delay > ms(10));
        self.queue.after(
            delay,
            Event::Ring {
                at,
                life,
                asked,
                ring,
            },
        );
    }

    pub(super) fn learn(&mut self, at: usize, life: u64, asked: Duration, ring: Ring) {
        let clock = self.places[at].clock(self.now());
        if !self.reaches_most(at) {
            return self.queue.after(RETRY, Event::Read { at, life });
        }
        self.see(at, &ring, Some(asked));
        let Some(process) = &mut self.places[at].process else {
            return;
        };
        let version = ring.version;
        let (id, is_in) = (process.id().clone(), ring.has(process.id()));
        let is_last = ring.members.keys().all(|name| *name == id.name);
        if process.leaves && (is_last || !is_in && process.followed == version) {
            if is_last {
                self.oracle.losses.may_be();
            }
            self.counters.add("graceful shutdowns");
            return self.restart(at);
        }
        let command = match process.leaves {
            true => is_in.then_some(Command::Leave(id)),
            false => {
                let is_due = !process.has_begun || process.followed == version;
                let joins = is_due && !is_in && process.seat.may_join(clock);
                joins.then(|| Command::Join {
                    replaces: ring.members.get(&id.name).copied(),
                    id,
                })
            }
        };
        // In production a peer's message can trigger an early read.
        let rest = match self.rng.bool() {
            _ if command.is_some() => AT_ONCE,
            true => self.rng.u64(AT_ONCE..RENEW),
            false => RENEW,
        };
        if let Some(command) = command {
            let delay = self.rng.u64(..AT_ONCE);
            self.queue.after(delay, Event::Change(command));
        }
        self.queue.after(rest, Event::Read { at, life });
    }

    /// Applies a ring that a member read from the group at `read_started`, or received from a peer (`None`).
    pub(super) fn see(&mut self, at: usize, ring: &Ring, asked: Option<Duration>) {
        let (now, clock) = (self.now(), self.places[at].clock(self.now()));
        let (place, version) = (&mut self.places[at], ring.version);
        let Some(process) = &mut place.process else {
            return;
        };
        if !process.seat.can_learn(ring, asked.is_some()) {
            return;
        }
        self.oracle.meets(process.id(), ring, now);
        self.counters
            .add_if("rings received from a peer", asked.is_none());
        if process.learn(ring.clone(), asked, clock) {
            self.trace.event(now, &[1, at as u64, version], || {
                let names: Vec<_> = ring.members.keys().collect();
                format!("{} sees ring {version}: {names:?}", place.name)
            });
            let (pause, life) = (self.rng.u64(..ms(4)), place.life);
            self.queue.after(pause, Event::HandOver { at, life });
        }
        process.has_begun |= process.seat.is_settled(clock);
    }

    pub(super) fn change(&mut self, command: Command) {
        let (now, words) = (self.now(), format!("{command:?}"));
        if self.ring.apply(command) {
            self.counters.add("ring changes");
            self.oracle.losses.changed(&self.ring, now);
            self.trace
                .event(now, &[2, self.ring.version], || format!("ring: {words}"));
        }
    }

    /// The leader evicts members that have been missing for too long.
    pub(super) fn look(&mut self) {
        let (now, places) = (self.now(), 0..self.places.len());
        let is_there = |at: usize| self.places[at].process.is_some() && self.reaches_most(at);
        let there: Vec<bool> = places.map(is_there).collect();
        // Without a majority there is no leader.
        let has_leader = there.contains(&true);
        for (at, is_there) in there.into_iter().enumerate() {
            self.away[at] = match is_there || !has_leader {
                true => None,
                false => self.away[at].or(Some(now)),
            };
            let is_late = self.away[at].is_some_and(|since| since + self.swarm.away <= now);
            if is_late && let Some(id) = self.ring.id(&self.places[at].name) {
                self.counters.add("missing members evicted");
                self.oracle.losses.may_be();
                self.change(Command::Leave(id));
            }
        }
        self.queue.after(LOOK, Event::Look);
    }

    /// The node's process, if it is in the ring.
    pub(super) fn seated(&self, at: usize) -> Option<Id> {
        let id = self.places[at].process.as_ref()?.id();
        self.ring.has(id).then(|| id.clone())
    }
}
