//! Injects the faults that the swarm enables, then heals them and checks that the cluster recovers.

use std::collections::BTreeSet;

use quorate_rate_limiter_core::ring::Command;

use super::world::{Event, World};
use crate::queue::{Time, ms};

/// How long recovery may take after the last fault.
const RECOVERY_TIMEOUT: Time = ms(15_000);
/// The cluster has recovered once no member has used local fallback for this long.
const QUIET_PERIOD: Time = ms(1000);

impl World {
    pub(super) fn fault(&mut self) {
        if self.healed_at.is_some() {
            return;
        }
        let at = self.rng.usize(..self.nodes.len());
        let pause = self.rng.u64(..2 * self.swarm.fault_interval);
        self.queue.after(pause, Event::Fault);
        match self.rng.u8(..8) {
            0 if self.swarm.crashes => {
                self.counters.add("crashes");
                self.oracle.losses.allow_loss();
                self.kill(at);
                let pause = match self.rng.bool() {
                    true => ms(self.rng.u64(1..200)),
                    false => ms(self.rng.u64(1..5000)),
                };
                self.queue.after(pause, Event::Start { at });
            }
            1 | 2 if self.swarm.partitions => {
                self.counters.add("partitions");
                let others = (0..self.nodes.len()).filter(|_| self.rng.u8(..4) == 0);
                let side: BTreeSet<usize> = others.chain([at]).collect();
                self.split(&side, true);
            }
            3 if self.swarm.one_way => {
                self.counters.add("links cut in one direction only");
                self.split(&BTreeSet::from([at]), false);
            }
            4 if self.swarm.pauses => {
                self.counters.add("processes stopped for a while");
                self.oracle.losses.allow_loss();
                let until = self.now() + ms(self.rng.u64(20..3000));
                // Extending a pause would reorder the events that wait for its end.
                if self.nodes[at].paused_until <= self.now() {
                    self.nodes[at].paused_until = until;
                }
            }
            5 if self.swarm.restarts => {
                if let Some(process) = &mut self.nodes[at].process {
                    process.is_leaving = true;
                }
            }
            6 if self.swarm.false_evictions => {
                if let Some(id) = self.ring_member(at) {
                    self.counters.add("healthy members evicted");
                    self.oracle.losses.allow_loss();
                    self.change(Command::Leave(id));
                }
                if self.swarm.partitions && self.rng.bool() {
                    self.split(&BTreeSet::from([at]), true);
                }
            }
            _ => {}
        }
    }

    fn split(&mut self, side: &BTreeSet<usize>, both: bool) {
        self.oracle.losses.allow_loss();
        self.reliable.split(side, both);
        self.lossy.split(side, both);
        let pause = ms(self.rng.u64(50..6000));
        self.queue.after(pause, Event::Heal);
    }

    pub(super) fn end_faults(&mut self) {
        let now = self.now();
        self.trace.event(now, &[6], || "-- no more faults".into());
        self.healed_at = Some(now);
        self.reliable.heal();
        self.lossy.heal();
        for at in 0..self.nodes.len() {
            self.queue.after(ms(1), Event::Start { at });
        }
        self.queue.after(ms(100), Event::Check);
    }

    /// Ends the run once all members are settled and none uses local fallback. Panics after `RECOVERY_TIMEOUT`.
    pub(super) fn check(&mut self) {
        let now = self.now();
        let is_settled = |at: usize| {
            let node = &self.nodes[at];
            let process = node.process.as_ref();
            process.is_some_and(|it| it.ownership.is_settled(node.clock(now)))
        };
        let waiting = (0..self.nodes.len()).find(|at| !is_settled(*at));
        let since = self.last_fallback_at.max(self.healed_at.unwrap_or(now));
        if waiting.is_none() && since + QUIET_PERIOD <= now {
            self.is_over = true;
        }
        let late = self
            .healed_at
            .is_some_and(|since| since + RECOVERY_TIMEOUT < now);
        assert!(
            !late,
            "liveness: member {waiting:?} has not settled, and the last local fallback was {} ms ago",
            (now - self.last_fallback_at) / 1000
        );
        self.queue.after(ms(100), Event::Check);
    }
}
