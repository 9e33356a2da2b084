//! Sums the workers' reports into the job's status.

use std::time::Duration;

use quorate_wire::MemberProblem;
use quorate_wire::stream_processor::{
    BAD_RECORD, CHECKPOINT_FAILED, CONNECTOR_FAILED, INCOMPATIBLE_SQL, JobPhase, JobStatus,
};

use super::Coordinator;
use super::replication::Replication;
use crate::message::{Problem, Report};
use crate::metadata::ordinal;

impl Coordinator {
    pub(super) fn job_status(&self, replication: &Replication, now: Duration) -> JobStatus {
        let metadata = &self.metadata;
        let balanced = self.balanced(&self.eligible()).owners;
        let moving = balanced
            .iter()
            .map(|owner| owner.groups - metadata.assignment.groups_of(&owner.name));
        let in_use = metadata
            .participants()
            .filter_map(|owner| Some(ordinal(&owner.name)? + 1));
        let readers = || self.reports().filter(|it| it.watermark_held_by.is_some());
        let slowest = readers()
            .filter(|it| !it.is_idle)
            .min_by_key(|it| it.watermark_ms)
            .or_else(|| readers().max_by_key(|it| it.watermark_ms));
        let reported = self.members.live().flat_map(|it| &it.problems);
        let connector_problems = reported.filter(|it| it.code == CONNECTOR_FAILED);
        JobStatus {
            generation: if metadata.is_configured {
                self.job.generation
            } else {
                0
            },
            phase: self.phase(now),
            problems: self.problems(now),
            // An outage on any worker takes precedence.
            awaits_topic: connector_problems.map(|it| it.awaits_topic).min() == Some(true),
            attempt: metadata.attempt,
            needed: in_use.fold(self.job.replicas.max(replication.needed), u32::max),
            moving_key_groups: moving.map(|groups| groups.len()).sum(),
            required_members: replication.required.iter().cloned().collect(),
            lag_records: self.reports().map(|it| it.lag_records).sum(),
            late_records: self.members.live().map(|it| it.late_records).sum(),
            undecodable_records: self.members.live().map(|it| it.undecodable_records).sum(),
            last_checkpoint: (metadata.checkpoint.time_ms != 0)
                .then(|| metadata.checkpoint.status()),
            watermark_ms: slowest
                .map(|it| it.watermark_ms)
                .filter(|time| *time != i64::MIN),
            watermark_held_by: slowest.and_then(|it| it.watermark_held_by.clone()),
        }
    }

    fn phase(&self, now: Duration) -> JobPhase {
        let owners = &self.metadata.assignment.owners;
        let halts = || {
            self.reports()
                .flat_map(|it| &it.problems)
                .filter(|problem| problem.halts)
        };
        // A change of the leader interrupts nothing, although the new one has no reports yet.
        let was_running = !self.members.is_settled(now)
            && self.metadata.checkpoint.attempt == self.metadata.attempt;
        let is_restored = |owner| {
            self.members
                .of_owner(owner)
                .map_or(was_running, |it| it.progress.is_restored)
        };
        if owners.is_empty() || self.irreplaceable_owner(now).is_some() {
            JobPhase::Pending
        } else if halts().any(|problem| problem.code != BAD_RECORD) {
            JobPhase::Stopped
        } else if halts().next().is_some() {
            JobPhase::Paused
        } else if !owners.iter().all(is_restored) {
            JobPhase::Restoring
        } else if self.reports().filter(|it| it.progress.is_finished).count() == owners.len() {
            JobPhase::Finished
        } else {
            JobPhase::Running
        }
    }

    /// A silent worker whose key groups no other member can take.
    fn irreplaceable_owner(&self, now: Duration) -> Option<&str> {
        let mut names = self.metadata.assignment.owners.iter().map(|it| &*it.name);
        names
            .find(|name| self.members.silence(name, now) >= self.config.failure_timeout())
            .filter(|_| self.eligible().is_empty())
    }

    /// Names a worker that holds up the checkpoints, since it cannot report that itself.
    fn blocking_worker(&self, now: Duration) -> Option<Problem> {
        let long = self.config.failure_timeout() * 2;
        let busy = self
            .reports()
            .find(|it| it.busy_ms > long.as_millis() as u64);
        let message = if let Some(name) = self.irreplaceable_owner(now) {
            format!(
                "the worker on {name} is unreachable or makes no progress, and no other member \
                 can take over; check its log and its disk"
            )
        } else {
            format!(
                "checkpoints wait for {}, which has been busy with one row or timer for over {} s \
                 and is making progress",
                busy?.name,
                long.as_secs()
            )
        };
        Some(Problem {
            code: CHECKPOINT_FAILED.into(),
            message,
            ..Problem::default()
        })
    }

    /// Whether two workers cannot hear each other only because one of them is busy or has failed.
    fn is_explained(&self, reporter: &Report, problem: &Problem, now: Duration) -> bool {
        problem.silent_peer.as_ref().is_some_and(|peer| {
            self.members.get(peer).is_none()
                || self.members.is_busy(peer, now)
                || self.members.is_busy(&reporter.name, now)
        })
    }

    /// One problem of each code, starting with those that halt the job.
    fn problems(&self, now: Duration) -> Vec<MemberProblem> {
        let blocking = self.blocking_worker(now);
        let reported = self.members.live().flat_map(|report| {
            let problems = report.problems.iter();
            problems.filter(move |problem| !self.is_explained(report, problem, now))
        });
        let mut reported: Vec<_> = reported.chain(&blocking).collect();
        reported.sort_by_key(|problem| (!problem.halts, &problem.code, problem.awaits_topic));
        reported.dedup_by_key(|problem| &problem.code);
        let reported = reported
            .iter()
            .map(|problem| (&*problem.code, &problem.message));
        let refusal = self
            .metadata
            .refusal
            .iter()
            .map(|message| (INCOMPATIBLE_SQL, message));
        reported
            .chain(refusal)
            .map(|(code, message)| MemberProblem {
                code: code.into(),
                message: message.clone(),
            })
            .chain(self.watermark_ahead())
            .chain(self.all_input_late())
            .chain(self.drops.problems())
            .collect()
    }
}
