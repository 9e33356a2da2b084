//! Schedules a Raft group's disk tasks (apply, flush, snapshot install) and handles their results.

use quorate_raft::{Entry, Index, Input as CoreInput, MemberId, SnapshotMeta, Term};

use super::{Group, send_config};
use crate::apply::removed_members;
use crate::message::PeerBody;
use crate::planted::planted;
use crate::request::{Refused, Reply};
use crate::step_context::StepContext;
use crate::types::Outcome;
use crate::work::{Task, TaskKind, TaskResult};

impl Group {
    /// Starts the next task of the state queue unless one is running.
    pub(super) fn schedule_state_task(&mut self, ctx: &mut StepContext<'_>) {
        self.flush_wanted |= self.compaction.begin_flush(&ctx.shared.config);
        if ctx.shared.config.metadata_group.is_some() && std::mem::take(&mut self.flush_wanted) {
            ctx.shared.flush_requests.insert(ctx.group);
        }
        if self.state_busy {
            return;
        }
        // Another leader has sent the entries instead.
        let incomplete = self.receiver.incomplete();
        if incomplete.is_some_and(|snapshot| snapshot.meta.index <= self.raft.applied()) {
            self.receiver.end();
        }
        if let Some(snapshot) = self.receiver.complete() {
            if self.raft.wants_snapshot(&snapshot.meta) {
                self.state_busy = true;
                let install = self
                    .receiver
                    .install()
                    .map(|snapshot| Task::Install { snapshot });
                return install.into_iter().for_each(|task| ctx.task(task));
            }
            if let Some((to, snapshot)) = self.receiver.end() {
                self.send(
                    to,
                    PeerBody::SnapshotWant {
                        snapshot,
                        offset: None,
                    },
                    None,
                    ctx,
                );
            }
        }
        if std::mem::take(&mut self.flush_wanted) {
            if planted!(CompactsBeyondDurable) {
                return self.flushed(self.raft.applied(), ctx);
            }
            self.state_busy = true;
            return ctx.task(Task::Flush {
                applied: self.raft.applied(),
            });
        }
        self.schedule_apply(ctx);
    }

    pub(super) fn schedule_apply(&mut self, ctx: &mut StepContext<'_>) {
        if !self.queue.is_empty() {
            self.state_busy = true;
            let count = self.queue.len().min(ctx.shared.config.max_apply_entries);
            let entries: Vec<Entry> = self.queue.drain(..count).collect();
            self.compaction.applying(&entries, &ctx.shared.config);
            ctx.task(Task::Apply(entries));
        }
    }

    /// Handles a task result.
    pub(crate) fn done(&mut self, result: TaskResult, ctx: &mut StepContext<'_>) {
        match result {
            TaskResult::Applied {
                index,
                level,
                outcomes,
                notified,
                remaining,
                ..
            } => {
                if notified {
                    ctx.replica_changed();
                }
                self.set_level(level, ctx);
                self.applied(index, outcomes, remaining, ctx);
            }
            TaskResult::Flushed { applied } => {
                self.state_busy = false;
                self.on_state_progress(ctx);
                self.flushed(applied, ctx);
            }
            TaskResult::SnapshotTaken(file) => {
                let actions = self.sender.taken(file, ctx.now, send_config(ctx));
                self.send_snapshots(actions, ctx);
                self.snapshot_written(&Reply::Done, ctx);
            }
            TaskResult::ChunkRead {
                to,
                snapshot,
                offset,
                data,
            } => {
                let actions = self
                    .sender
                    .read(to, &snapshot, offset, data, send_config(ctx));
                self.send_snapshots(actions, ctx);
            }
            TaskResult::PartOpened { snapshot, have, .. } => {
                let action = self.receiver.opened(&snapshot, have);
                self.receive_snapshots(action, ctx);
            }
            TaskResult::PartWritten { snapshot, have } => {
                let actions = self.receiver.written(&snapshot, have);
                self.receive_snapshots(actions, ctx);
            }
            TaskResult::Installed {
                meta,
                removed,
                level,
            } => {
                self.set_level(level, ctx);
                self.installed(meta, removed, ctx);
            }
            TaskResult::OffloadedWritten { file, blocks } => {
                self.offloaded_written(file, blocks, ctx)
            }
            TaskResult::OffloadedRead { to, entries } => {
                ctx.shared.catch_up_stats.offloaded_entries_read += entries.len() as u64;
                self.step_raft(CoreInput::Fetched { to, entries }, ctx);
            }
            TaskResult::BadSnapshot { .. } => {
                self.state_busy = false;
                self.receiver.end();
            }
            TaskResult::Removed | TaskResult::MarkedRemoved | TaskResult::QuarantineFailed(_) => {}
            TaskResult::CutRequested(..) => unreachable!("only a damaged member cuts its log"),
            TaskResult::Failed { task, why } => self.failed(task, &why, ctx),
            TaskResult::StoreFlushed
            | TaskResult::Destroyed
            | TaskResult::Fatal(_)
            | TaskResult::Unusable(_)
            | TaskResult::Unsupported(_) => unreachable!("`Groups` handles this result"),
        }
    }

    /// Handles the progress of a task that writes or installs a snapshot.
    pub(crate) fn task_progressed(&mut self, task: TaskKind, bytes: u64, ctx: &StepContext<'_>) {
        if task == TaskKind::Install {
            return self.receiver.installing(bytes);
        }
        for follower in self.sender.writing(bytes) {
            self.holds.progressed(follower, ctx.now);
        }
    }

    fn applied(
        &mut self,
        index: Index,
        outcomes: Vec<(Index, Term, Outcome)>,
        remaining: Vec<Entry>,
        ctx: &mut StepContext<'_>,
    ) {
        self.state_busy = !remaining.is_empty();
        if self.state_busy {
            ctx.task(Task::Apply(remaining));
        }
        self.on_state_progress(ctx);
        self.step_raft(CoreInput::Applied(index), ctx);
        for (index, term, outcome) in outcomes {
            let addressed_reply =
                self.requests
                    .applied(ctx.shared, index, term, || Reply::Outcome {
                        index,
                        outcome,
                    });
            self.send_replies(addressed_reply, ctx);
        }
        while let Some((at, configuration)) = self.upcoming.pop_front_if(|(at, _)| *at <= index) {
            if self.is_data {
                self.notify_removed(at, &configuration, ctx);
            } else {
                self.removed
                    .extend(removed_members(&self.configuration, &configuration));
            }
            ctx.replica_changed();
            self.configuration_index = at;
            self.configuration = configuration;
            if self.configuration.outgoing.is_empty() {
                let done = self.requests.settled(ctx.shared, at);
                self.send_replies(done, ctx);
            }
        }
        self.release_reads(ctx);
        self.self_removed |= self.removed.contains(&ctx.shared.id);
    }

    /// Reports apply progress to the health monitor.
    fn on_state_progress(&mut self, ctx: &mut StepContext<'_>) {
        if std::mem::replace(&mut self.apply_pending, !self.queue.is_empty()) {
            ctx.shared.health.apply_progressed(self.apply_pending);
        }
    }

    /// Compacts the log after the state became durable up to `flushed`.
    pub(crate) fn flushed(&mut self, flushed: Index, ctx: &mut StepContext<'_>) {
        let (config, applied) = (&ctx.shared.config, self.raft.applied());
        let compact_to = self.compaction.flushed(flushed, applied, config);
        let before = self.raft.log_start();
        if compact_to > before.index {
            self.compact(compact_to, ctx);
        }
        let start = self.raft.log_start();
        if start != before {
            ctx.log_start(start.index, start.term);
            self.starts.push_back((ctx.shared.write, start.index));
            if self.is_data {
                self.compaction
                    .retain((self.raft.applying() - start.index) as usize);
            }
        }
        let waiters = std::mem::take(&mut self.awaiting_flush);
        if !waiters.is_empty() {
            self.awaiting_snapshot_file.extend(waiters);
            let actions = self.sender.take();
            self.send_snapshots(actions, ctx);
        }
    }

    fn installed(
        &mut self,
        meta: SnapshotMeta,
        removed: std::collections::BTreeSet<MemberId>,
        ctx: &mut StepContext<'_>,
    ) {
        self.state_busy = false;
        let index = meta.index;
        if !self.is_data {
            self.removed = removed;
        }
        self.lifecycle.early_append = None;
        self.lag = None;
        self.wake(ctx);
        while self
            .queue
            .pop_front_if(|entry| entry.index <= index)
            .is_some()
        {}
        while self.upcoming.pop_front_if(|(at, _)| *at <= index).is_some() {}
        self.on_state_progress(ctx);
        self.adopt_state(meta, ctx);
        let covered = self.requests.covered(ctx.shared, index);
        self.send_replies(covered, ctx);
        self.release_reads(ctx);
        if let Some((to, snapshot)) = self.receiver.end() {
            let offset = Some(snapshot.size);
            self.send(to, PeerBody::SnapshotWant { snapshot, offset }, None, ctx);
        }
        self.self_removed |= self.removed.contains(&ctx.shared.id);
    }

    /// Moves the group to a state that is durable in the store.
    pub(super) fn adopt_state(&mut self, meta: SnapshotMeta, ctx: &mut StepContext<'_>) {
        if self.is_uninitialized() {
            // The election timer did not run, and may be long overdue.
            self.raft.resume(ctx.now, ctx.now);
        }
        self.configuration = meta.configuration.clone();
        self.configuration_index = meta.configuration_index;
        self.compaction.installed(meta.index);
        self.step_raft(CoreInput::Installed(meta), ctx);
        ctx.replica_changed();
    }

    fn failed(&mut self, task: TaskKind, why: &str, ctx: &mut StepContext<'_>) {
        match task {
            TaskKind::TakeSnapshot => {
                let actions = self.sender.not_taken(ctx.now, send_config(ctx));
                self.send_snapshots(actions, ctx);
                let refused = Refused::Busy(format!("the snapshot could not be written: {why}"));
                self.snapshot_written(&Reply::Refused(refused), ctx);
            }
            TaskKind::ReadChunk(to) => {
                let actions = self.sender.unreadable(to);
                self.send_snapshots(actions, ctx);
            }
            TaskKind::OpenPart | TaskKind::WritePart => self.receiver.failed(),
            TaskKind::WriteOffloaded(file) => {
                self.offloaded_lost(file, ctx);
                ctx.task(Task::RemoveOffloaded { file });
            }
            TaskKind::ReadOffloaded(to, file) => {
                self.offloaded_lost(file, ctx);
                self.fetch_failed(to, ctx);
            }
            // The first four never fail this way. The others leave nothing that is not redone later.
            TaskKind::Apply
            | TaskKind::Flush
            | TaskKind::Install
            | TaskKind::Destroy
            | TaskKind::RemoveSnapshot
            | TaskKind::RemoveOffloaded
            | TaskKind::MarkRemoved
            | TaskKind::Quarantine => {}
        }
    }

    fn snapshot_written(&mut self, reply: &Reply, ctx: &mut StepContext<'_>) {
        for correlation_id in std::mem::take(&mut self.awaiting_snapshot_file) {
            ctx.shared.release(0);
            ctx.reply(correlation_id, reply.clone());
        }
    }
}
