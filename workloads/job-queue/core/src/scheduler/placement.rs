//! Finds a slot for every rank of a job, or for none.

use std::collections::BTreeMap;

use super::class::{Class, Slot};
use super::ledger::{Free, Ledger};
use super::node::Requirements;
use super::scoring::{Score, Scorer};
use super::snapshot::Snapshot;

/// How many fitting nodes are scored. A larger cluster is sampled, as kube-scheduler does.
const MAX_SCORED_NODES: usize = 100;

/// Why a node is a last choice: its position among the job's avoided nodes, then whether it is
/// outdated. It outweighs any score.
type Penalty = (Option<usize>, bool);

/// How to choose among the nodes that fit.
#[derive(Clone, Copy)]
pub(super) enum Choice<'a> {
    First,
    /// The best of a sample that starts at a random node.
    Best {
        scorer: &'a Scorer<'a>,
        random: usize,
    },
}

/// Places a job so that it fits in all ledgers. Quotas are not checked. The error is the rank that found no node.
pub(super) fn place<'c>(
    snapshot: &Snapshot,
    class: &'c Class,
    ledgers: &[&Ledger],
    choice: Choice<'_>,
) -> Result<Vec<Slot>, &'c Requirements> {
    let nodes = &snapshot.nodes;
    let (start, sample) = match choice {
        Choice::First => (0, 1),
        // In a small cluster ties go to the first node, which leaves the last workers idle for a scale-in.
        Choice::Best { .. } if nodes.len() <= MAX_SCORED_NODES => (0, MAX_SCORED_NODES),
        Choice::Best { random, .. } => (random % nodes.len(), MAX_SCORED_NODES),
    };
    let mut slots = Vec::new();
    // What the earlier ranks have left on their nodes.
    let mut left: BTreeMap<usize, Free> = BTreeMap::new();
    for (rank, count) in &class.ranks {
        let request = &rank.resources;
        let score = |node: usize, free: &Free| match choice {
            Choice::First => Default::default(),
            Choice::Best { scorer, .. } => {
                let avoided = class.avoided_nodes.iter().rposition(|it| *it == node);
                let penalty: Penalty = (avoided, nodes[node].is_outdated);
                (penalty, scorer.score(&nodes[node], free, request))
            }
        };
        let together = if rank.affinity.is_some() {
            u64::from(*count)
        } else {
            1
        };
        let mut unseen = (start..nodes.len()).chain(0..start).filter(|node| {
            let fits = |ledger: &&Ledger| {
                request.fits_beside(&ledger.nodes[*node].resources, &nodes[*node].available)
                    && ledger.affinity_allows(rank, *node)
            };
            ledgers.iter().all(fits) && snapshot.is_eligible(class, rank, *node)
        });
        let mut candidates: Vec<((Penalty, Score), usize, Free)> = Vec::new();
        for _ in 0..u64::from(*count) / together {
            // The sample grows until it has a node without a penalty.
            let is_preferred = |(penalty, _): (Penalty, Score)| penalty == Penalty::default();
            let mut has_preferred = candidates.iter().any(|it| is_preferred(it.0));
            while (candidates.len() < sample || !has_preferred)
                && let Some(node) = unseen.next()
            {
                let free = left
                    .get(&node)
                    .cloned()
                    .unwrap_or_else(|| Free::of(&nodes[node], node, ledgers));
                if free.count_ranks(rank) >= together {
                    let score = score(node, &free);
                    has_preferred |= is_preferred(score);
                    candidates.push((score, node, free));
                }
            }
            let best =
                (0..candidates.len()).min_by_key(|at| (candidates[*at].0, candidates[*at].1));
            let (_, node, mut free) = candidates.swap_remove(best.ok_or(rank)?);
            slots.extend((0..together).map(|_| Slot {
                node,
                gpus: free.take(request),
            }));
            if rank.anti_affinity.is_none() && free.count(request) > 0 {
                candidates.push((score(node, &free), node, free.clone()));
            }
            left.insert(node, free);
        }
    }
    Ok(slots)
}

/// Whether the job fits into exactly these slots, and within its quotas.
pub(super) fn fits_exactly(
    snapshot: &Snapshot,
    class: &Class,
    slots: &[Slot],
    ledger: &Ledger,
) -> bool {
    let mut left = BTreeMap::new();
    snapshot.exceeded_quota(class, ledger).is_none()
        && class
            .each_rank()
            .zip(slots)
            .all(|(rank, &Slot { node, gpus })| {
                let free = left
                    .entry(node)
                    .or_insert_with(|| Free::of(&snapshot.nodes[node], node, &[ledger]));
                snapshot.is_eligible(class, rank, node)
                    && ledger.affinity_allows(rank, node)
                    && free.take_exactly(&rank.resources, gpus)
            })
}
