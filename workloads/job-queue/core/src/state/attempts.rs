//! The life of an attempt: placement, stop, the exits of its ranks, and the decision to retry.

use super::State;
use crate::job::{Job, JobState, Lease, Outcome, PastAttempt, Rank};
use crate::planted::planted;
use crate::proto::{Cause, Exit, ProcessId, Report};
use crate::scheduler::{Decision, JobId, Millis, Slot, schedule};
use crate::spec::MAX_OUTPUT_BYTES;

const MAX_PAST_ATTEMPTS: usize = 10;
const MAX_MESSAGE_BYTES: usize = 512;
/// A backoff stops doubling here.
const MAX_BACKOFF: Millis = 600_000;

impl State {
    /// Runs a scheduling round and applies its plan, if anything has changed since the last one.
    pub fn schedule(&mut self, seed: u64) {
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
            (job.state, job.lease) = (JobState::Running, Some(lease));
            job.attempt += 1;
            (job.nomination, job.exit_code, job.message, job.output) = Default::default();
        });
    }

    /// Tells the ranks of a running job to stop.
    pub(super) fn stop(&mut self, id: JobId, reason: Outcome, message: String) {
        if replaces_stop(self.job(id), reason) {
            self.update(id, |job| set_stop(job, reason, &message));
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
        self.append_log(id, report.log_offset, &report.log);
        match report.checkpoint {
            Some(token) if !is_valid_value(&token) => {
                self.stop(id.job, Outcome::Failed, invalid_value("checkpoint token"))
            }
            Some(token) if id.rank == 0 => self.update(id.job, |job| job.checkpoint = Some(token)),
            _ => {}
        }
        if let Some(exit) = report.exit {
            self.end_rank(id, exit);
        }
    }

    pub(super) fn end_rank(&mut self, id: ProcessId, mut exit: Exit) {
        if !is_valid_value(&exit.output) {
            (exit.error, exit.output) = (invalid_value("output"), String::new());
        }
        let outcome = match exit.cause() {
            Cause::Interrupted => Outcome::Lost,
            Cause::Exited if exit.code == Some(0) && exit.error.is_empty() => Outcome::Succeeded,
            Cause::Exited => Outcome::Failed,
        };
        if exit.error.is_empty() {
            exit.error = format!("it exited with code {}", exit.code.unwrap_or_default());
        }
        self.update(id.job, |job| {
            if let Some(lease) = &mut job.lease {
                lease.ranks[id.rank as usize].outcome = Some(outcome);
            }
            if job.exit_code.is_none_or(|code| code == 0) {
                job.exit_code = exit.code;
            }
            if id.rank == 0 {
                job.output = exit.output;
            }
            // The owner of external Pods decides what the failure of one means for the others.
            if outcome != Outcome::Succeeded && !job.is_external() && replaces_stop(job, outcome) {
                set_stop(job, outcome, &exit.error);
            }
        });
        if planted!(GangEndsWithFirstRank) {
            return self.end_attempt(id.job);
        }
        if self.job(id.job).live_ranks().next().is_none() {
            self.end_attempt(id.job);
        }
    }

    fn end_attempt(&mut self, id: JobId) {
        let now = self.now;
        let Some(attempt) = self.update(id, |job| close_lease(job, now)) else {
            return;
        };
        self.record_usage(id, &attempt);
        *self.outcomes.entry(attempt.outcome).or_default() += 1;
        let job = self.job(id);
        let state = match attempt.outcome {
            Outcome::Succeeded => JobState::Succeeded,
            Outcome::Cancelled => JobState::Cancelled,
            Outcome::DeadlineExceeded => JobState::Failed,
            _ if job.failures > job.spec.retries || job.is_external() => JobState::Failed,
            _ => return,
        };
        self.finish(id, state, attempt.message);
        self.advance_workflow_of(id);
    }
}

/// The first reason stands, unless a later one ends the job.
fn replaces_stop(job: &Job, reason: Outcome) -> bool {
    job.lease.is_some()
        && job
            .stop_reason()
            .is_none_or(|first| reason.is_final() && !first.is_final())
}

fn set_stop(job: &mut Job, reason: Outcome, message: &str) {
    if let Some(lease) = &mut job.lease {
        lease.stop = Some(reason);
        job.message = message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]
            .replace(char::is_control, " ");
    }
}

/// Ends the lease, and makes the job pending.
fn close_lease(job: &mut Job, now: Millis) -> Option<PastAttempt> {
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
        Outcome::Succeeded => job.message.clear(),
        Outcome::Failed | Outcome::TimedOut => {
            job.retry_at = Some(backoff(
                job.spec.backoff_seconds.unwrap_or(1) * 1000,
                job.failures,
            ));
            job.failures += 1;
        }
        // The job itself may be what brings its nodes down.
        Outcome::Lost => {
            job.retry_at = Some(backoff(100, job.losses));
            job.losses += 1;
        }
        Outcome::Preempted => job.preemptions += 1,
        Outcome::Suspended | Outcome::DeadlineExceeded | Outcome::Cancelled => {}
    }
    job.state = JobState::Pending;
    let attempt = PastAttempt {
        attempt: job.attempt,
        node: lease.ranks.first()?.node.clone(),
        started_at: lease.started_at,
        finished_at: now.max(lease.started_at),
        outcome,
        message: job.message.clone(),
    };
    job.past_attempts.push(attempt.clone());
    job.past_attempts
        .drain(..job.past_attempts.len().saturating_sub(MAX_PAST_ATTEMPTS));
    Some(attempt)
}

/// Outputs and checkpoint tokens become environment variables.
fn is_valid_value(value: &str) -> bool {
    value.len() <= MAX_OUTPUT_BYTES && !value.contains('\0')
}

fn invalid_value(what: &str) -> String {
    format!("its {what} must be UTF-8 text of at most {MAX_OUTPUT_BYTES} bytes, without NUL")
}
