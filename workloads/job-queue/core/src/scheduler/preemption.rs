//! The preemptions of one round.
//!
//! A guaranteed job whose victims are within their minimum run time defers its preemption: the
//! round plans with it, but stops nothing. That keeps new borrowers, each with a new minimum run
//! time, out of its slots. Nothing is stored, and the next round finds the same victims or older ones.

use std::collections::{BTreeMap, BTreeSet};

use super::accounts::AccountId;
use super::class::{JobId, Millis, Slot};
use super::ledger::Ledger;
use super::order::Candidate;
use super::placement::{Choice, place};
use super::snapshot::Snapshot;
use super::victims::{Reach, Search, Victim, Victims};
use crate::planted::planted;

/// Bounds on a round's work.
const MAX_FAILED_SEARCHES_PER_QUEUE: usize = 4;
const MAX_PREEMPTORS: usize = 64;
const MAX_DEFERRED_PER_QUEUE: usize = 64;

/// The result of a successful search.
pub(super) enum Eviction {
    Now(Vec<JobId>),
    Deferred,
}

#[derive(Clone, Copy, Default)]
struct SearchCounts {
    failed: usize,
    deferred: usize,
}

/// The preemption state of one round.
pub(super) struct Preemption<'a> {
    snapshot: &'a Snapshot,
    pub victims: Victims<'a>,
    preemptors: usize,
    searches: BTreeMap<AccountId, SearchCounts>,
    /// The nodes and tenants of the victims that still run.
    deferred_nodes: BTreeSet<usize>,
    deferred_tenants: BTreeSet<AccountId>,
    /// How long until all of those are preemptible.
    pub deferred_for: Millis,
}

impl<'a> Preemption<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis) -> Self {
        Self {
            snapshot,
            victims: Victims::new(snapshot, now),
            preemptors: 0,
            searches: BTreeMap::new(),
            deferred_nodes: BTreeSet::new(),
            deferred_tenants: BTreeSet::new(),
            deferred_for: 0,
        }
    }

    /// Whether a search is worth trying. If not, neither is one for a larger or lower job of the queue.
    pub fn is_possible(&self, job: Candidate<'_>, ledger: &mut Ledger) -> bool {
        let searches = self.searches.get(&job.class.queue());
        self.snapshot.policy.preemption
            && self.preemptors < MAX_PREEMPTORS
            && searches.is_none_or(|it| {
                it.failed < MAX_FAILED_SEARCHES_PER_QUEUE && it.deferred < MAX_DEFERRED_PER_QUEUE
            })
            && reaches(job)
                .last()
                .is_some_and(|reach| Search::new(&self.victims, job, *reach, ledger).is_some())
    }

    /// Finds acceptable slots and a minimal set of victims, and releases the victims in `ledger`.
    pub fn preempt(
        &mut self,
        job: Candidate<'_>,
        ledger: &mut Ledger,
        random: usize,
        accepts: impl Fn(&[Slot]) -> bool,
    ) -> Option<(Vec<Slot>, Eviction)> {
        place(self.snapshot, job.class, &[], Choice::First).ok()?;
        let found = reaches(job).iter().find_map(|&reach| {
            // A deferred preemption must sample the same nodes in every round.
            let random = if reach == Reach::Preemptible {
                random
            } else {
                0
            };
            Search::new(&self.victims, job, reach, ledger)?.run(random, &accepts)
        });
        let Some((slots, victims)) = found else {
            self.searches.entry(job.class.queue()).or_default().failed += 1;
            return None;
        };
        let eviction = self.record(job, &slots, &victims);
        Some((slots, eviction))
    }

    fn record(&mut self, job: Candidate<'_>, slots: &[Slot], victims: &[Victim<'_>]) -> Eviction {
        let ids = victims.iter().map(|(id, _)| *id);
        self.victims.chosen.extend(ids.clone());
        let waits = victims.iter().map(|(_, it)| self.victims.safe_for(it, job));
        let wait = waits.fold(0, Millis::max);
        // The next round would cancel a nomination that counts on victims which still run.
        let follows_deferred = self.deferred_tenants.contains(&job.class.tenant())
            || slots
                .iter()
                .any(|it| self.deferred_nodes.contains(&it.node));
        if wait == 0 && !follows_deferred {
            self.preemptors += 1;
            return Eviction::Now(ids.collect());
        }
        self.searches.entry(job.class.queue()).or_default().deferred += 1;
        self.deferred_for = self.deferred_for.max(wait);
        for (_, victim) in victims {
            self.deferred_tenants.insert(victim.class.tenant());
            self.deferred_nodes
                .extend(victim.slots.iter().map(|slot| slot.node));
        }
        Eviction::Deferred
    }
}

/// The searches to try, in order.
fn reaches(job: Candidate<'_>) -> &'static [Reach] {
    use Reach::{Borrowers, Overtakers, Preemptible};
    match job.starving_since {
        _ if !job.guarantee.by_tenant => &[Preemptible],
        None => &[Preemptible, Borrowers],
        Some(_) if planted!(GuaranteedGangStarves) => &[Preemptible, Borrowers],
        Some(_) => &[Preemptible, Borrowers, Overtakers],
    }
}
