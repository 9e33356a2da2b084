//! The coordinator's next command.

use std::time::Duration;

use quorate_multi_raft_core::metadata::Effect;

use super::{Coordinator, Output, edit};
use crate::message::Report;
use crate::metadata::{Change, Checkpoint, Completion, MERGE_LEVEL, Merge};

impl Coordinator {
    pub(super) fn decide(
        &mut self,
        now: Duration,
        out: &mut Vec<Effect<Output>>,
    ) -> Option<Change> {
        if let Some(change) = self.requested_change() {
            return Some(change);
        }
        if !self.has_job() {
            return None;
        }
        if let Some(completion) = self.completion(now) {
            return Some(Change::Complete(completion));
        }
        if let Some(reason) = self.restart_reason(now) {
            if !self.has_heard_all(now) {
                return None;
            }
            let assignment = self.recovery_assignment()?;
            out.push(Effect::Output(Output::Restarting(reason)));
            return Some(Change::Restart(assignment));
        }
        let mut bases = self
            .members
            .live()
            .filter_map(|report| report.base.as_ref());
        // A base may finish after its holders were reported as no longer needed.
        let base = bases
            .find(|base| self.metadata.accepts_base(base) && base.is_held_by(&self.holders("")));
        base.cloned()
            .map(Change::AddBase)
            .or_else(|| self.finished_merge().map(Change::MergeDeltas))
            .or_else(|| self.requested_lowering().map(Change::LowerWatermark))
            .or_else(|| self.barrier(now))
    }

    fn finished_merge(&self) -> Option<Merge> {
        let reports = self
            .members
            .live()
            .filter(|_| self.group_level >= MERGE_LEVEL);
        let mut merges = reports.filter_map(|report| report.merge.as_ref());
        let merge = merges
            .find(|it| self.metadata.accepts_merge(it) && it.delta.is_held_by(&self.holders("")));
        merge.cloned()
    }

    pub(super) fn has_job(&self) -> bool {
        self.metadata.is_configured && !self.job.sql.trim().is_empty()
    }

    /// Whether the members that have not reported can be taken as failed.
    pub(super) fn has_heard_all(&self, now: Duration) -> bool {
        let staying = self
            .members
            .live()
            .filter(|report| self.stays(&report.name));
        self.members.is_settled(now)
            || staying.count() == self.job.replicas as usize
                && self
                    .metadata
                    .participants()
                    .all(|owner| self.members.get(&owner.name).is_some())
    }

    fn requested_change(&mut self) -> Option<Change> {
        let edited = edit::apply(
            &self.metadata,
            self.requested_job.as_ref()?,
            &self.config,
            self.group_level,
        );
        if edited == *self.metadata {
            self.refused_job = self
                .requested_job
                .take()
                .filter(|_| edited.refusal.is_some());
            return None;
        }
        Some(Change::Replace(Box::new(edited)))
    }

    fn restart_reason(&self, now: Duration) -> Option<String> {
        if self.metadata.assignment.owners.is_empty() {
            return Some("the job is new or was edited".into());
        }
        let is_halted = self
            .reports()
            .flat_map(|it| &it.problems)
            .any(|problem| problem.halts);
        // Without checkpoints, no key group can move at a barrier.
        let is_blocked = is_halted
            || now
                > self.checkpoint_due().max(self.completed_at) + self.config.failure_timeout() * 3;
        self.metadata.participants().find_map(|owner| {
            let name = &owner.name;
            let Some(report) = self.members.get(name) else {
                let has_failed = self.members.silence(name, now) >= self.config.failure_timeout();
                return has_failed.then(|| format!("{name} is unreachable"));
            };
            if report.incarnation != owner.incarnation {
                return Some(format!("{name} has restarted"));
            }
            if is_blocked && !self.can_recover(report) && !self.eligible().is_empty() {
                return Some(format!("{name} leaves while the job takes no checkpoints"));
            }
            let unreadable = self.members.of_owner(owner)?.unreadable;
            let has_copy = |other: &Report| {
                self.can_recover(other) && self.current(other).intersects(unreadable)
            };
            self.members
                .live()
                .any(has_copy)
                .then(|| format!("{name} cannot load state that another member has"))
        })
    }

    /// Whether a member may be in a new attempt. One that is being removed may only if it has state
    /// whose files are damaged.
    pub(super) fn can_recover(&self, report: &Report) -> bool {
        let mut damaged = self
            .metadata
            .segments
            .iter()
            .filter(|segment| self.is_damaged(segment));
        self.is_eligible(report)
            || !report.progress.is_draining
                && damaged.any(|segment| segment.groups.intersects(self.current(report)))
    }

    /// The reports of the workers of the current epoch.
    pub(super) fn reports(&self) -> impl Iterator<Item = &Report> {
        self.metadata
            .assignment
            .owners
            .iter()
            .filter_map(|owner| self.members.of_owner(owner))
    }

    /// Completes the checkpoint once the workers on both sides of its barrier have acknowledged it.
    fn completion(&self, now: Duration) -> Option<Completion> {
        self.metadata.barrier.as_ref()?;
        let previous = self.metadata.checkpoint.epoch;
        let mut checkpoint = Checkpoint {
            epoch: previous + 1,
            attempt: self.metadata.attempt,
            duration_ms: self.begun_at.map_or(0, |at| (now - at).as_millis() as u64),
            ..Checkpoint::default()
        };
        let (mut deltas, mut min_epoch) = (Vec::new(), previous);
        for owner in self.metadata.participants() {
            let report = self.members.of_owner(owner)?;
            let delta = report
                .delta
                .as_ref()
                .filter(|delta| delta.epoch == checkpoint.epoch)?;
            checkpoint.time_ms = checkpoint.time_ms.max(report.unix_ms);
            min_epoch = min_epoch.min(report.base_epoch.unwrap_or(previous));
            if delta.files > 0 && !deltas.contains(delta) {
                checkpoint.bytes += delta.bytes;
                deltas.push(delta.clone());
            }
        }
        Some(Completion {
            checkpoint,
            deltas,
            min_epoch,
        })
    }

    /// When the next periodic checkpoint begins. The first one of an attempt does not wait.
    pub(super) fn checkpoint_due(&self) -> Duration {
        let interval = Duration::from_millis(self.job.checkpoint_interval_ms);
        self.begun_at.map_or(Duration::ZERO, |at| at + interval)
    }

    /// Begins a checkpoint when one is due or requested, or when key groups are ready to move.
    fn barrier(&self, now: Duration) -> Option<Change> {
        let (assignment, epoch) = (&self.metadata.assignment, self.metadata.checkpoint.epoch);
        let ready = self
            .reports()
            .filter(|it| it.progress.is_ready && it.progress.epoch == epoch);
        if self.metadata.barrier.is_some() || ready.count() < assignment.owners.len() {
            return None;
        }
        let target = self.target(now);
        let next = self.ready_moves(&target);
        let is_recent = now < self.completed_at + self.config.heartbeat_interval * 2;
        if next != target && is_recent {
            // Back-to-back checkpoints would keep the new owners from catching up.
            return None;
        }
        let is_requested = self
            .members
            .live()
            .any(|report| report.progress.wanted_epoch > epoch)
            || self.is_lowering();
        (next != *assignment || is_requested || now >= self.checkpoint_due())
            .then_some(Change::Begin(next))
    }
}
