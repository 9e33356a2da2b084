//! Plans at most one operation per range: splits and repairs first, then merges, then balance.
//!
//! Nothing here is durable. A new controller finds an interrupted move as a range with a learner or
//! a surplus voter, and repairs it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use quorate_multi_raft_core::GroupId;
use quorate_raft::Now;
use quorate_wire::kv_store::KvStorePlacement;

use super::allocator::{Allocator, Health, Members};
use super::config::Config;
use super::directory::{Cursor, Directory, RangeInfo};
use super::message::{Operation, Order};
use crate::range::Descriptor;

/// No merge or balancing starts while this many operations are in progress.
const MAX_OPERATIONS: usize = 64;

/// Splits in progress per member. Each occupies the member's only apply thread.
const MAX_SPLITS: u64 = 4;

/// The total size of those ranges, unless there is only one.
const MAX_SPLITTING_BYTES: u64 = 16 << 20;

/// A move gets at most this many times [`Config::move_timeout`].
const MAX_MOVE_BACKOFF: u32 = 32;

/// During a restore, the last range moves on once its member has this many replicas more than another.
const RESTORE_SLACK: usize = 16;

#[derive(Debug)]
struct Pending {
    descriptor: Descriptor,
    operation: Operation,
    started: Now,
    timeout: Duration,
}

/// The operations in progress.
#[derive(Debug, Default)]
pub(super) struct Scheduler {
    /// Reserved and unused range IDs.
    pub ids: Range<GroupId>,
    /// The range counts as of the last round.
    pub counts: KvStorePlacement,
    is_restoring: bool,
    pending: BTreeMap<GroupId, Pending>,
    /// Twice the longest timeout that a move has exceeded since the scheduler was last idle. A
    /// copy that is only slow would otherwise start again and again.
    slow_move_timeout: Duration,
    /// The inputs of the last round, if it found nothing to do.
    idle: Option<(Cursor, Members, GroupId)>,
}

impl Scheduler {
    pub fn set_restoring(&mut self, is_restoring: bool) {
        if std::mem::replace(&mut self.is_restoring, is_restoring) != is_restoring {
            self.idle = None;
        }
    }

    /// Runs one round, and returns the orders with their receivers.
    pub fn plan(
        &mut self,
        directory: &Directory,
        members: &Members,
        config: &Config,
        now: Now,
    ) -> Vec<(u64, Order)> {
        let inputs = Some((directory.head(), members.clone(), self.ids.end));
        if self.idle == inputs {
            return Vec::new();
        }
        let mut allocator = Allocator::new(members, config.replication_factor, directory.iter());
        self.pending.retain(|_, pending| {
            let has_expired = now >= pending.started + pending.timeout;
            if has_expired && matches!(pending.operation, Operation::Move(_)) {
                self.slow_move_timeout = self.slow_move_timeout.max(2 * pending.timeout);
            }
            let range = directory.get(&pending.descriptor).filter(|range| {
                range.descriptor == pending.descriptor
                    && !has_expired
                    && is_runnable(&pending.operation, range, &allocator)
            });
            range
                .inspect(|range| allocator.record(range, &pending.operation))
                .is_some()
        });
        let mut round = Round {
            pending: &mut self.pending,
            allocator,
            config,
            move_timeout: self
                .slow_move_timeout
                .clamp(config.move_timeout, config.move_timeout * MAX_MOVE_BACKOFF),
            now,
        };
        round.split(directory, &mut self.ids);
        for range in directory.iter() {
            round.start(range, |allocator| allocator.repair(range));
        }
        if !self.is_restoring {
            round.merge_and_balance(directory);
        } else if let Some(last) = directory.iter().last() {
            // New ranges start on the members of the last one. Moving only that range spreads the
            // data without copying it twice.
            round.start(last, |it| it.balance_beyond(last, RESTORE_SLACK));
        }
        self.counts = round.counts(directory);
        self.idle = inputs.filter(|_| self.pending.is_empty());
        if self.pending.is_empty() {
            self.slow_move_timeout = Duration::ZERO;
        }
        let orders = self.pending.values().filter_map(|pending| {
            let range = directory.get(&pending.descriptor)?;
            let order = Order {
                descriptor: pending.descriptor.clone(),
                configuration_index: range.configuration_index,
                operation: Some(pending.operation.clone()),
            };
            Some((range.leader?, order))
        });
        orders.collect()
    }
}

/// Whether an operation is unfinished and can make progress.
fn is_runnable(operation: &Operation, range: &RangeInfo, allocator: &Allocator<'_>) -> bool {
    allocator.has_quorum(range)
        && match operation {
            Operation::Split(_) => range.usage.wants_split,
            Operation::Merge(()) => range.usage.wants_merge && allocator.is_healthy(range),
            Operation::TransferLeader(to) => {
                range.leader != Some(*to) && allocator.is_eligible(*to)
            }
            Operation::Move(target) => {
                let mut added = target.voters.iter().filter(|id| !range.voters.contains(id));
                // A removal waits for the pending eventual writes of every voter that is not lost.
                let is_blocked = range.voters.len() > target.voters.len()
                    && range
                        .voters
                        .iter()
                        .any(|&id| allocator.health(id) == Health::Down);
                (range.voters != target.voters || !range.learners.is_empty())
                    && added.all(|&id| allocator.is_eligible(id))
                    && !is_blocked
            }
        }
}

struct Round<'a> {
    pending: &'a mut BTreeMap<GroupId, Pending>,
    allocator: Allocator<'a>,
    config: &'a Config,
    move_timeout: Duration,
    now: Now,
}

impl<'a> Round<'a> {
    /// Starts the chosen operation, unless the range has one.
    fn start(
        &mut self,
        range: &RangeInfo,
        choose: impl FnOnce(&Allocator<'a>) -> Option<Operation>,
    ) {
        if self.pending.contains_key(&range.id()) || !self.allocator.has_quorum(range) {
            return;
        }
        let Some(operation) =
            choose(&self.allocator).filter(|it| is_runnable(it, range, &self.allocator))
        else {
            return;
        };
        self.allocator.record(range, &operation);
        let timeout = match operation {
            Operation::Move(_) => self.move_timeout,
            _ => self.config.message_lifetime(),
        };
        let pending = Pending {
            descriptor: range.descriptor.clone(),
            operation,
            started: self.now,
            timeout,
        };
        self.pending.insert(range.id(), pending);
    }

    fn count(&self, matches: fn(&Operation) -> bool) -> usize {
        self.pending
            .values()
            .filter(|it| matches(&it.operation))
            .count()
    }

    fn split(&mut self, directory: &Directory, ids: &mut Range<GroupId>) {
        let limit = (MAX_SPLITTING_BYTES / self.config.split_bytes).clamp(1, MAX_SPLITS);
        let mut ranges: Vec<_> = directory.iter().filter(|it| it.usage.wants_split).collect();
        // Count the running splits first. The lowest generation follows, so that no range starves.
        ranges.sort_by_key(|it| (!self.is_splitting(it), it.descriptor.generation));
        let mut splits = BTreeMap::<u64, u64>::new();
        for range in ranges {
            if range.replicas().all(|id| splits.get(&id) < Some(&limit)) {
                self.start(range, |_| ids.next().map(Operation::Split));
            }
            if self.is_splitting(range) {
                range
                    .replicas()
                    .for_each(|id| *splits.entry(id).or_default() += 1);
            }
        }
    }

    fn is_splitting(&self, range: &RangeInfo) -> bool {
        let pending = self.pending.get(&range.id());
        pending.is_some_and(|it| matches!(it.operation, Operation::Split(_)))
    }

    fn merge_and_balance(&mut self, directory: &Directory) {
        let merging = self.merge(directory);
        for balance in [Allocator::balance_replicas, Allocator::balance_leaders] {
            for range in directory.iter().filter(|it| !merging.contains(&it.id())) {
                if self.pending.len() < MAX_OPERATIONS {
                    self.start(range, |allocator| balance(allocator, range));
                }
            }
        }
    }

    /// Merges disjoint pairs of neighbours, and returns their IDs.
    ///
    /// The right range first moves to the members of the left one. A voter that fails during the
    /// merge then still has its pending eventual writes in the right place, so the frozen range need
    /// not wait for it.
    fn merge(&mut self, directory: &Directory) -> BTreeSet<GroupId> {
        let mut merging = BTreeSet::new();
        for (left, right) in directory.iter().zip(directory.iter().skip(1)) {
            let is_pair = right.usage.wants_merge
                && left.usage.accepts_merge
                && left.descriptor.end == right.descriptor.start
                && !merging.contains(&left.id());
            if is_pair || right.usage.is_frozen {
                merging.extend([left.id(), right.id()]);
            }
            if is_pair
                && self.pending.len() < MAX_OPERATIONS
                && !self.pending.contains_key(&left.id())
                && self.allocator.is_healthy(left)
                && self.allocator.is_healthy(right)
            {
                self.start(right, |allocator| {
                    if left.voters == right.voters {
                        Some(Operation::Merge(()))
                    } else {
                        allocator.colocate(right, left)
                    }
                });
            }
        }
        merging
    }

    fn counts(&self, directory: &Directory) -> KvStorePlacement {
        let mut counts = KvStorePlacement {
            unavailable_ranges: directory.gaps() as u64,
            moving_ranges: self.count(|it| matches!(it, Operation::Move(_))) as u64,
            ..KvStorePlacement::default()
        };
        let (allocator, factor) = (&self.allocator, self.config.replication_factor);
        for range in directory.iter() {
            counts.ranges += 1;
            counts.under_replicated_ranges += u64::from(allocator.reachable_voters(range) < factor);
            counts.unavailable_ranges += u64::from(!allocator.has_quorum(range));
            counts.draining_ranges +=
                u64::from(range.replicas().any(|id| allocator.is_draining(id)));
        }
        counts
    }
}
