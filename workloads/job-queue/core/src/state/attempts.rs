//! The life of an attempt: placement, stop, the exits of its ranks, and the decision to retry.

use super::State;
use crate::job::{Job, JobState, Lease, Outcome, PastAttempt, Rank};
use crate::job_message::JobMessage;
use crate::planted::planted;
use crate::proto::{Cause, Exit, ProcessId, Report};
use crate::scheduler::{Decision, JobId, Millis, Slot, schedule};
use crate::spec::MAX_OUTPUT_BYTES;

const MAX_PAST_ATTEMPTS: usize = 10;
/// A backoff stops doubling here.
const MAX_BACKOFF: Millis = 600_000;

impl State {
    /// Runs a scheduling round and applies its plan, if anything has changed since the last one.
    pub fn schedule(&mut self, seed: u64) {
        self.release_successors();
        if !std::mem::take(&mut self.needs_round) {
            return;
        }
        self.snapshot.track_oldest(self.now);
        for decision in schedule(&self.snapshot, self.now, seed) {
            match decision {
                Decision::Start(id, slots) => self.start(id, self.ranks(&slots)),
                Decision::Nominate(id, slots) => {
                    let nomination = self.ranks(&slots);
                    self.update(id, |job| job.nomination = nomination);
                }
                Decision::Preempt { victim, preemptor } => {
                    let message = match self.job(victim).tenant == self.job(preemptor).tenant {
                        true => format!("it was preempted by job {preemptor}"),
                        false => {
                            "it was preempted, because another tenant reclaimed its share".into()
                        }
                    };
                    self.stop(victim, Outcome::Preempted, message);
                }
            }
        }
    }

    fn ranks(&self, slots: &[Slot]) -> Vec<Rank> {
        slots
            .iter()
            .map(|slot| Rank {
                node: self.snapshot.nodes()[slot.node].name.clone(),
                gpus: slot.gpus,
                ..Rank::default()
            })
            .collect()
    }

    fn start(&mut self, id: JobId, ranks: Vec<Rank>) {
        let lease = Lease {
            started_at: self.now,
            ranks,
            stop: None,
        };
        self.update(id, |job| {
            assert!(job.lease.is_none(), "a job has at most one lease");
            (job.state, job.lease) = (JobState::Running, Some(lease));
            job.attempt += 1;
            (job.nomination, job.exit_code, job.message, job.output) = Default::default();
        });
        // A grant may have been revoked since the submission.
        let job = self.job(id);
        if let Some(tenant) = self.policy.tenant(&job.tenant)
            && let Err(error) = job.spec.check_grants(tenant)
        {
            self.stop(id, Outcome::Failed, error.to_string());
        }
    }

    /// Tells the ranks of a running job to stop.
    pub(super) fn stop(&mut self, id: JobId, reason: Outcome, message: impl Into<JobMessage>) {
        if replaces_stop(self.job(id), reason) {
            self.update(id, |job| set_stop(job, reason, message.into()));
        }
    }

    /// The rank, if its attempt holds the lease and it has not ended.
    pub(super) fn live_rank(&self, id: ProcessId) -> Option<&Rank> {
        let job = self.rows.jobs.get(&id.job).filter(|job| {
            if planted!(AcceptsStaleResult) {
                return true;
            }
            job.attempt == id.attempt
        })?;
        job.lease
            .as_ref()?
            .ranks
            .get(id.rank as usize)
            .filter(|rank| rank.outcome.is_none())
    }

    /// Applies a report, unless it is stale or about a node that the sender does not own.
    pub(super) fn apply_report(&mut self, report: Report, owns: impl Fn(&str) -> bool) {
        let id = report.id.unwrap_or_default();
        if !self.live_rank(id).is_some_and(|rank| owns(&rank.node)) {
            return;
        }
        self.append_log(id, &report);
        match report.checkpoint {
            Some(token) if !is_valid_value(&token, MAX_OUTPUT_BYTES) => self.stop(
                id.job,
                Outcome::Failed,
                invalid_value("checkpoint token", MAX_OUTPUT_BYTES),
            ),
            Some(token) if id.rank == 0 => self.update(id.job, |job| job.checkpoint = Some(token)),
            _ => {}
        }
        if let Some(exit) = report.exit {
            let is_worker_fault = !report.stopping && self.update_worker_health(id, &exit);
            let is_billed = !is_worker_fault || exit.code.is_some();
            self.end_rank(id, exit, None, is_billed);
        }
    }

    /// Returns whether a worker has given up a process that it was not told to stop.
    fn update_worker_health(&mut self, id: ProcessId, exit: &Exit) -> bool {
        let node = self.live_rank(id).expect("the rank is live").node.clone();
        let is_expected_to_run = self.job(id.job).stop_reason().is_none()
            && self
                .rows
                .workers
                .get(&node)
                .is_some_and(|worker| !worker.is_draining);
        let is_fault = is_expected_to_run && exit.cause() == Cause::Interrupted;
        if is_fault {
            self.record_worker_fault(&node, id.job, &exit.error);
        } else if is_expected_to_run {
            self.reset_worker_faults(&node);
        }
        is_fault
    }

    /// Ends a live rank, and its attempt if it was the last. `message` replaces the error of the
    /// exit. `is_billed` is false if the worker could not start it.
    pub(super) fn end_rank(
        &mut self,
        id: ProcessId,
        mut exit: Exit,
        message: Option<JobMessage>,
        is_billed: bool,
    ) {
        let job = self.job(id.job);
        // Only a planted bug ends an attempt before all of its ranks.
        let Some(lease) = &job.lease else { return };
        let node = lease.ranks[id.rank as usize].node.clone();
        let finished_at = if is_billed || lease.ranks.len() > 1 {
            self.held_until(&node, lease.started_at)
        } else {
            lease.started_at
        };
        let outcome = rank_outcome(&mut exit, self.max_output_bytes(job));
        let rollout = self
            .rollout_message(&node)
            .filter(|_| outcome == Outcome::Lost);
        let message = (rollout.or(message)).unwrap_or_else(|| exit.error.as_str().into());
        let now = self.now;
        let max_losses = self.policy.max_lost_attempts;
        // One update for all of it, because each update rebuilds the job's index entries.
        let ended = self.update(id.job, |job| {
            record_exit(job, id.rank, outcome, exit, message);
            if job.live_ranks().next().is_some() && !planted!(GangEndsWithFirstRank) {
                return None;
            }
            let attempt = close_lease(job, now, finished_at)?;
            if let Some((state, message)) = final_state(job, &attempt, max_losses) {
                job.finish(state, message, now);
            }
            Some(attempt)
        });
        let Some(attempt) = ended else { return };
        self.record_usage(id.job, &attempt);
        *self.outcomes.entry(attempt.outcome).or_default() += 1;
        if self.job(id.job).state.is_finished() {
            self.notify_job(id.job);
            self.advance_workflow_of(id.job);
        }
    }
}

/// Also fills in the error of a rank that has not succeeded.
fn rank_outcome(exit: &mut Exit, max_output_bytes: usize) -> Outcome {
    if !is_valid_value(&exit.output, max_output_bytes) {
        (exit.error, exit.output) = (invalid_value("output", max_output_bytes), String::new());
    }
    let outcome = match exit.cause() {
        Cause::Interrupted => Outcome::Lost,
        Cause::Exited if exit.code == Some(0) && exit.error.is_empty() => {
            return Outcome::Succeeded;
        }
        Cause::Exited => Outcome::Failed,
    };
    if exit.error.is_empty() {
        exit.error = format!("it exited with code {}", exit.code.unwrap_or_default());
    }
    outcome
}

fn record_exit(job: &mut Job, rank: u32, outcome: Outcome, exit: Exit, message: JobMessage) {
    // The owner of external Pods decides what the failure of one means for the others.
    let stops_others =
        outcome != Outcome::Succeeded && !job.is_external() && replaces_stop(job, outcome);
    if let Some(lease) = &mut job.lease {
        lease.ranks[rank as usize].outcome = Some(outcome);
    }
    if job.exit_code.is_none_or(|code| code == 0) {
        job.exit_code = exit.code;
    }
    if rank == 0 {
        job.output = exit.output;
    }
    if stops_others {
        set_stop(job, outcome, message);
        job.failed_rank = rank;
    }
}

/// The state and message with which an attempt ends its job. `None` if the job runs again.
fn final_state(
    job: &Job,
    attempt: &PastAttempt,
    max_losses: u32,
) -> Option<(JobState, JobMessage)> {
    let state = match attempt.outcome {
        Outcome::Succeeded => JobState::Succeeded,
        Outcome::Cancelled => JobState::Cancelled,
        Outcome::DeadlineExceeded => JobState::Failed,
        Outcome::Preempted | Outcome::Suspended if job.is_batch_job() => return None,
        _ if job.failures > job.spec.retries || job.is_external() => JobState::Failed,
        Outcome::Lost if job.losses >= max_losses && !attempt.message.is_maintenance() => {
            let message = format!(
                "{} attempts were lost (scheduling.maxLostAttempts); the last: {}",
                job.losses, attempt.message
            );
            return Some((JobState::Failed, message.into()));
        }
        _ => return None,
    };
    Some((state, attempt.message.clone()))
}

/// The nodes that a retry avoids, in the order of their latest failures.
pub(super) fn failed_nodes(job: &Job) -> Vec<&String> {
    let mut nodes = Vec::new();
    for attempt in &job.past_attempts {
        let has_failed = matches!(
            attempt.outcome,
            Outcome::Failed | Outcome::TimedOut | Outcome::Lost
        );
        if has_failed && !attempt.message.is_maintenance() {
            let node = attempt.failed_node.as_ref().unwrap_or(&attempt.node);
            nodes.retain(|earlier| *earlier != node);
            nodes.push(node);
        }
    }
    nodes
}

/// The first reason stands, unless a later one ends the job.
fn replaces_stop(job: &Job, reason: Outcome) -> bool {
    job.lease.is_some()
        && job
            .stop_reason()
            .is_none_or(|first| reason.is_final() && !first.is_final())
}

fn set_stop(job: &mut Job, reason: Outcome, message: JobMessage) {
    if let Some(lease) = &mut job.lease {
        lease.stop = Some(reason);
        job.message = message.into_printable();
    }
}

/// Ends the lease, and makes the job pending.
fn close_lease(job: &mut Job, now: Millis, finished_at: Millis) -> Option<PastAttempt> {
    let lease = job.lease.take()?;
    // A job that finished before it noticed the stop has succeeded.
    let has_succeeded = lease
        .ranks
        .iter()
        .all(|rank| rank.outcome == Some(Outcome::Succeeded))
        && lease.stop != Some(Outcome::Failed);
    let outcome = if has_succeeded {
        Outcome::Succeeded
    } else {
        lease.stop.unwrap_or(Outcome::Failed)
    };
    let backoff =
        |first: Millis, earlier: u32| now + (first << earlier.min(16)).min(MAX_BACKOFF.max(first));
    match outcome {
        Outcome::Succeeded => job.message = JobMessage::default(),
        Outcome::Failed | Outcome::TimedOut => {
            job.retry_at = Some(backoff(
                job.spec.backoff_seconds.unwrap_or(1) * 1000,
                job.failures,
            ));
            job.failures += 1;
        }
        Outcome::Lost if job.message.is_maintenance() => {}
        // The job itself may be what brings its nodes down.
        Outcome::Lost => {
            job.retry_at = Some(backoff(100, job.losses));
            job.losses += 1;
        }
        Outcome::Preempted => job.preemptions += 1,
        Outcome::Suspended | Outcome::DeadlineExceeded | Outcome::Cancelled => {}
    }
    job.state = JobState::Pending;
    let failed_rank = std::mem::take(&mut job.failed_rank) as usize;
    let attempt = PastAttempt {
        attempt: job.attempt,
        node: lease.ranks.first()?.node.clone(),
        failed_node: (failed_rank > 0).then(|| lease.ranks[failed_rank].node.clone()),
        started_at: lease.started_at,
        finished_at,
        outcome,
        message: job.message.clone(),
    };
    job.past_attempts.push(attempt.clone());
    job.past_attempts
        .drain(..job.past_attempts.len().saturating_sub(MAX_PAST_ATTEMPTS));
    Some(attempt)
}

/// Outputs and checkpoint tokens become environment variables.
fn is_valid_value(value: &str, max_bytes: usize) -> bool {
    value.len() <= max_bytes && !value.contains('\0')
}

fn invalid_value(what: &str, max_bytes: usize) -> String {
    format!("its {what} must be UTF-8 text of at most {max_bytes} bytes, without NUL")
}
