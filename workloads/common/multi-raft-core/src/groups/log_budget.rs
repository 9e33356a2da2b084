//! Bounds the memory of all Raft logs together. The groups that compact share one flush of the
//! state store, which runs beside the applies.

use std::collections::BTreeMap;

use quorate_raft::{Index, Now};

use super::Groups;
use crate::io::Effect;
use crate::types::GroupId;
use crate::work::Task;

/// The sizes of the in-memory logs, and the flush in progress.
#[derive(Debug, Default)]
pub(super) struct LogBudget {
    /// Only groups whose log is not empty.
    bytes: BTreeMap<GroupId, u64>,
    total_bytes: u64,
    /// Unapplied entries cannot be dropped, so a pass may free nothing. This spaces the passes.
    next_pass: Now,
    /// The applied index of each waiting group when the flush began.
    flushing: Option<BTreeMap<GroupId, Index>>,
}

impl LogBudget {
    pub(super) fn set_bytes(&mut self, group: GroupId, bytes: u64) {
        let before = if bytes == 0 {
            self.bytes.remove(&group)
        } else {
            self.bytes.insert(group, bytes)
        };
        self.total_bytes = self.total_bytes + bytes - before.unwrap_or(0);
    }
}

impl Groups {
    /// The size of all in-memory Raft logs in bytes.
    pub fn log_bytes(&self) -> u64 {
        self.log_budget.total_bytes
    }

    /// Halves every log if they exceed the budget together.
    pub(super) fn enforce_log_budget(&mut self, now: Now) {
        let (budget, config) = (&mut self.log_budget, &self.shared.config);
        let is_exceeded =
            config.metadata_group.is_some() && budget.total_bytes > config.max_log_bytes;
        if !is_exceeded || budget.flushing.is_some() || now < budget.next_pass {
            return;
        }
        budget.next_pass = now + config.heartbeat_interval;
        for id in budget.bytes.keys() {
            if let Some(group) = self.groups.get_mut(id) {
                group.halve_log();
                self.touched.insert(*id);
            }
        }
    }

    pub(super) fn start_store_flush(&mut self, out: &mut Vec<Effect>) {
        if let Some(group) = self.shared.config.metadata_group
            && self.log_budget.flushing.is_none()
            && !self.shared.flush_requests.is_empty()
        {
            let waiting = std::mem::take(&mut self.shared.flush_requests);
            let applied = |id| (id, self.groups[&id].raft().applied());
            self.log_budget.flushing = Some(waiting.into_iter().map(applied).collect());
            out.push(Effect::Task {
                group,
                task: Task::FlushStore,
            });
        }
    }

    pub(super) fn store_flushed(&mut self, now: Now, out: &mut Vec<Effect>) {
        for (id, applied) in self
            .log_budget
            .flushing
            .take()
            .expect("a flush was started")
        {
            self.with_group(id, now, out, |group, ctx| group.flushed(applied, ctx));
        }
    }

    pub(super) fn cancel_store_flush(&mut self, group: GroupId) {
        self.shared.flush_requests.remove(&group);
        if let Some(flushing) = &mut self.log_budget.flushing {
            flushing.remove(&group);
        }
    }
}
