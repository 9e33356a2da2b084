//! One scheduling round.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

use super::accounts::{AccountId, Guarantee};
use super::class::{Class, JobId, Millis, Slot};
use super::ledger::{Free, Ledger};
use super::node::{Requirements, UNBOUND_NODE};
use super::order::{Candidate, Order};
use super::placement::{Choice, fits_exactly, place};
use super::preemption::{Eviction, Preemption};
use super::reservation::{Release, Reservations};
use super::scoring::Scorer;
use super::snapshot::Snapshot;
use crate::planted::planted;
use crate::resources::Resources;

/// Bounds the duration of a round. The next round continues.
const MAX_PLACED_RANKS: usize = 1000;

/// One step of a [`Plan`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Starts a pending job in these slots.
    Start(JobId, Vec<Slot>),
    /// Reserves these slots for a pending job until its victims have stopped. No slots cancel a nomination.
    Nominate(JobId, Vec<Slot>),
    /// Stops a running job, which becomes pending again.
    Preempt {
        /// The running job.
        victim: JobId,
        /// The job that needs its resources.
        preemptor: JobId,
    },
}

/// Decisions, to be applied in order.
pub type Plan = Vec<Decision>;

/// Decides which jobs start and which are preempted. Equal arguments give an equal plan.
pub fn schedule(snapshot: &Snapshot, now: Millis, seed: u64) -> Plan {
    if snapshot.pending.is_empty() {
        return Plan::new();
    }
    let mut round = Round::new(snapshot, now, seed);
    round.run(None);
    round.plan
}

/// What the search for nodes depends on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Shape<'a> {
    ranks: &'a [(Requirements, u32)],
    timeout: Option<Millis>,
    needs_upgraded_node: bool,
    guarantee: Guarantee,
    /// Set if other queues may see other nodes or reservations.
    queue: Option<AccountId>,
}

pub(super) struct Round<'a> {
    snapshot: &'a Snapshot,
    now: Millis,
    rng: Rng,
    scorer: Scorer<'a>,
    /// The jobs that hold resources now.
    pub held: Ledger,
    /// The jobs that hold resources once the stopping ones have made way for their preemptors. Shares are computed from it.
    pub planned: Ledger,
    pub reservations: Reservations<'a>,
    /// Blocked jobs whose reservations are computed only when a later job could take their resources.
    unreserved: Vec<Candidate<'a>>,
    /// The shapes that found no nodes. Nothing is freed during a round, so other queues need not search again.
    unplaceable: BTreeSet<Shape<'a>>,
    pub preemption: Preemption<'a>,
    /// Whether a job beyond its tenant's quota waits for its victims.
    has_nominated_borrower: bool,
    has_blocked_guaranteed_job: bool,
    /// Whether a Kubernetes job is owed room that kube-scheduler would give to any admitted Pod.
    is_pod_room_owed: bool,
    /// The number of jobs visited, as a measure of the round's cost.
    #[cfg(test)]
    pub visited: usize,
    /// The jobs that start, are nominated, or defer a preemption.
    pub placed: BTreeMap<JobId, Vec<Slot>>,
    started_ranks: usize,
    pub plan: Plan,
}

impl<'a> Round<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis, seed: u64) -> Self {
        Self {
            snapshot,
            now,
            rng: Rng::with_seed(seed),
            scorer: Scorer::new(snapshot.policy.scoring, &snapshot.request_counts),
            held: snapshot.held.clone(),
            planned: snapshot.active.clone(),
            reservations: Reservations::default(),
            unreserved: Vec::new(),
            unplaceable: BTreeSet::new(),
            preemption: Preemption::new(snapshot, now),
            has_nominated_borrower: false,
            has_blocked_guaranteed_job: false,
            is_pod_room_owed: false,
            #[cfg(test)]
            visited: 0,
            placed: BTreeMap::new(),
            started_ranks: 0,
            plan: Plan::new(),
        }
    }

    /// Runs to the end, or until a job of the class `stop_at` is blocked.
    pub fn run(&mut self, stop_at: Option<&Class>) {
        self.serve_nominations();
        let mut order = Order::new(self.snapshot, self.now);
        while self.started_ranks < MAX_PLACED_RANKS
            && let Some(job) = order.peek(&self.planned)
        {
            #[cfg(test)]
            {
                self.visited += 1;
            }
            if self.placed.contains_key(&job.id)
                || self.try_start(job)
                || self.try_await_stops(job)
                || self.try_preempt(job)
                || self.try_admit_unbound(job)
            {
                order.served(job);
            } else if stop_at == Some(job.class) {
                return;
            } else {
                self.block(job);
                // Pruning could skip the class to stop at.
                order.blocked(job, || self.max_request(job).filter(|_| stop_at.is_none()));
            }
        }
    }

    /// A job that is visited out of order.
    pub fn candidate<'c>(&self, id: JobId, class: &'c Class) -> Candidate<'c> {
        Candidate {
            id,
            class,
            guarantee: self.snapshot.guarantee(class, &self.planned),
            starving_since: None,
        }
    }

    /// Preemptors go before all other jobs, so that their victims cannot take the freed resources back.
    fn serve_nominations(&mut self) {
        let snapshot = self.snapshot;
        let mut valid = Vec::new();
        for (&id, slots) in &snapshot.nominations {
            let class = &snapshot.pending[&id];
            if fits_exactly(snapshot, class, slots, &self.planned) {
                self.planned.allocate(class, slots);
                valid.push((id, class, slots));
            } else {
                self.plan.push(Decision::Nominate(id, Vec::new()));
            }
        }
        for (id, class, slots) in valid {
            self.planned.release(class, slots);
            let mut fits = fits_exactly(snapshot, class, slots, &self.held);
            if planted!(StartsBeforeVictimsStop) {
                fits = true;
            }
            let job = self.candidate(id, class);
            self.has_nominated_borrower |= !job.guarantee.by_tenant;
            if fits {
                self.start(id, class, slots.clone());
            } else if !self.try_start(job) {
                self.hold(job, slots.clone());
            }
        }
    }

    fn try_start(&mut self, job: Candidate<'a>) -> bool {
        let mut slots = self.find_slots(job);
        if slots.is_some() && !self.unreserved.is_empty() {
            self.reserve();
            slots = self.find_slots(job);
        }
        slots
            .map(|slots| self.start(job.id, job.class, slots))
            .is_some()
    }

    fn is_within_limits(&self, class: &Class) -> bool {
        let is_within = |ledger| self.snapshot.exceeded_quota(class, ledger).is_none();
        if planted!(QuotaOmitsStoppingJobs) {
            return is_within(&self.planned);
        }
        is_within(&self.held) && is_within(&self.planned)
    }

    fn is_quota_reserved(&self, job: Candidate<'_>) -> bool {
        let end = job.class.latest_end(self.now);
        self.reservations
            .quota_holder(self.snapshot, job, end)
            .is_some()
    }

    /// Whether the nodes have room now, reservations aside.
    fn has_room(&self, class: &Class) -> bool {
        place(
            self.snapshot,
            class,
            &[&self.held, &self.planned],
            Choice::First,
        )
        .is_ok()
    }

    fn shape(&self, job: Candidate<'a>) -> Shape<'a> {
        let (class, mut pools) = (job.class, self.snapshot.policy.worker_pools.iter());
        let is_special = job.guarantee.is_any()
            || self.reservations.has_private(class.tenant())
            || pools.any(|pool| pool.tenant.as_deref() == Some(self.snapshot.tenant_name(class)));
        Shape {
            ranks: &class.ranks,
            timeout: class.timeout,
            needs_upgraded_node: class.needs_upgraded_node,
            guarantee: job.guarantee,
            queue: is_special.then_some(class.queue()),
        }
    }

    fn find_slots(&mut self, job: Candidate<'a>) -> Option<Vec<Slot>> {
        let (class, shape) = (job.class, self.shape(job));
        if self.unplaceable.contains(&shape)
            || !self.is_within_limits(class)
            || self.is_quota_reserved(job)
        {
            return None;
        }
        let choice = Choice::Best {
            scorer: &self.scorer,
            random: self.rng.usize(..),
        };
        let (end, mut ledgers) = (class.latest_end(self.now), vec![&self.held, &self.planned]);
        ledgers.extend(self.reservations.nodes_for(job, end).map(|(_, it)| it));
        let Ok(slots) = place(self.snapshot, class, &ledgers, choice) else {
            self.unplaceable.insert(shape);
            return None;
        };
        // Where it can, a job also stays clear of the reservations that do not bind it.
        let binding = ledgers.drain(2..).count();
        ledgers.extend(self.reservations.nodes_before(end));
        if ledgers.len() == 2 + binding || !class.avoided_nodes.is_empty() {
            return Some(slots);
        }
        let clear = place(self.snapshot, class, &ledgers, choice).ok();
        let is_upgraded = |slot: &Slot| !self.snapshot.nodes[slot.node].is_outdated;
        Some(
            clear
                .filter(|it| it.iter().all(is_upgraded))
                .unwrap_or(slots),
        )
    }

    /// Gives a guaranteed job the slots that stopping jobs and deferred victims are about to free.
    fn try_await_stops(&mut self, job: Candidate<'_>) -> bool {
        let (snapshot, class) = (self.snapshot, job.class);
        let has_stops = snapshot.by_end.len() < snapshot.running.len()
            || !self.preemption.victims.chosen.is_empty();
        if job.guarantee.by_tenant
            && has_stops
            && snapshot.exceeded_quota(class, &self.planned).is_none()
            && let Ok(slots) = place(snapshot, class, &[&self.planned], Choice::First)
            && !(self.is_within_limits(class) && self.has_room(class))
        {
            self.reserve();
            if !self.is_quota_reserved(job) {
                self.hold(job, slots);
                return true;
            }
        }
        false
    }

    fn may_preempt(&mut self, job: Candidate<'_>) -> bool {
        // A nominated job cannot be a victim, so a series of them could keep a guaranteed job out.
        let must_yield = self.has_nominated_borrower && self.has_blocked_guaranteed_job;
        (job.guarantee.by_tenant || !must_yield)
            && self.preemption.is_possible(job, &mut self.planned)
    }

    fn try_preempt(&mut self, job: Candidate<'_>) -> bool {
        let (snapshot, class) = (self.snapshot, job.class);
        if !self.may_preempt(job) {
            return false;
        }
        // Borrowers fill what a tenant leaves idle while it saves quota for a large job. Its later
        // jobs must not spend that quota by reclaiming it.
        if job.guarantee.by_tenant {
            self.reserve();
            if self.is_within_limits(class) && self.is_quota_reserved(job) {
                return false;
            }
        }
        let (random, end) = (self.rng.usize(..), class.latest_end(self.now));
        let accepts = |slots: &[Slot]| {
            !self
                .reservations
                .delays_starving_job(snapshot, class, slots, end)
        };
        let Some((slots, eviction)) =
            self.preemption
                .preempt(job, &mut self.planned, random, accepts)
        else {
            return false;
        };
        if let Eviction::Now(victims) = eviction {
            self.plan
                .extend(victims.into_iter().map(|victim| Decision::Preempt {
                    victim,
                    preemptor: job.id,
                }));
            self.plan.push(Decision::Nominate(job.id, slots.clone()));
        }
        self.hold(job, slots);
        true
    }

    /// Admits a delegated job on its quota alone. kube-scheduler then reports its Pods as
    /// unschedulable, which is the signal for a node autoscaler.
    fn try_admit_unbound(&mut self, job: Candidate<'_>) -> bool {
        let class = job.class;
        // With room, it is blocked by a reservation, which kube-scheduler would ignore.
        if !class.is_delegated()
            || !self.is_within_limits(class)
            || self.has_room(class)
            || self.is_pod_room_owed && self.fits_idle_nodes(class)
        {
            return false;
        }
        self.reserve();
        if self.is_quota_reserved(job) {
            return false;
        }
        let node = self.snapshot.node_indexes[UNBOUND_NODE];
        let slots = class.each_rank().map(|_| Slot { node, gpus: 0 });
        self.start(job.id, class, slots.collect());
        true
    }

    fn fits_idle_nodes(&self, class: &Class) -> bool {
        place(self.snapshot, class, &[], Choice::First).is_ok()
    }

    fn block(&mut self, job: Candidate<'a>) {
        if job.guarantee.by_tenant
            && self.is_within_limits(job.class)
            && self.fits_idle_nodes(job.class)
        {
            self.has_blocked_guaranteed_job = true;
            self.is_pod_room_owed |= job.class.runs_pods();
        }
        self.unreserved.push(job);
    }

    /// An upper bound on the request of any job that can still be served after `last` in its queue.
    /// `None` if one may preempt, or needs no node.
    fn max_request(&mut self, last: Candidate<'_>) -> Option<Resources> {
        let (snapshot, accounts) = (self.snapshot, last.class.accounts);
        let bound = &snapshot.queues[&last.class.queue()].lower_bound;
        let rank = Requirements {
            resources: bound.request(),
            ..Requirements::default()
        };
        let class = &Class::new(
            accounts,
            last.class.priority,
            bound.timeout(),
            vec![(rank, 1)],
        );
        let [by_tenant, by_queue] = accounts.map(|id| {
            snapshot.accounts[id].may_guarantee(&self.planned.accounts[id], &class.total)
        });
        let guarantee = Guarantee {
            by_tenant,
            by_queue,
        };
        let least = Candidate {
            class,
            guarantee,
            ..last
        };
        if self.may_preempt(least) || bound.delegated > 0 && self.is_within_limits(class) {
            return None;
        }
        let (end, mut ledgers) = (class.latest_end(self.now), vec![&self.held, &self.planned]);
        ledgers.extend(self.reservations.nodes_for(least, end).map(|(_, it)| it));
        let mut max = Resources::default();
        for (index, node) in snapshot.nodes.iter().enumerate() {
            let fits = |it: &&Ledger| {
                class
                    .total
                    .fits_beside(&it.nodes[index].resources, &node.available)
            };
            if node.is_schedulable
                && ledgers.iter().all(fits)
                && bound.allows(snapshot.tenant_name(class), node)
            {
                max.merge(&Free::of(node, index, &ledgers).resources, u64::max);
            }
        }
        for id in accounts {
            let reserved = self.reservations.quota_for(id, end).map(|(_, used)| used);
            for used in ledgers.iter().map(|it| &it.accounts[id]).chain(reserved) {
                snapshot.accounts[id].clamp_to_limit(used, &mut max);
            }
        }
        Some(max)
    }

    /// Keeps later jobs out of slots that are not free yet.
    fn hold(&mut self, job: Candidate<'_>, slots: Vec<Slot>) {
        self.is_pod_room_owed |= job.class.runs_pods();
        self.claim(job.id, job.class, slots);
    }

    fn start(&mut self, id: JobId, class: &Class, slots: Vec<Slot>) {
        self.held.allocate(class, &slots);
        self.started_ranks += slots.len();
        self.plan.push(Decision::Start(id, slots.clone()));
        self.claim(id, class, slots);
    }

    fn claim(&mut self, id: JobId, class: &Class, slots: Vec<Slot>) {
        self.planned.allocate(class, &slots);
        self.reservations
            .allocate(class, &slots, class.latest_end(self.now));
        self.placed.insert(id, slots);
    }

    fn reserve(&mut self) {
        let mut reservations = std::mem::take(&mut self.reservations);
        let unreserved = std::mem::take(&mut self.unreserved);
        let releases = OnceCell::new();
        for job in unreserved {
            reservations.reserve(self.snapshot, job, self.now, &self.planned, || {
                releases
                    .get_or_init(|| self.releases(Class::latest_end))
                    .as_slice()
            });
        }
        self.reservations = reservations;
    }

    /// The jobs in `planned`, in the order of the end that `end` computes from their start.
    pub fn releases(&self, end: impl Fn(&Class, Millis) -> Millis) -> Vec<Release<'_>> {
        let running = self
            .snapshot
            .by_end
            .iter()
            .filter(|((.., id), _)| !self.preemption.victims.chosen.contains(id));
        let running = running.map(|(_, job)| (&job.class, &job.slots, job.started_at));
        let placed = self
            .placed
            .iter()
            .map(|(id, slots)| (&self.snapshot.pending[id], slots, self.now));
        let mut releases: Vec<_> = running
            .chain(placed)
            .map(|(class, slots, start)| Release {
                at: end(class, start),
                started_at: start,
                class,
                slots,
            })
            .collect();
        releases.sort_by_key(|release| release.at);
        releases
    }
}
