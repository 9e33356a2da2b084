//! Admits jobs, and carries out what users and timers do to them.

use quorate_job_queue_formats::files::hex;
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::State;
use super::graph::Size;
use crate::api::Verb;
use crate::error::{Error, Result, guard, require};
use crate::job::{Idempotency, Job, JobState, Outcome};
use crate::job_message::JobMessage;
use crate::planted::planted;
use crate::scheduler::{JobId, check_feasible};
use crate::spec::JobSpec;

/// The limit on the specs of a tenant's unfinished jobs, and the least for its finished ones.
pub(super) const MAX_TENANT_BYTES: usize = 128 << 20;
const MAX_KEY_BYTES: usize = 256;

pub(super) fn digest(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

fn initial_state(job: &Job) -> JobState {
    if job.predecessors().is_empty() {
        JobState::Pending
    } else {
        JobState::Waiting
    }
}

/// Whether a submission was seen before.
pub(super) enum Submission {
    New(Option<Idempotency>),
    Repeated(u64),
}

impl State {
    pub(super) fn deduplicate(
        &self,
        tenant: &str,
        key: Option<String>,
        request: &impl Serialize,
    ) -> Result<Submission> {
        if planted!(IgnoresIdempotencyKey) {
            return Ok(Submission::New(None));
        }
        let Some(key) = key else {
            return Ok(Submission::New(None));
        };
        require(
            (1..=MAX_KEY_BYTES).contains(&key.len()),
            "Idempotency-Key",
            format_args!("must have 1 to {MAX_KEY_BYTES} bytes"),
        )?;
        let digest = digest(&serde_json::to_vec(request).expect("a request is JSON"));
        let index = self.tenants.get(tenant);
        let recent = index.and_then(|it| it.idempotency.get(&key)).cloned();
        match recent.or_else(|| self.archived_idempotency(tenant, &key)) {
            None => Ok(Submission::New(Some((key, digest)))),
            Some((id, earlier)) if earlier == digest => Ok(Submission::Repeated(id)),
            Some((id, _)) => Err(Error::Conflict(format!(
                "the idempotency key was used for a different request, with ID {id}"
            ))),
        }
    }

    /// Validates a spec, and returns its job without an ID.
    pub(super) fn admit(&mut self, tenant: &str, mut spec: JobSpec) -> Result<Job> {
        let config = self
            .policy
            .tenant(tenant)
            .ok_or_else(|| Error::Conflict(format!("tenant {tenant} is not in spec.tenants")))?;
        guard("job", || spec.complete(&self.policy, config))?;
        self.check_webhooks(tenant, &spec.webhooks)?;
        self.check_input_archive(tenant, &spec)?;
        self.check_predecessors(tenant, &spec.after)?;
        let job = Job {
            tenant: tenant.into(),
            namespace: config.namespace.clone().filter(|_| spec.image.is_some()),
            priority: spec
                .priority_class
                .as_ref()
                .map_or(0, |class| self.policy.priority_classes[class]),
            size: spec.size(),
            submitted_at: self.now,
            spec,
            ..Job::default()
        };
        let class = self.class(&job);
        check_feasible(&self.snapshot, &class).map_err(|reason| {
            Error::Unschedulable(format!("the job could never start: {reason}"))
        })?;
        Ok(job)
    }

    /// Checks that the tenant may have this many more unfinished jobs.
    pub(super) fn check_limits(&self, tenant: &str, more: Size) -> Result<()> {
        let (all, history) = self
            .tenants
            .get(tenant)
            .map(|it| (it.size, it.history_size))
            .unwrap_or_default();
        let limit = if all.jobs - history.jobs + more.jobs > self.policy.max_jobs {
            format!("{} unfinished jobs (limits.maxJobs)", self.policy.max_jobs)
        } else if all.bytes - history.bytes + more.bytes > MAX_TENANT_BYTES {
            format!("{MAX_TENANT_BYTES} bytes in the specs of unfinished jobs")
        } else {
            return self.check_memory(more);
        };
        Err(Error::LimitReached(format!(
            "tenant {tenant} would have more than {limit}; wait for jobs to finish, or cancel some"
        )))
    }

    /// Adds a job that is not part of a workflow.
    pub(super) fn enqueue(&mut self, job: Job) -> Result<JobId> {
        self.check_limits(
            &job.tenant,
            Size {
                jobs: 1,
                bytes: job.size,
            },
        )?;
        let id = self.next_id();
        let state = initial_state(&job);
        self.insert(Box::new(Job { id, state, ..job }));
        self.release_successor(id);
        Ok(id)
    }

    pub(super) fn change_job(&mut self, id: JobId, verb: Verb) -> Result<()> {
        let job = self.existing_job(id)?;
        let conflict = |why: &str| Err(Error::Conflict(format!("cannot {verb} job {id}: {why}")));
        match verb {
            Verb::Cancel | Verb::Rerun if job.is_batch_job() => {
                return conflict(
                    "it stands for a Kubernetes Job; delete that, or suspend this job",
                );
            }
            _ if job.is_external() && !job.is_batch_job() => {
                return conflict(
                    "it stands for Pods that another client owns; change or delete those",
                );
            }
            Verb::Cancel if job.state == JobState::Cancelled => {}
            Verb::Rerun if job.task.is_some() => {
                return conflict("it is a task; rerun its workflow");
            }
            Verb::Rerun if job.state.is_failure() => {
                self.check_outcomes_are_known(id, job.predecessors())?;
                self.check_limits(
                    &job.tenant,
                    Size {
                        jobs: 1,
                        bytes: job.size,
                    },
                )?;
                let state = initial_state(&job);
                self.recall(id)?;
                self.reset(id, state);
                self.release_successor(id);
            }
            _ if job.state.is_finished() || verb == Verb::Rerun => {
                return conflict(&format!("its state is {}", job.shown_state()));
            }
            Verb::Cancel => self.abort(id, Outcome::Cancelled),
            _ => self.set_suspended(id, verb == Verb::Suspend),
        }
        Ok(())
    }

    pub(super) fn set_suspended(&mut self, id: JobId, is_suspended: bool) {
        self.update(id, |job| {
            (job.is_suspended, job.nomination) = (is_suspended, Vec::new())
        });
        if is_suspended {
            self.stop(id, Outcome::Suspended, "it was suspended");
        }
    }

    /// Ends a job for a cancellation or its deadline. A running job ends once its ranks have stopped.
    pub(super) fn abort(&mut self, id: JobId, outcome: Outcome) {
        let (state, message) = match outcome {
            Outcome::Cancelled => (JobState::Cancelled, "it was cancelled"),
            _ => (JobState::Failed, "its deadline passed"),
        };
        match self.job(id).state {
            JobState::Running => self.stop(id, outcome, message),
            current if current.is_finished() => {}
            _ => {
                self.finish(id, state, message);
                self.advance_workflow_of(id);
            }
        }
    }

    pub(super) fn finish(&mut self, id: JobId, state: JobState, message: impl Into<JobMessage>) {
        let now = self.now;
        self.update(id, |job| job.finish(state, message.into(), now));
        self.notify_job(id);
    }

    /// Prepares a finished job for a rerun, with new retries and a new deadline.
    pub(super) fn reset(&mut self, id: JobId, state: JobState) {
        let now = self.now;
        self.update(id, |job| {
            (job.state, job.submitted_at, job.finished_at, job.exit_code) =
                (state, now, None, None);
            (job.failures, job.losses, job.message, job.output) = Default::default();
            job.pod_state = None;
            job.deadline_from = None;
        });
    }

    /// Enforces deadlines and timeouts, and ends backoffs.
    pub fn run_timers(&mut self) {
        while let Some(&(at, id)) = self.timers.first().filter(|(at, _)| *at <= self.now) {
            if self.job(id).deadline() == Some(at) {
                self.abort(id, Outcome::DeadlineExceeded);
            } else if self.job(id).timeout_at() == Some(at) {
                self.stop(id, Outcome::TimedOut, "it ran past its timeoutSeconds");
            } else {
                self.update(id, |job| job.retry_at = None);
            }
        }
    }
}
