//! Scores the nodes on which a request fits. The lowest score wins.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::Scoring;

use super::class::Class;
use super::ledger::Free;
use super::node::Node;
use crate::resources::Resources;

/// How many of the most common requests stand for the workload.
const TYPICAL_REQUESTS: usize = 12;

/// The growth of fragmentation, then the free or used fraction.
pub(super) type Score = (i64, i64);

/// The number of pending and running ranks by request.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RequestCounts {
    counts: BTreeMap<Resources, u64>,
    by_count: BTreeSet<(Reverse<u64>, Resources)>,
}

impl RequestCounts {
    pub fn change(&mut self, class: &Class, combine: fn(u64, u64) -> u64) {
        for (rank, count) in &class.ranks {
            let request = &rank.resources;
            let old = self.counts.remove(request).unwrap_or(0);
            self.by_count.remove(&(Reverse(old), request.clone()));
            let new = combine(old, u64::from(*count));
            if new > 0 {
                self.counts.insert(request.clone(), new);
                self.by_count.insert((Reverse(new), request.clone()));
            }
        }
    }
}

pub(super) struct Scorer<'a> {
    scoring: Scoring,
    /// Requests and their counts. Empty unless fragmentation is scored.
    typical: Vec<(&'a Resources, &'a u64)>,
}

impl<'a> Scorer<'a> {
    pub fn new(scoring: Scoring, requests: &'a RequestCounts) -> Self {
        let typical = requests.by_count.iter().take(TYPICAL_REQUESTS);
        let typical = typical
            .map(|(count, request)| (request, &count.0))
            .collect();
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
