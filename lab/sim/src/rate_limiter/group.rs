//! Models the Raft group as one linearizable ring. A member can read and change it while it reaches a majority.

use std::time::Duration;

use quorate_rate_limiter_core::ring::{Command, ProcessId, Ring};

use super::world::{Event, World};
use crate::queue::{Time, ms};

/// The delay before the next ring read: normally, after a failed read, and after a proposal.
const RENEW_INTERVAL: Time = ms(300);
const RETRY_INTERVAL: Time = ms(50);
const REREAD_DELAY: Time = ms(5);
/// How often missing members are checked for eviction.
const EVICTION_CHECK_INTERVAL: Time = ms(50);

impl World {
    /// Whether the member reaches a majority, counting itself.
    fn has_quorum(&self, at: usize) -> bool {
        let is_there = |other: &usize| {
            self.nodes[*other].process.is_some()
                && !self.reliable.is_cut(at, *other)
                && !self.reliable.is_cut(*other, at)
        };
        (0..self.nodes.len()).filter(is_there).count() > self.nodes.len() / 2
    }

    fn delay(&mut self) -> Time {
        match self.swarm.late_reads && self.rng.u8(..4) == 0 {
            true => self.rng.u64(..ms(145)),
            false => 300 + self.rng.u64(..3000),
        }
    }

    pub(super) fn read(&mut self, at: usize, generation: u64) {
        let read_started = self.nodes[at].clock(self.now());
        match self.has_quorum(at) {
            true => {
                let delay = self.delay();
                self.queue.after(
                    delay,
                    Event::ServeRead {
                        at,
                        generation,
                        asked: read_started,
                    },
                );
            }
            false => self
                .queue
                .after(RETRY_INTERVAL, Event::Read { at, generation }),
        }
    }

    /// The read's linearization point: captures the ring and schedules the response.
    pub(super) fn serve_read(&mut self, at: usize, generation: u64, read_started: Duration) {
        let (delay, ring) = (self.delay(), self.ring.clone());
        self.counters.add_if("slow ring reads", delay > ms(10));
        self.queue.after(
            delay,
            Event::ReadResponse {
                at,
                generation,
                asked: read_started,
                ring,
            },
        );
    }

    pub(super) fn on_read_response(
        &mut self,
        at: usize,
        generation: u64,
        read_started: Duration,
        ring: Ring,
    ) {
        let clock = self.nodes[at].clock(self.now());
        if !self.has_quorum(at) {
            return self
                .queue
                .after(RETRY_INTERVAL, Event::Read { at, generation });
        }
        self.on_ring(at, &ring, Some(read_started));
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let version = ring.version;
        let (id, is_in) = (process.id().clone(), ring.has(process.id()));
        let is_last = ring.members.keys().all(|name| *name == id.name);
        if process.is_leaving && (is_last || !is_in && process.handed_over_version == version) {
            if is_last {
                self.oracle.losses.allow_loss();
            }
            self.counters.add("graceful shutdowns");
            return self.restart(at);
        }
        let command = match process.is_leaving {
            true => is_in.then_some(Command::Leave(id)),
            false => {
                let is_due = !process.has_joined || process.handed_over_version == version;
                let joins = is_due && !is_in && process.ownership.may_join(clock);
                joins.then(|| Command::Join {
                    replaces: ring.members.get(&id.name).copied(),
                    id,
                })
            }
        };
        // In production a peer's message can trigger an early read.
        let rest = match self.rng.bool() {
            _ if command.is_some() => REREAD_DELAY,
            true => self.rng.u64(REREAD_DELAY..RENEW_INTERVAL),
            false => RENEW_INTERVAL,
        };
        if let Some(command) = command {
            let delay = self.rng.u64(..REREAD_DELAY);
            self.queue.after(delay, Event::Change(command));
        }
        self.queue.after(rest, Event::Read { at, generation });
    }

    /// Applies a ring that a member read from the group at `read_started`, or received from a peer (`None`).
    pub(super) fn on_ring(&mut self, at: usize, ring: &Ring, read_started: Option<Duration>) {
        let (now, clock) = (self.now(), self.nodes[at].clock(self.now()));
        let (node, version) = (&mut self.nodes[at], ring.version);
        let Some(process) = &mut node.process else {
            return;
        };
        if !process.ownership.is_update(ring, read_started.is_some()) {
            return;
        }
        self.oracle.on_ring(process.id(), ring, now);
        self.counters
            .add_if("rings received from a peer", read_started.is_none());
        if process.on_ring(ring.clone(), read_started, clock) {
            self.trace.event(now, &[1, at as u64, version], || {
                let names: Vec<_> = ring.members.keys().collect();
                format!("{} sees ring {version}: {names:?}", node.name)
            });
            let (pause, generation) = (self.rng.u64(..ms(4)), node.generation);
            self.queue.after(pause, Event::HandOver { at, generation });
        }
        process.has_joined |= process.ownership.is_settled(clock);
    }

    pub(super) fn change(&mut self, command: Command) {
        let (now, description) = (self.now(), format!("{command:?}"));
        if self.ring.apply(command) {
            self.counters.add("ring changes");
            self.oracle.losses.changed(&self.ring, now);
            self.trace.event(now, &[2, self.ring.version], || {
                format!("ring: {description}")
            });
        }
    }

    /// The leader evicts members that have been missing for too long.
    pub(super) fn evict_missing(&mut self) {
        let (now, indexes) = (self.now(), 0..self.nodes.len());
        let is_there = |at: usize| self.nodes[at].process.is_some() && self.has_quorum(at);
        let there: Vec<bool> = indexes.map(is_there).collect();
        // Without a majority there is no leader.
        let has_leader = there.contains(&true);
        for (at, is_there) in there.into_iter().enumerate() {
            self.missing_since[at] = match is_there || !has_leader {
                true => None,
                false => self.missing_since[at].or(Some(now)),
            };
            let is_late = self.missing_since[at]
                .is_some_and(|since| since + self.swarm.eviction_delay <= now);
            if is_late && let Some(id) = self.ring.id(&self.nodes[at].name) {
                self.counters.add("missing members evicted");
                self.oracle.losses.allow_loss();
                self.change(Command::Leave(id));
            }
        }
        self.queue
            .after(EVICTION_CHECK_INTERVAL, Event::EvictionCheck);
    }

    /// The node's process, if it is in the ring.
    pub(super) fn ring_member(&self, at: usize) -> Option<ProcessId> {
        let id = self.nodes[at].process.as_ref()?.id();
        self.ring.has(id).then(|| id.clone())
    }
}
