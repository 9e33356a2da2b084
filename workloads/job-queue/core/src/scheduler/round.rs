//! One scheduling round.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis, Slot};
use super::ledger::Ledger;
use super::node::Requirements;
use super::order::{Candidate, Order};
use super::placement::{Choice, fits_exactly, place};
use super::preemption::Preemption;
use super::reservation::{Release, Reservations};
use super::scoring::Scorer;
use super::snapshot::Snapshot;
use crate::planted::planted;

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

/// What the search for nodes depends on: the ranks, the timeout, and the tenant if it has nodes or reservations of its own.
type Shape<'a> = (&'a [(Requirements, u32)], Option<Millis>, Option<AccountId>);

pub(super) struct Round<'a> {
    snapshot: &'a Snapshot,
    now: Millis,
    rng: Rng,
    scorer: Scorer<'a>,
    /// The jobs that hold resources now.
    pub held: Ledger,
    /// The jobs that hold resources once the stopping ones have made way for their preemptors. Shares are computed from it.
    pub planned: Ledger,
    pub reservations: Reservations,
    /// Blocked jobs whose reservations are computed only when a later job could take their resources.
    unreserved: Vec<Candidate<'a>>,
    /// The shapes that found no nodes. Nothing is freed during a round, so other queues need not search again.
    unplaceable: BTreeSet<Shape<'a>>,
    preemption: Preemption<'a>,
    /// The jobs that start or are nominated.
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
            scorer: Scorer::new(snapshot),
            held: snapshot.held.clone(),
            planned: snapshot.active.clone(),
            reservations: Reservations::default(),
            unreserved: Vec::new(),
            unplaceable: BTreeSet::new(),
            preemption: Preemption::new(snapshot, now),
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
            && let Some(job) = order.next(&self.planned)
        {
            if self.placed.contains_key(&job.id)
                || self.try_start(job.id, job.class)
                || self.try_preempt(job)
            {
                order.served(job);
            } else if stop_at == Some(job.class) {
                return;
            } else {
                self.unreserved.push(job);
            }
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
            if fits {
                self.start(id, class, slots.clone());
            } else if !self.try_start(id, class) {
                self.claim(id, class, slots.clone());
            }
        }
    }

    fn try_start(&mut self, id: JobId, class: &'a Class) -> bool {
        let mut slots = self.find_slots(class);
        if slots.is_some() && !self.unreserved.is_empty() {
            self.reserve();
            slots = self.find_slots(class);
        }
        slots.map(|slots| self.start(id, class, slots)).is_some()
    }

    fn find_slots(&mut self, class: &'a Class) -> Option<Vec<Slot>> {
        let (snapshot, end) = (self.snapshot, class.latest_end(self.now));
        let tenant = Some(snapshot.tenant_name(class));
        let has_own_nodes = self.reservations.has_private(class.accounts[0])
            || snapshot
                .policy
                .worker_pools
                .iter()
                .any(|pool| pool.tenant.as_deref() == tenant);
        let shape = (
            &class.ranks[..],
            class.timeout,
            has_own_nodes.then_some(class.accounts[0]),
        );
        if self.unplaceable.contains(&shape) {
            return None;
        }
        let mut ledgers = vec![&self.held, &self.planned];
        let mut charged = ledgers.iter();
        if planted!(QuotaOmitsStoppingJobs) {
            charged = ledgers[1..].iter();
        }
        if charged.any(|ledger| snapshot.exceeded_quota(class, ledger).is_some())
            || self
                .reservations
                .quota_holder(snapshot, class, end)
                .is_some()
        {
            return None;
        }
        ledgers.extend(
            self.reservations
                .overlapping(class, end)
                .map(|(_, ledger)| ledger),
        );
        place(
            snapshot,
            class,
            &ledgers,
            Choice::Best {
                scorer: &self.scorer,
                random: self.rng.usize(..),
            },
        )
        .inspect_err(|_| _ = self.unplaceable.insert(shape))
        .ok()
    }

    fn try_preempt(&mut self, job: Candidate<'_>) -> bool {
        let Some((slots, victims)) =
            self.preemption
                .preempt(job.class, &mut self.planned, self.rng.usize(..))
        else {
            return false;
        };
        self.plan
            .extend(victims.into_iter().map(|victim| Decision::Preempt {
                victim,
                preemptor: job.id,
            }));
        self.plan.push(Decision::Nominate(job.id, slots.clone()));
        self.claim(job.id, job.class, slots);
        true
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
            .filter(|((.., id), _)| !self.preemption.victims.contains(id));
        let running = running.map(|(_, job)| (&job.class, &job.slots, job.started_at));
        let placed = self
            .placed
            .iter()
            .map(|(id, slots)| (&self.snapshot.pending[id], slots, self.now));
        let mut releases: Vec<_> = running
            .chain(placed)
            .map(|(class, slots, start)| Release {
                at: end(class, start),
                class,
                slots,
            })
            .collect();
        releases.sort_by_key(|release| release.at);
        releases
    }
}
