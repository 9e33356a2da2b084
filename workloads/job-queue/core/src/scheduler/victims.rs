//! Chooses the victims whose preemption lets a blocked job start.
//!
//! A victim has a lower priority in the same queue, or belongs to an account that has borrowed more
//! than the preemptor's account would with the job. The accounts are compared where the two
//! hierarchies part. Each reclaim lowers the larger of the two shares, so the victim cannot preempt
//! in return. Longer cycles, in which other jobs fill the leftover space, are ended by
//! [`Class::after_preemptions`]. A job that its quota guarantees may preempt any borrower, and is
//! reclaimed only as described at [`Reach::Overtakers`].

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_wire::job_queue::GPU;

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis, Slot};
use super::ledger::{Free, Ledger};
use super::node::Requirements;
use super::order::Candidate;
use super::placement::{Choice, fits_exactly, place};
use super::snapshot::{Running, Snapshot};

/// How many nodes with sufficient victims are compared.
const MAX_COMPARED_NODES: usize = 8;
const MAX_FAILED_NODES: usize = 64;

/// A share must be this much larger to be reclaimed. Smaller differences even out as jobs end, without lost work.
const RECLAIM_MARGIN_PERCENT: u64 = 10;

pub(super) type Victim<'a> = (JobId, &'a Running);

/// Which jobs a search may choose. Each variant includes those before it, and all but the first are
/// for guaranteed jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Jobs past their minimum run time.
    Preemptible,
    /// Other tenants' borrowers of any age.
    Borrowers,
    /// Other tenants' guaranteed jobs that started while this one was starving. No reservation
    /// binds those, so they could otherwise overtake it for ever.
    Overtakers,
}

/// The running jobs from which a round chooses.
pub(super) struct Victims<'a> {
    snapshot: &'a Snapshot,
    now: Millis,
    by_node: OnceCell<Vec<Vec<Victim<'a>>>>,
    pub chosen: BTreeSet<JobId>,
}

impl<'a> Victims<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis) -> Self {
        Self {
            snapshot,
            now,
            by_node: OnceCell::new(),
            chosen: BTreeSet::new(),
        }
    }

    fn on_node(&self, node: usize) -> &[Victim<'a>] {
        let nodes = self.by_node.get_or_init(|| {
            let mut nodes = vec![Vec::new(); self.snapshot.nodes.len()];
            for (id, job) in &self.snapshot.running {
                job.slots
                    .iter()
                    .for_each(|slot| nodes[slot.node].push((*id, &**job)));
            }
            nodes
        });
        &nodes[node]
    }

    /// What is left of a job's minimum run time. That doubles with each preemption, so that the job
    /// eventually finishes, but not at the cost of another tenant's guarantee.
    pub fn safe_for(&self, job: &Running, preemptor: Candidate<'_>) -> Millis {
        let doublings = if reclaims_quota(preemptor, job.class.accounts) {
            0
        } else {
            job.preemptions.min(32)
        };
        (self.snapshot.policy.min_run_seconds * 1000)
            .saturating_mul(1 << doublings)
            .saturating_sub(self.now.saturating_sub(job.started_at))
    }
}

fn reclaims_quota(preemptor: Candidate<'_>, [tenant, _]: [AccountId; 2]) -> bool {
    preemptor.guarantee.by_tenant && tenant != preemptor.class.tenant()
}

/// The search for one job. `victims` are released in `ledger`.
pub(super) struct Search<'s, 'a> {
    round: &'s Victims<'a>,
    preemptor: Candidate<'s>,
    class: &'s Class,
    reach: Reach,
    ledger: &'s mut Ledger,
    victims: Vec<Victim<'a>>,
    /// By queue: whether any of its jobs may be a victim.
    has_victims: Vec<bool>,
}

impl<'s, 'a> Search<'s, 'a> {
    /// `None` if no queue can have a victim.
    pub fn new(
        round: &'s Victims<'a>,
        preemptor: Candidate<'s>,
        reach: Reach,
        ledger: &'s mut Ledger,
    ) -> Option<Self> {
        let mut search = Self {
            round,
            preemptor,
            class: preemptor.class,
            reach,
            ledger,
            victims: Vec::new(),
            has_victims: vec![false; round.snapshot.accounts.len()],
        };
        for (accounts, queue) in round.snapshot.queues() {
            search.has_victims[accounts[1]] = queue.running.first().is_some_and(|(lowest, _)| {
                reach == Reach::Overtakers || search.may_preempt(accounts, *lowest)
            });
        }
        search.has_victims.contains(&true).then_some(search)
    }

    /// Finds acceptable slots and a minimal set of victims, which stay released in the ledger.
    pub fn run(
        mut self,
        random: usize,
        accepts: impl Fn(&[Slot]) -> bool,
    ) -> Option<(Vec<Slot>, Vec<Victim<'a>>)> {
        let slots = self.free_quota().and_then(|()| self.free_nodes(random));
        let Some(slots) = slots.filter(|slots| accepts(slots)) else {
            self.restore(0);
            return None;
        };
        self.reprieve(&slots);
        (!self.victims.is_empty()).then_some((slots, self.victims))
    }

    fn is_within_reach(&self, &(id, job): &Victim<'_>) -> bool {
        self.has_victims[job.class.queue()]
            && !job.is_stopping
            && (self.round.safe_for(job, self.preemptor) == 0
                || self.reach != Reach::Preemptible
                    && reclaims_quota(self.preemptor, job.class.accounts))
            && !self.round.chosen.contains(&id)
    }

    /// Gangs rank before other jobs and then by age, so two jobs never preempt each other in turn.
    fn is_overtaker(&self, (id, job): Victim<'_>) -> bool {
        self.reach == Reach::Overtakers
            && reclaims_quota(self.preemptor, job.class.accounts)
            && self
                .preemptor
                .starving_since
                .is_some_and(|since| job.started_at >= since)
            && (!self.class.is_gang(), self.preemptor.id) < (!job.class.is_gang(), id)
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
        if !self.class.may_preempt && !reclaims_quota(self.preemptor, accounts) {
            return false;
        }
        let Some((own, other)) = self.siblings(accounts) else {
            return priority < self.class.priority;
        };
        let snapshot = self.round.snapshot;
        let mut usage = self.ledger.accounts[own].clone();
        usage.add(&self.class.total);
        let (account, guarantee) = (&snapshot.accounts[own], self.preemptor.guarantee);
        let was_guaranteed = if own == self.class.tenant() {
            guarantee.by_tenant
        } else {
            guarantee.by_queue
        };
        // Victims in its own account may have brought it within the quota since.
        let borrowed =
            if was_guaranteed || account.guarantees(&self.class.total, &usage, &snapshot.total) {
                0
            } else {
                account.weighted_share(&usage, &snapshot.total).borrowed
            };
        borrowed + borrowed / 100 * RECLAIM_MARGIN_PERCENT
            < snapshot.weighted_share(other, self.ledger).borrowed
    }

    /// The lowest goes first: the earliest to be preemptible, the account that has borrowed most,
    /// the lowest priority, the least lost work.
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
            self.round.safe_for(job, self.preemptor),
            Reverse(shares),
            job.class.priority,
            (lost_work * 1e6) as u64,
        )
    }

    fn sorted(&self, jobs: impl Iterator<Item = Victim<'a>>) -> Vec<Victim<'a>> {
        let mut jobs: Vec<_> = jobs.filter(|job| self.is_within_reach(job)).collect();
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
        let is_allowed = !is_guaranteed && self.may_preempt(job.class.accounts, job.class.priority);
        if (is_allowed || self.is_overtaker((id, job)))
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
        let snapshot = self.round.snapshot;
        while let Some(exceeded @ (account, resource)) =
            snapshot.exceeded_quota(self.class, self.ledger)
        {
            let queues = snapshot.queues().filter(|(accounts, _)| {
                accounts.contains(&account) && self.has_victims[accounts[1]]
            });
            let jobs = queues
                .flat_map(|(_, queue)| &queue.running)
                .map(|(_, id)| (*id, &*snapshot.running[id]));
            let jobs = jobs.filter(|(_, job)| job.class.total.get(resource) > 0);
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
            let has_victims = self
                .round
                .on_node(node)
                .iter()
                .any(|job| self.is_within_reach(job));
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
        self.sorted(round.on_node(node).iter().copied())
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
