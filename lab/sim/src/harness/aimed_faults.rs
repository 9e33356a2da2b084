//! Aimed faults. Random faults rarely hit an operation that lasts milliseconds, so half of the seeds pick one type of operation
//! and inject faults into its participants while it is in progress.

use super::world::{Event, Kind, Phase, World};
use crate::queue::ms;

/// A seed aims at no more operations than this, so that others complete.
const MAX_OPERATIONS: u64 = 5;

impl<K: Kind> World<K> {
    /// Draws the seed's aim again, among the operations that its workload has.
    pub fn draw_aim_from(&mut self, operations: &[&'static str]) {
        self.aim.operation = self.rng.choice(operations).copied();
    }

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
