//! Compacts a leader's log around the followers that catch up, and serves them the offloaded entries.

use quorate_raft::{Index, Input as CoreInput, MemberId, Role};

use super::Group;
use crate::log_hold::{AbortReason, HoldTimeouts};
use crate::offloaded_log::Block;
use crate::step_context::StepContext;
use crate::work::Task;

/// A data group's silent follower loses its snapshot after this many election timeouts, because
/// other groups wait for the slot.
const SLOT_SILENCE_TIMEOUTS: u32 = 15;

impl Group {
    /// Compacts the log up to `cut`, and offloads the entries that followers hold.
    pub(super) fn compact(&mut self, cut: Index, ctx: &mut StepContext<'_>) {
        self.hold_lagging_followers(cut, ctx);
        let is_full = ctx.shared.health.is_full();
        let hold = self.holds.lowest().filter(|_| !is_full);
        self.step_raft(CoreInput::Compact(cut.min(hold.unwrap_or(cut))), ctx);
        let entries = self.raft.offload(cut);
        if entries.is_empty() {
            return;
        }
        let file = ctx.shared.next_request_id();
        self.offloaded.push(file, &entries);
        ctx.task(Task::WriteOffloaded {
            file,
            entries,
            block_bytes: ctx.shared.config.max_append_bytes,
            total_bytes: self.offloaded.bytes_after(self.raft.offloaded_start()),
        });
    }

    fn hold_lagging_followers(&mut self, cut: Index, ctx: &mut StepContext<'_>) {
        let (start, max_bytes) = (self.raft.offloaded_start(), ctx.shared.max_lag_bytes);
        // A follower that has not responded in this term, such as the previous leader, probably has
        // the entries of earlier terms.
        let is_new_leader = self.raft.log_start().term < self.raft.term();
        for follower in self.raft.progress() {
            if follower.needs_snapshot {
                continue;
            }
            let has_start = follower.matched >= start || (follower.matched == 0 && is_new_leader);
            if follower.matched >= cut && follower.caught_up {
                self.holds.release(follower.id);
            } else if follower.matched < cut && has_start && max_bytes > 0 {
                let index = follower.matched.max(start);
                self.holds.hold_for_lag(follower.id, index, ctx.now);
            }
        }
        let is_too_old = |index| self.offloaded.bytes_after(index) > max_bytes;
        for follower in self.holds.release_lagging(is_too_old) {
            self.report_abort(follower, AbortReason::TooFarBehind, ctx);
        }
    }

    /// Ends the holds that are over, with their snapshots, and removes the files that no hold needs.
    pub(super) fn update_holds(&mut self, ctx: &mut StepContext<'_>) {
        if self.holds.lowest().is_none() && self.offloaded.is_empty() {
            return;
        }
        let log_start = self.raft.log_start().index;
        if ctx.shared.health.is_full() || self.raft.role() != Role::Leader {
            self.step_raft(CoreInput::Compact(log_start), ctx);
        }
        let config = &ctx.shared.config;
        let timeouts = HoldTimeouts {
            stall: config.catch_up_timeout,
            silence: if self.is_data {
                config.election_timeout * SLOT_SILENCE_TIMEOUTS
            } else {
                config.catch_up_timeout
            },
        };
        let log = (self.raft.offloaded_start(), self.raft.last_index());
        let followers = self.raft.progress();
        for (follower, reason) in self.holds.update(&followers, log, ctx.now, timeouts) {
            if let Some(reason) = reason {
                self.report_abort(follower, reason, ctx);
            }
            let action = self.sender.abort(follower);
            self.send_snapshots(action.into_iter().collect(), ctx);
        }
        let needed = log_start.min(self.holds.lowest().unwrap_or(log_start));
        self.release_offloaded(needed, ctx);
    }

    /// Drops the offloaded entries up to `index`.
    pub(super) fn release_offloaded(&mut self, index: Index, ctx: &mut StepContext<'_>) {
        self.step_raft(CoreInput::Compact(index), ctx);
        let (files, waiting) = self.offloaded.release(self.raft.offloaded_start());
        for file in files {
            ctx.task(Task::RemoveOffloaded { file });
        }
        for to in waiting {
            self.fetch_failed(to, ctx);
        }
    }

    /// Reads the block that holds a follower's next entry.
    pub(super) fn fetch(&mut self, to: MemberId, from: Index, ctx: &mut StepContext<'_>) {
        if from <= self.raft.offloaded_start() {
            return self.fetch_failed(to, ctx);
        }
        if let Some((file, block)) = self.offloaded.find(to, from) {
            ctx.task(Task::ReadOffloaded { to, file, block });
        }
    }

    pub(super) fn fetch_failed(&mut self, to: MemberId, ctx: &mut StepContext<'_>) {
        let entries = Vec::new();
        self.step_raft(CoreInput::Fetched { to, entries }, ctx);
    }

    pub(super) fn offloaded_written(
        &mut self,
        file: u64,
        blocks: Vec<Block>,
        ctx: &mut StepContext<'_>,
    ) {
        let Some(waiting) = self.offloaded.written(file, blocks) else {
            return ctx.task(Task::RemoveOffloaded { file });
        };
        for (to, from) in waiting {
            self.fetch(to, from, ctx);
        }
    }

    /// Drops a file that cannot be written or read, and those before it.
    pub(super) fn offloaded_lost(&mut self, file: u64, ctx: &mut StepContext<'_>) {
        if let Some(last) = self.offloaded.last_of(file) {
            self.release_offloaded(last, ctx);
        }
    }

    fn report_abort(&self, follower: MemberId, reason: AbortReason, ctx: &mut StepContext<'_>) {
        let name = self.member_address(follower).map(|it| it.name.clone());
        let stats = &mut ctx.shared.catch_up_stats;
        *stats.aborted.entry(reason).or_default() += 1;
        stats.last_aborted = Some((ctx.group, name.unwrap_or_default(), reason));
    }
}
