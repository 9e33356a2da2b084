//! Aimed faults. Random faults rarely hit an operation that lasts milliseconds, so half of the seeds pick one type of operation
//! and inject faults into its participants while it is in progress.

use fastrand::Rng;

use super::world::Event;
use super::{Kind, Phase, World};
use crate::queue::{Time, ms};

/// The operations of the Raft group, which the harness reports itself.
pub const MEMBERSHIP_CHANGE: &str = "faults aimed at a Raft membership change";
pub const SNAPSHOT_TRANSFER: &str = "faults aimed at a Raft snapshot transfer";
pub const ELECTION: &str = "faults aimed at a Raft election";

/// A seed aims at no more operations than this, so that others complete.
const MAX_OPERATIONS: u64 = 5;

pub(super) struct Aim {
    operation: Option<&'static str>,
    /// The share of progress reports that trigger a fault. A small one reaches the later stages of an operation.
    one_in: u32,
    not_before: Time,
    /// While an aimed fault is injected: the participant that is not the victim.
    pub peer: Option<usize>,
}

impl Aim {
    pub fn draw(operations: &[&'static str], rng: &mut Rng) -> Self {
        Self {
            operation: rng.choice(operations).copied().filter(|_| rng.bool()),
            one_in: 1 << rng.u32(..4),
            not_before: 0,
            peer: None,
        }
    }
}

impl<K: Kind> World<K> {
    /// Whether a report of this operation could trigger a fault now.
    pub fn aims_at(&self, operation: &str) -> bool {
        self.phase == Phase::Faults
            && self.now() >= self.aim.not_before.max(self.nemesis.start)
            && self.aim.operation == Some(operation)
    }

    /// Reports that one of [`Kind::OPERATIONS`] between two nodes is half done. Faults follow as separate events.
    pub fn in_progress(&mut self, operation: &'static str, mut nodes: [usize; 2]) {
        if !self.aims_at(operation) || self.rng.u32(..self.aim.one_in) > 0 {
            return;
        }
        self.counters.add(operation);
        self.aim.not_before = self.now() + self.nemesis.duration / MAX_OPERATIONS;
        // The first fault races with the message in flight. The second hits the recovery from the first.
        let max_delays = [ms(3), ms(4 << self.rng.u32(..8))];
        for max_delay in &max_delays[..self.rng.usize(1..=2)] {
            self.rng.shuffle(&mut nodes);
            self.queue
                .after(self.rng.u64(..*max_delay), Event::AimedFault(nodes));
        }
    }

    pub(super) fn aimed_fault(&mut self, [victim, peer]: [usize; 2]) {
        self.trace
            .event(self.queue.now(), &[104, victim as u64], || {
                format!("-- a fault is aimed at n-{victim}, which works with n-{peer}")
            });
        self.aim.peer = Some(peer);
        K::fault(self, victim);
        self.aim.peer = None;
    }
}
