//! The coordinator's next command.

use std::time::Duration;

use quorate_multi_raft_core::metadata::Effect;

use super::{Coordinator, Output, edit};
use crate::message::Report;
use crate::metadata::{Assignment, Change, Checkpoint, Completion, Merge, Owner};
use crate::planted::planted;

/// A member that leaves waits this many failure timeouts for a checkpoint.
const BLOCKED_TIMEOUTS: u32 = 3;
/// A checkpoint waits this many for a new owner that loads the latest deltas. It is less, so that
/// the wait starts no new attempt.
const CATCH_UP_TIMEOUTS: u32 = BLOCKED_TIMEOUTS - 1;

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
        let mut merges = self
            .members
            .live()
            .filter_map(|report| report.merge.as_ref());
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
        let edited = edit::apply(&self.metadata, self.requested_job.as_ref()?, &self.config);
        if edited == *self.metadata {
            self.requested_job = None;
            return None;
        }
        Some(Change::Replace(Box::new(edited)))
    }

    fn restart_reason(&self, now: Duration) -> Option<String> {
        if self.metadata.assignment.owners.is_empty() {
            return Some("the job is new or was edited".into());
        }
        if !self.metadata.assignment.is_supported() {
            return Some("the job runs at feature level 1".into());
        }
        let is_halted = self
            .reports()
            .flat_map(|it| &it.problems)
            .any(|problem| problem.halts);
        // Without checkpoints, no key group can move at a barrier.
        let is_blocked = is_halted
            || now
                > self.checkpoint_due().max(self.completed_at)
                    + self.config.failure_timeout() * BLOCKED_TIMEOUTS;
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

    /// How long after a checkpoint the next one waits for the new owners in `target`. It does not
    /// wait for a first load, which takes as long as the state is large.
    fn catch_up_time(&self, target: &Assignment) -> Duration {
        let is_catching_up = |owner: &Owner| {
            let moving = owner.groups - self.metadata.assignment.groups_of(&owner.name);
            let report = self.members.get(&owner.name);
            report.is_some_and(|it| it.progress.catching_up.intersects(moving))
        };
        let mut waits = target.owners.iter().any(is_catching_up);
        if planted!(MoveDoesNotWaitForLoad) {
            waits = false;
        }
        if waits {
            self.config.failure_timeout() * CATCH_UP_TIMEOUTS
        } else {
            self.config.heartbeat_interval * 2
        }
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
        if next != target && now < self.completed_at + self.catch_up_time(&target) {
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::Config;
    use crate::group_set::GroupSet;
    use crate::message::Progress;
    use crate::metadata::Metadata;

    /// When the next checkpoint begins after one at time 0, while member 1 loads key groups of
    /// member 0.
    fn next_barrier_ms(catching_up: GroupSet) -> Option<u64> {
        let mut coordinator = Coordinator::new(Config::new("m-0".into(), "job".into(), 1));
        let mut metadata = Metadata::default();
        metadata.assignment.owners.push(Owner {
            id: 1,
            name: "m-0".into(),
            incarnation: 0,
            groups: GroupSet::ALL,
        });
        coordinator.metadata = Arc::new(metadata);
        coordinator.job.replicas = 2;
        let owner = Progress {
            worker_id: 1,
            current: GroupSet::ALL,
            is_ready: true,
            ..Progress::default()
        };
        let follower = Progress {
            catching_up,
            ..Progress::default()
        };
        for (name, progress) in [("m-0", owner), ("m-1", follower)] {
            let report = Report {
                name: name.into(),
                sequence: 1,
                progress,
                ..Report::default()
            };
            coordinator.members.on_report(report, Duration::ZERO);
        }
        let mut times = (0..10_000).step_by(100);
        times.find(|ms| coordinator.barrier(Duration::from_millis(*ms)).is_some())
    }

    #[test]
    fn a_job_of_feature_level_1_gets_a_new_attempt_at_the_minimum_level() {
        for (level, expected) in [(0, Some(crate::MIN_FEATURE_LEVEL)), (2, None)] {
            let mut coordinator = Coordinator::new(Config::new("m-0".into(), "job".into(), 1));
            let owners = vec![Owner {
                id: 1,
                name: "m-0".into(),
                incarnation: 0,
                groups: GroupSet::ALL,
            }];
            coordinator.metadata = Arc::new(Metadata {
                is_configured: true,
                attempt: 1,
                assignment: Assignment { owners, level },
                ..Metadata::default()
            });
            coordinator.job.sql = "a script".into();
            coordinator.job.replicas = 1;
            let report = Report {
                name: "m-0".into(),
                sequence: 1,
                ..Report::default()
            };
            coordinator.members.on_report(report, Duration::ZERO);
            let restarted_at = match coordinator.decide(Duration::ZERO, &mut Vec::new()) {
                Some(Change::Restart(assignment)) => Some(assignment.level),
                _ => None,
            };
            assert_eq!(restarted_at, expected);
        }
    }

    #[test]
    fn a_checkpoint_waits_for_a_new_owner_that_lacks_only_deltas() {
        assert_eq!(next_barrier_ms(GroupSet::ALL), Some(6000));
        assert_eq!(next_barrier_ms(GroupSet::EMPTY), Some(400));
        // Key group 0 stays with its owner.
        assert_eq!(next_barrier_ms(GroupSet::of(0)), Some(400));
    }
}
