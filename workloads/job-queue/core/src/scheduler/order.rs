//! The order in which a round visits pending jobs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, btree_set};
use std::iter::Peekable;

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis};
use super::ledger::Ledger;
use super::snapshot::{Position, Queue, Snapshot};

/// How many blocked classes a round examines, divided among the queues.
const MAX_BLOCKED_CLASSES: usize = 2048;
const MIN_BLOCKED_CLASSES_PER_QUEUE: usize = 8;

/// A job whose turn has come.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub id: JobId,
    pub class: &'a Class,
    pub is_starving: bool,
}

/// The unvisited jobs of a queue. A class offers its next job only after the previous one was served.
struct Cursor<'a> {
    queue: &'a Queue,
    starving: Option<JobId>,
    heads: Peekable<btree_set::Iter<'a, Position>>,
    successors: BTreeSet<Position>,
    blocked_classes: usize,
}

impl Cursor<'_> {
    fn next(&mut self) -> Option<JobId> {
        // The oldest job is always the head of its class.
        self.heads.next_if(|(_, id)| Some(*id) == self.starving);
        let head = self.heads.next_if(|head| {
            self.successors
                .first()
                .is_none_or(|successor| *head < successor)
        });
        head.copied()
            .or_else(|| self.successors.pop_first())
            .map(|(_, id)| id)
    }

    fn oldest(&self) -> Option<JobId> {
        self.queue.oldest.map(|(id, _)| id)
    }
}

/// Cursors by tenant and queue.
pub(super) struct Order<'a> {
    snapshot: &'a Snapshot,
    tenants: BTreeMap<AccountId, BTreeMap<AccountId, Cursor<'a>>>,
    max_blocked_classes: usize,
    /// They go before all others, whatever their shares.
    starving: BTreeSet<JobId>,
}

impl<'a> Order<'a> {
    pub fn new(snapshot: &'a Snapshot, now: Millis) -> Self {
        let mut tenants: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for ([tenant, id], queue) in snapshot.queues() {
            if queue.pending_jobs() > 0 && snapshot.accounts[id].is_configured {
                let cursor = Cursor {
                    queue,
                    starving: queue.starving(&snapshot.policy, now),

                    heads: queue.heads.iter().peekable(),
                    successors: BTreeSet::new(),
                    blocked_classes: 0,
                };
                tenants.entry(tenant).or_default().insert(id, cursor);
            }
        }
        let queues: usize = tenants.values().map(BTreeMap::len).sum();
        Self {
            starving: tenants
                .values()
                .flat_map(BTreeMap::values)
                .filter_map(|cursor| cursor.starving)
                .collect(),
            snapshot,
            tenants,
            max_blocked_classes: (MAX_BLOCKED_CLASSES / queues.max(1))
                .max(MIN_BLOCKED_CLASSES_PER_QUEUE),
        }
    }

    /// The next job by the shares in `ledger`. Among equal shares, the account with the oldest job wins.
    pub fn next(&mut self, ledger: &Ledger) -> Option<Candidate<'a>> {
        if let Some(id) = self.starving.pop_first() {
            return Some(Candidate {
                id,
                class: &self.snapshot.pending[&id],
                is_starving: true,
            });
        }
        let share = |account: AccountId| self.snapshot.weighted_share(account, ledger);
        loop {
            let tenants = self.tenants.iter_mut();
            let (&tenant, queues) = tenants.min_by_key(|(id, queues)| {
                (share(**id), queues.values().map(Cursor::oldest).min())
            })?;
            let Some((&queue, cursor)) = queues
                .iter_mut()
                .min_by_key(|(id, cursor)| (share(**id), cursor.oldest()))
            else {
                self.tenants.remove(&tenant);
                continue;
            };
            if cursor.blocked_classes < self.max_blocked_classes
                && let Some(id) = cursor.next()
            {
                cursor.blocked_classes += 1;
                return Some(Candidate {
                    id,
                    class: &cursor.queue.pending[&id],
                    is_starving: false,
                });
            }
            queues.remove(&queue);
        }
    }

    /// Reports that the last candidate was not blocked.
    pub fn served(&mut self, job: Candidate<'_>) {
        let [tenant, queue] = job.class.accounts;
        if let Some(cursor) = self
            .tenants
            .get_mut(&tenant)
            .and_then(|queues| queues.get_mut(&queue))
        {
            cursor.blocked_classes -= usize::from(!job.is_starving);
            let next = cursor.queue.classes[job.class].range(job.id + 1..).next();
            cursor
                .successors
                .extend(next.map(|id| (Reverse(job.class.priority), *id)));
        }
    }
}
