//! Chooses the victims whose preemption lets a blocked job start.
//!
//! A victim has a lower priority in the same queue, or belongs to an account that has borrowed more than the preemptor's
//! account would with the job. The accounts are compared where the two hierarchies part. Each reclaim lowers the larger of the
//! two shares, so the victim cannot preempt in return. Longer cycles, in which other jobs fill the leftover space, are
//! ended by [`Class::after_preemptions`]. A job that its quota guarantees may preempt any borrower, and is never reclaimed.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::GPU;

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis, Slot};
use super::ledger::{Free, Ledger};
use super::node::Requirements;
use super::placement::{Choice, fits_exactly, place};
use super::snapshot::{Running, Snapshot};

/// How many nodes with sufficient victims are compared.
const MAX_COMPARED_NODES: usize = 8;
/// Bounds on a round's work.
const MAX_FAILED_SEARCHES_PER_QUEUE: usize = 4;
const MAX_PREEMPTORS: usize = 64;
const MAX_FAILED_NODES: usize = 64;

/// A share must be this much larger to be reclaimed. Smaller differences even out as jobs end, without lost work.
const RECLAIM_MARGIN_PERCENT: u64 = 10;

type Victim<'a> = (JobId, &'a Running);

/// The preemption state of one round.
pub(super) struct Preemption<'a> {
    snapshot: &'a Snapshot,
    now: Millis,
    /// The jobs past their minimum run time, by node.
    preemptible: OnceCell<Vec<Vec<Victim<'a>>>>,
    pub victims: BTreeSet<JobId>,
    preemptors: usize,
    failed_searches: BTreeMap<AccountId, usize>,
}

impl<'a> Preemption<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis) -> Self {
        Self {
            snapshot,
            now,
            preemptible: OnceCell::new(),
            victims: BTreeSet::new(),
            preemptors: 0,
            failed_searches: BTreeMap::new(),
        }
    }

    /// Finds slots and a minimal set of victims, and releases the victims in `ledger`.
    pub fn preempt(
        &mut self,
        class: &Class,
        ledger: &mut Ledger,
        random: usize,
    ) -> Option<(Vec<Slot>, Vec<JobId>)> {
        let failures = self
            .failed_searches
            .get(&class.queue())
            .copied()
            .unwrap_or(0);
        if !self.snapshot.policy.preemption
            || !class.may_preempt
            || self.preemptors == MAX_PREEMPTORS
            || failures == MAX_FAILED_SEARCHES_PER_QUEUE
        {
            return None;
        }
        let mut search = Search {
            round: self,
            class,
            ledger,
            victims: Vec::new(),
            has_victims: Vec::new(),
        };
        if !search.find_queues() || place(self.snapshot, class, &[], Choice::First).is_err() {
            return None;
        }
        let slots = search.free_quota().and_then(|()| search.free_nodes(random));
        match &slots {
            Some(slots) => search.reprieve(slots),
            None => search.restore(0),
        }
        let victims: Vec<_> = search.victims.iter().map(|(id, _)| *id).collect();
        if victims.is_empty() {
            self.failed_searches.insert(class.queue(), failures + 1);
            return None;
        }
        self.preemptors += 1;
        self.victims.extend(&victims);
        Some((slots?, victims))
    }

    fn preemptible(&self) -> &[Vec<Victim<'a>>] {
        self.preemptible.get_or_init(|| {
            let mut nodes = vec![Vec::new(); self.snapshot.nodes.len()];
            let jobs = self.snapshot.running.iter();
            for (id, job) in
                jobs.filter(|(_, job)| job.is_preemptible(&self.snapshot.policy, self.now))
            {
                job.slots
                    .iter()
                    .for_each(|slot| nodes[slot.node].push((*id, &**job)));
            }
            nodes
        })
    }
}

/// The search for one job. `victims` are released in `ledger`.
struct Search<'s, 'a> {
    round: &'s Preemption<'a>,
    class: &'s Class,
    ledger: &'s mut Ledger,
    victims: Vec<Victim<'a>>,
    /// By queue: whether any of its jobs may be a victim.
    has_victims: Vec<bool>,
}

impl<'a> Search<'_, 'a> {
    /// Fills `has_victims`, and returns whether any queue has some.
    fn find_queues(&mut self) -> bool {
        self.has_victims = vec![false; self.round.snapshot.accounts.len()];
        for (accounts, queue) in self.round.snapshot.queues() {
            self.has_victims[accounts[1]] = queue
                .running
                .first()
                .is_some_and(|(lowest, _)| self.may_preempt(accounts, *lowest));
        }
        self.has_victims.contains(&true)
    }

    /// The preemptor's and the victim's account at the first level where they differ.
    fn siblings(&self, accounts: [AccountId; 2]) -> Option<(AccountId, AccountId)> {
        self.class
            .accounts
            .into_iter()
            .zip(accounts)
            .find(|(own, other)| own != other)
    }

    fn may_preempt(&self, accounts: [AccountId; 2], priority: i32) -> bool {
        let Some((own, other)) = self.siblings(accounts) else {
            return priority < self.class.priority;
        };
        let snapshot = self.round.snapshot;
        let mut usage = self.ledger.accounts[own].clone();
        usage.add(&self.class.total);
        let borrowed =
            match snapshot.accounts[own].guarantees(&self.class.total, &usage, &snapshot.total) {
                true => 0,
                false => {
                    snapshot.accounts[own]
                        .weighted_share(&usage, &snapshot.total)
                        .borrowed
                }
            };
        borrowed + borrowed / 100 * RECLAIM_MARGIN_PERCENT
            < snapshot.weighted_share(other, self.ledger).borrowed
    }

    /// The lowest goes first: the account that has borrowed most, the lowest priority, the least lost work.
    fn cost(&self, job: &Running) -> impl Ord + use<> {
        let borrowed = |account| {
            self.round
                .snapshot
                .weighted_share(account, self.ledger)
                .borrowed
        };
        let shares = self
            .siblings(job.class.accounts)
            .map(|_| job.class.accounts.map(borrowed));
        let lost_work = self.round.now.saturating_sub(job.started_at) as f64
            * job.class.total.dominant_share(&self.round.snapshot.total);
        (
            Reverse(shares),
            job.class.priority,
            (lost_work * 1e6) as u64,
        )
    }

    fn sorted(&self, jobs: impl Iterator<Item = Victim<'a>>) -> Vec<Victim<'a>> {
        let mut jobs: Vec<_> = jobs
            .filter(|(id, job)| {
                self.has_victims[job.class.queue()] && !self.round.victims.contains(id)
            })
            .collect();
        jobs.sort_by_cached_key(|(_, job)| self.cost(job));
        jobs
    }

    fn evict_if_allowed(&mut self, (id, job): Victim<'a>) {
        let snapshot = self.round.snapshot;
        let is_guaranteed = self.siblings(job.class.accounts).is_some_and(|(_, its)| {
            snapshot.accounts[its].guarantees(
                &job.class.total,
                &self.ledger.accounts[its],
                &snapshot.total,
            )
        });
        if !is_guaranteed
            && self.may_preempt(job.class.accounts, job.class.priority)
            && self.victims.iter().all(|(victim, _)| *victim != id)
        {
            self.ledger.release(&job.class, &job.slots);
            self.victims.push((id, job));
        }
    }

    /// Keeps only the first `count` victims.
    fn restore(&mut self, count: usize) {
        for (_, job) in self.victims.drain(count..) {
            self.ledger.allocate(&job.class, &job.slots);
        }
    }

    fn free_quota(&mut self) -> Option<()> {
        let (snapshot, now) = (self.round.snapshot, self.round.now);
        while let Some(exceeded @ (account, resource)) =
            snapshot.exceeded_quota(self.class, self.ledger)
        {
            let queues = snapshot.queues().filter(|(accounts, _)| {
                accounts.contains(&account) && self.has_victims[accounts[1]]
            });
            let jobs = queues
                .flat_map(|(_, queue)| &queue.running)
                .map(|(_, id)| (*id, &*snapshot.running[id]));
            let jobs = jobs.filter(|(_, job)| {
                job.class.total.get(resource) > 0 && job.is_preemptible(&snapshot.policy, now)
            });
            let mut jobs = self.sorted(jobs).into_iter();
            while snapshot.exceeded_quota(self.class, self.ledger) == Some(exceeded) {
                self.evict_if_allowed(jobs.next()?);
            }
        }
        Some(())
    }

    /// Makes room for one more rank at a time, until the whole job fits.
    fn free_nodes(&mut self, random: usize) -> Option<Vec<Slot>> {
        loop {
            match place(
                self.round.snapshot,
                self.class,
                &[self.ledger],
                Choice::First,
            ) {
                Ok(slots) => return Some(slots),
                Err(rank) => {
                    let node = self.cheapest_node(rank, random)?;
                    self.make_room(rank, node);
                }
            }
        }
    }

    fn cheapest_node(&mut self, rank: &Requirements, random: usize) -> Option<usize> {
        let (snapshot, kept) = (self.round.snapshot, self.victims.len());
        let (mut found, mut failed) = (Vec::new(), 0);
        let start = random.checked_rem(snapshot.nodes.len())?;
        for node in (start..snapshot.nodes.len()).chain(0..start) {
            let has_victims = self.round.preemptible()[node]
                .iter()
                .any(|(_, job)| self.has_victims[job.class.queue()]);
            if !has_victims || !snapshot.is_eligible(self.class, rank, node) {
                continue;
            }
            let victims = self
                .make_room(rank, node)
                .then(|| self.victims[kept..].to_vec());
            self.restore(kept);
            match victims {
                Some(victims) => found.push((
                    victims.iter().map(|(_, job)| self.cost(job)).max(),
                    victims.len(),
                    node,
                )),
                None => failed += 1,
            }
            if found.len() == MAX_COMPARED_NODES || failed == MAX_FAILED_NODES + kept {
                break;
            }
        }
        found.into_iter().min().map(|(.., node)| node)
    }

    /// Evicts jobs from a node until one more such rank fits, and returns whether it does.
    fn make_room(&mut self, rank: &Requirements, node: usize) -> bool {
        let round = self.round;
        let free = |ledger: &Ledger| Free::of(&round.snapshot.nodes[node], node, &[ledger]);
        let count = |ledger: &Ledger| {
            if ledger.affinity_allows(rank, node) {
                free(ledger).count_ranks(rank)
            } else {
                0
            }
        };
        let wanted = count(self.ledger).saturating_add(1);
        self.sorted(round.preemptible()[node].iter().copied())
            .into_iter()
            .any(|(id, job)| {
                let free = free(self.ledger).resources;
                // Free GPU capacity may be spread over devices, so its sum says nothing.
                let mut lacking = rank
                    .resources
                    .iter()
                    .filter(|(name, amount)| *name == GPU || free.get(name) / amount < wanted);
                let conflicts = rank.anti_affinity.is_some()
                    && job
                        .class
                        .ranks
                        .iter()
                        .any(|(other, _)| other.anti_affinity == rank.anti_affinity);
                if conflicts || lacking.any(|(name, _)| job.class.total.get(name) > 0) {
                    self.evict_if_allowed((id, job));
                }
                count(self.ledger) >= wanted
            })
    }

    /// Spares the victims that turned out to be unnecessary.
    fn reprieve(&mut self, slots: &[Slot]) {
        self.victims.reverse();
        self.victims.retain(|(_, job)| {
            self.ledger.allocate(&job.class, &job.slots);
            let is_needed = !fits_exactly(self.round.snapshot, self.class, slots, self.ledger);
            if is_needed {
                self.ledger.release(&job.class, &job.slots);
            }
            is_needed
        });
    }
}
