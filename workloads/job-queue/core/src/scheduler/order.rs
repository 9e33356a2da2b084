//! The order in which a round visits pending jobs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::sync::Arc;

use super::accounts::{AccountId, Guarantee};
use super::class::{Class, JobId, Millis};
use super::ledger::Ledger;
use super::queue::{Position, Queue};
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// How many blocked classes a round examines, divided among the queues.
const MAX_BLOCKED_CLASSES: usize = 2048;
const MIN_BLOCKED_CLASSES_PER_QUEUE: usize = 8;
/// How many of a queue's blocked classes, and of its blocked gangs, are visited even if they are
/// known not to fit. Only a visited job can get a reservation.
const UNPRUNED_CLASSES: usize = 16;
const UNPRUNED_GANGS: isize = 4;

/// A job whose turn has come.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub id: JobId,
    pub class: &'a Class,
    pub guarantee: Guarantee,
    pub starving_since: Option<Millis>,
}

/// The unvisited jobs of a queue. A class offers its next job only after the previous one was
/// served.
struct Cursor<'a> {
    queue: &'a Queue,
    starving: Option<(JobId, Millis)>,
    /// The next job. A cursor without one is removed.
    current: (JobId, &'a Class),
    heads: Peekable<btree_map::Iter<'a, Position, Arc<Class>>>,
    successors: BTreeMap<Position, &'a Class>,
    /// How many more blocked classes may be visited or pruned.
    budget: usize,
    blocked_classes: usize,
    unpruned_gangs: isize,
    /// Classes with a larger request are pruned.
    max_request: Option<Resources>,
}

impl<'a> Cursor<'a> {
    fn new(queue: &'a Queue, starving: Option<(JobId, Millis)>, budget: usize) -> Option<Self> {
        let mut heads = queue.heads.iter().peekable();
        let current = match starving {
            Some((id, _)) => (id, &*queue.pending[&id]),
            None => heads.next().map(|((_, id), class)| (*id, &**class))?,
        };
        Some(Self {
            queue,
            starving,
            current,
            heads,
            successors: BTreeMap::new(),
            budget,
            blocked_classes: 0,
            unpruned_gangs: queue.lower_bound.gangs.min(UNPRUNED_GANGS),
            max_request: None,
        })
    }

    /// Moves to the next job, if there is one.
    fn advance(&mut self) -> Option<()> {
        while self.budget > 0 {
            let successor = self.successors.keys().next();
            let ((_, id), class) = self
                .heads
                .next_if(|(head, _)| successor.is_none_or(|successor| *head < successor))
                .map(|(position, class)| (*position, &**class))
                .or_else(|| self.successors.pop_first())?;
            if self.is_pruned(&class.first_rank().resources, || class.is_gang()) {
                self.budget -= 1;
            } else if self.starving.is_none_or(|(visited, _)| visited != id) {
                self.current = (id, class);
                return Some(());
            }
        }
        None
    }

    fn is_pruned(&self, request: &Resources, is_gang: impl Fn() -> bool) -> bool {
        let max = self.max_request.as_ref();
        max.is_some_and(|max| !request.fits_in(max)) && (self.unpruned_gangs <= 0 || !is_gang())
    }

    fn starving_since(&self) -> Option<Millis> {
        let (id, since) = self.starving?;
        (id == self.current.0).then_some(since)
    }

    /// Sorts starving jobs first, by age.
    fn starvation_key(&self) -> JobId {
        self.starving_since().map_or(JobId::MAX, |_| self.current.0)
    }

    fn oldest(&self) -> Option<JobId> {
        self.queue.oldest.map(|(id, _)| id)
    }
}

type Cursors<'a> = BTreeMap<AccountId, Cursor<'a>>;

/// Cursors by tenant and queue.
pub(super) struct Order<'a> {
    snapshot: &'a Snapshot,
    tenants: BTreeMap<AccountId, Cursors<'a>>,
}

impl<'a> Order<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis) -> Self {
        let queues = || {
            snapshot.queues().filter(|([_, id], queue)| {
                queue.pending_jobs() > 0 && snapshot.accounts[*id].is_configured
            })
        };
        let budget =
            (MAX_BLOCKED_CLASSES / queues().count().max(1)).max(MIN_BLOCKED_CLASSES_PER_QUEUE);
        let mut tenants: BTreeMap<_, Cursors<'_>> = BTreeMap::new();
        for ([tenant, id], queue) in queues() {
            let cursor = Cursor::new(queue, queue.starving(&snapshot.policy, now), budget);
            let cursor = cursor.expect("the queue has a pending job");
            tenants.entry(tenant).or_default().insert(id, cursor);
        }
        Self { snapshot, tenants }
    }

    /// The next job. Tenants whose next job is guaranteed go first, then starving jobs, then the
    /// lowest share in `ledger`, then the account with the oldest job.
    pub fn peek(&self, ledger: &Ledger) -> Option<Candidate<'a>> {
        let (_, queues) = self.tenants.iter().min_by_key(|(id, queues)| {
            let is_guaranteed = self.snapshot.accounts[**id].has_quota()
                && self.next_of(queues, ledger).guarantee.by_tenant;
            (
                !is_guaranteed,
                queues.values().map(Cursor::starvation_key).min(),
                self.snapshot.weighted_share(**id, ledger),
                queues.values().map(Cursor::oldest).min(),
            )
        })?;
        Some(self.next_of(queues, ledger))
    }

    fn next_of(&self, queues: &Cursors<'a>, ledger: &Ledger) -> Candidate<'a> {
        let first = queues.iter().min_by_key(|(id, cursor)| {
            let share = (queues.len() > 1).then(|| self.snapshot.weighted_share(**id, ledger));
            (cursor.starvation_key(), share, cursor.oldest())
        });
        let (_, cursor) = first.expect("a tenant without cursors is removed");
        let (id, class) = cursor.current;
        Candidate {
            id,
            class,
            guarantee: self.snapshot.guarantee(class, ledger),
            starving_since: cursor.starving_since(),
        }
    }

    /// Moves past a job that was not blocked.
    pub fn served(&mut self, job: Candidate<'a>) {
        self.advance(job.class, |cursor| {
            if let Some(id) = cursor.queue.classes[job.class].range(job.id + 1..).next() {
                let position = (Reverse(job.class.priority), *id);
                cursor.successors.insert(position, job.class);
            }
        });
    }

    /// Moves past a blocked job and its class. `max_request` bounds what the rest of its queue
    /// could get in this round. It reads all nodes, so it is called at doubling intervals.
    pub fn blocked(&mut self, job: Candidate<'a>, max_request: impl FnOnce() -> Option<Resources>) {
        self.advance(job.class, |cursor| {
            cursor.budget -= 1;
            cursor.blocked_classes += 1;
            cursor.unpruned_gangs -= isize::from(job.class.is_gang());
            if cursor.blocked_classes >= UNPRUNED_CLASSES
                && cursor.blocked_classes.is_power_of_two()
            {
                cursor.max_request = max_request();
                if cursor.is_pruned(&cursor.queue.lower_bound.request(), || true) {
                    cursor.budget = 0;
                }
            }
        });
    }

    fn advance(&mut self, class: &Class, update: impl FnOnce(&mut Cursor<'a>)) {
        let [tenant, queue] = class.accounts;
        let queues = self.tenants.get_mut(&tenant).expect("it had a candidate");
        let cursor = queues.get_mut(&queue).expect("it had a candidate");
        update(cursor);
        if cursor.advance().is_none() {
            queues.remove(&queue);
            if queues.is_empty() {
                self.tenants.remove(&tenant);
            }
        }
    }
}
