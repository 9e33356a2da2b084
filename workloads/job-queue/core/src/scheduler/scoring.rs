//! Scores the nodes on which a request fits. The lowest score wins.

use std::cmp::Reverse;

use quorate_wire::job_queue::Scoring;

use super::ledger::Free;
use super::node::Node;
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// How many of the most common requests stand for the workload.
const TYPICAL_REQUESTS: usize = 12;

/// The growth of fragmentation, then the free or used fraction.
pub(super) type Score = (i64, i64);

pub(super) struct Scorer<'a> {
    scoring: Scoring,
    /// Requests and their counts. Empty unless fragmentation is scored.
    typical: Vec<(&'a Resources, &'a u64)>,
}

impl<'a> Scorer<'a> {
    pub fn new(snapshot: &'a Snapshot) -> Self {
        let scoring = snapshot.policy.scoring;
        let mut typical = Vec::new();
        if scoring == Scoring::LeastFragmentation {
            typical.extend(&snapshot.request_counts);
            typical.sort_by_key(|(_, count)| Reverse(**count));
            typical.truncate(TYPICAL_REQUESTS);
        }
        Self { scoring, typical }
    }

    pub fn score(&self, node: &Node, before: &Free, request: &Resources) -> Score {
        let mut after = before.clone();
        after.take(request);
        let free = (after.resources.mean_share(&node.capacity) * 1e9) as i64;
        match self.scoring {
            Scoring::BinPack => (0, free),
            Scoring::Spread => (0, -free),
            Scoring::LeastFragmentation => (
                self.fragmentation(&after) - self.fragmentation(before),
                free,
            ),
        }
    }

    /// The GPU capacity that a job drawn from the workload could not use (Weng and others, "Beware of Fragmentation", ATC 2023).
    fn fragmentation(&self, free: &Free) -> i64 {
        self.typical
            .iter()
            .map(|(request, count)| (free.stranded_gpu(request) * **count).cast_signed())
            .sum()
    }
}
