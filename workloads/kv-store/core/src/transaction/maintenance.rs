//! A range leader's background checks: expired values, and abandoned transactions and backups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_multi_raft_core::{GroupId, read_state};
use quorate_raft::Now;
use quorate_store::StateError;

use super::config::Config;
use super::resolver::Resolution;
use crate::context::Context;
use crate::range::{BackupPosition, Op, RangeView, TransactionId};

/// An idle range is checked at doubling delays, up to this many maintenance intervals. Checks never
/// stop: a new leader applies its predecessor's entries without notice, and the wall clock can jump.
const MAX_BACKOFF: u32 = 128;

/// Work that a check has found.
#[derive(Debug)]
pub(super) enum Job {
    /// A write, to be completed with [`Maintenance::on_done`].
    Write(GroupId, Op),
    Recover(Resolution),
}

#[derive(Debug)]
pub(super) struct Maintenance {
    config: Config,
    ranges: BTreeMap<GroupId, LedRange>,
    timers: BTreeSet<(Now, GroupId)>,
}

#[derive(Debug, Default)]
struct LedRange {
    due: Option<Now>,
    backoff: u32,
    is_writing: bool,
    next_transaction_check: Now,
    /// When each open transaction was first seen or last recovered.
    transactions: BTreeMap<TransactionId, Now>,
}

impl Maintenance {
    pub fn new(config: Config) -> Self {
        Self {
            config,
            ranges: BTreeMap::new(),
            timers: BTreeSet::new(),
        }
    }

    /// Schedules a check of a range that may have changed.
    pub fn on_changed(&mut self, group: GroupId, now: Now) {
        self.ranges.entry(group).or_default().backoff = 1;
        self.schedule(group, now + self.config.maintenance_interval);
    }

    pub fn on_done(&mut self, group: GroupId) {
        self.ranges
            .entry(group)
            .and_modify(|range| range.is_writing = false);
    }

    fn schedule(&mut self, group: GroupId, at: Now) {
        let due = &mut self
            .ranges
            .get_mut(&group)
            .expect("the range is tracked")
            .due;
        if due.is_none_or(|due| at < due) {
            if let Some(later) = due.replace(at) {
                self.timers.remove(&(later, group));
            }
            self.timers.insert((at, group));
        }
    }

    pub fn tick(&mut self, ctx: &Context) -> Result<Vec<Job>, StateError> {
        let mut jobs = Vec::new();
        while let Some(&(due, group)) = self.timers.first()
            && due <= ctx.now
        {
            self.timers.pop_first();
            let mut range = self.ranges.remove(&group).expect("a timer has a range");
            if ctx.is_leader(group)
                && ctx.replicas[&group].descriptor.is_some()
                && let Some(store) = read_state(&*ctx.state, group)?
                && let Some(view) = RangeView::open(&*store, group)?
            {
                let delay = range.check(&view, &self.config, ctx, &mut jobs)?;
                range.due = None;
                self.ranges.insert(group, range);
                self.schedule(group, ctx.now + delay.max(self.config.maintenance_interval));
            }
        }
        Ok(jobs)
    }
}

impl LedRange {
    /// Returns the delay until the next check.
    fn check(
        &mut self,
        view: &RangeView<'_>,
        config: &Config,
        ctx: &Context,
        jobs: &mut Vec<Job>,
    ) -> Result<Duration, StateError> {
        let state = &view.state;
        self.backoff = MAX_BACKOFF.min(self.backoff * 2);
        let mut delay = config.maintenance_interval * self.backoff;
        if state.is_sealed {
            return Ok(delay);
        }
        let key = state.descriptor.start.clone();
        let expiry = state.next_expiry_ms.map(Duration::from_millis);
        let backup_end = state
            .backup_started_ms
            .filter(|_| !ctx.is_running(state.backup_epoch))
            .map(|ms| Duration::from_millis(ms) + config.backup_timeout);
        let end_backup = Op::EndBackup(BackupPosition {
            key: key.clone(),
            epoch: state.backup_epoch,
        });
        for (time, op) in [(backup_end, end_backup), (expiry, Op::Expire(key))] {
            let Some(time) = time else { continue };
            delay = delay.min(time.saturating_sub(ctx.wall));
            if time <= ctx.wall && !self.is_writing {
                self.is_writing = true;
                jobs.push(Job::Write(state.descriptor.id, op));
            }
        }
        if state.intents == 0 && state.transactions == 0 {
            self.transactions.clear();
            return Ok(delay);
        }
        if ctx.now >= self.next_transaction_check {
            self.next_transaction_check = ctx.now + config.transaction_timeout / 4;
            self.recover(view, config, ctx, jobs)?;
        }
        Ok(delay.min(self.next_transaction_check - ctx.now))
    }

    fn recover(
        &mut self,
        view: &RangeView<'_>,
        config: &Config,
        ctx: &Context,
        jobs: &mut Vec<Job>,
    ) -> Result<(), StateError> {
        let now = ctx.now;
        let earlier = std::mem::take(&mut self.transactions);
        for (id, record) in view.transactions()? {
            let keys = record.keys;
            let mut since = earlier.get(&id).copied().unwrap_or(now);
            let timeout =
                config.transaction_timeout + config.request_timeout * record.extra_timeouts;
            if now - since >= timeout && !ctx.is_running(id.nonce) {
                since = now;
                jobs.push(Job::Recover(
                    if view.state.descriptor.contains(&id.primary) {
                        Resolution::abort(id.clone(), keys)
                    } else {
                        Resolution::inquire(id.clone(), keys)
                    },
                ));
            }
            self.transactions.insert(id, since);
        }
        Ok(())
    }
}
