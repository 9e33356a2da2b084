//! `after`: jobs and workflows that wait for earlier ones.
//!
//! A predecessor exists before its successor, so there are no cycles. An unmet condition ends the
//! successor in the batch that finishes the predecessor. A predecessor that has left the history
//! therefore counts as met, except in a rerun, which is refused.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::State;
use super::task_release::NotRun;
use crate::error::{Error, Result, require};
use crate::job::JobState;
use crate::planted::planted;
use crate::scheduler::{Blocker, Explanation};
use crate::spec::{Condition, MAX_DEPENDENCIES, Predecessor};

/// What jobs and workflows have in common.
struct Submitted<'a> {
    noun: &'static str,
    tenant: Cow<'a, str>,
    is_task: bool,
    state: JobState,
    /// Empty once it has started or is archived.
    after: &'a [Predecessor],
}

impl State {
    fn submitted(&self, id: u64) -> Option<Submitted<'_>> {
        if let Some(job) = self.rows.jobs.get(&id) {
            return Some(Submitted {
                noun: "job",
                tenant: Cow::from(&job.tenant),
                is_task: job.task.is_some(),
                state: job.shown_state(),
                after: job.predecessors(),
            });
        }
        self.rows.workflows.get(&id).map(|workflow| Submitted {
            noun: "workflow",
            tenant: Cow::from(&workflow.tenant),
            is_task: false,
            state: self.workflow_state(id),
            after: &workflow.after,
        })
    }

    fn submitted_or_archived(&self, id: u64) -> Option<Submitted<'_>> {
        if let Some(recent) = self.submitted(id) {
            return Some(recent);
        }
        if let Some(job) = self.find_job(id) {
            return Some(Submitted {
                noun: "job",
                tenant: job.tenant.clone().into(),
                is_task: job.task.is_some(),
                state: job.state,
                after: &[],
            });
        }
        self.archived_workflow(id).map(|record| Submitted {
            noun: "workflow",
            tenant: record.workflow.tenant.into(),
            is_task: false,
            state: record.state,
            after: &[],
        })
    }

    pub(super) fn check_predecessors(&self, tenant: &str, after: &[Predecessor]) -> Result<()> {
        require(
            after.len() <= MAX_DEPENDENCIES,
            "after",
            format_args!("may have at most {MAX_DEPENDENCIES} entries"),
        )?;
        for &Predecessor { id, .. } in after {
            let earlier = self.submitted_or_archived(id);
            require(
                earlier.as_ref().is_some_and(|it| it.tenant == tenant),
                "after",
                format_args!("this tenant has no job or workflow {id}"),
            )?;
            require(
                earlier.is_none_or(|it| !it.is_task),
                "after",
                format_args!("job {id} is a task; name its workflow"),
            )?;
        }
        Ok(())
    }

    /// Refuses to rerun `id` if a condition depends on an outcome that is no longer known. The work
    /// might otherwise run although its predecessor failed.
    pub(super) fn check_outcomes_are_known(&self, id: u64, after: &[Predecessor]) -> Result<()> {
        let mut conditional = after.iter().filter(|it| it.when != Condition::Always);
        match conditional.find(|it| self.submitted_or_archived(it.id).is_none()) {
            None => Ok(()),
            Some(unknown) => Err(Error::Conflict(format!(
                "cannot rerun {id}: it depends on the outcome of {}, which has left the history; submit it again",
                unknown.id
            ))),
        }
    }

    /// A predecessor that has not finished, such as `job 7`, and its state. One that ended
    /// before its turn stands for its own predecessors, so that cancelling a link does not split a
    /// chain into two.
    pub(super) fn unfinished_predecessor(
        &self,
        after: &[Predecessor],
    ) -> Option<(String, JobState)> {
        let mut ids: BTreeSet<_> = after.iter().map(|it| it.id).collect();
        // Edges lead to lower IDs, so no ID is visited twice.
        while let Some(id) = ids.pop_last() {
            let Some(earlier) = self.submitted(id) else {
                continue;
            };
            if !earlier.state.is_finished() {
                return Some((format!("{} {id}", earlier.noun), earlier.state));
            }
            ids.extend(earlier.after.iter().map(|it| it.id));
        }
        None
    }

    pub(super) fn explain_predecessors(&self, after: &[Predecessor]) -> Option<Explanation> {
        let (name, state) = self.unfinished_predecessor(after)?;
        Some(Explanation {
            blocker: Some(Blocker::Dependency),
            message: format!("it waits for {name} ({state})"),
            ..Explanation::default()
        })
    }

    fn unmet_condition(&self, &Predecessor { id, when }: &Predecessor) -> Option<NotRun> {
        let earlier = self
            .submitted_or_archived(id)
            .filter(|it| it.state.is_finished())?;
        let (state, cause) = match when {
            Condition::Succeeded if earlier.state.is_failure() => {
                (JobState::UpstreamFailed, "did not succeed")
            }
            Condition::Succeeded if earlier.state == JobState::Skipped => {
                (JobState::Skipped, "was skipped")
            }
            Condition::Failed if !earlier.state.is_failure() => (JobState::Skipped, "did not fail"),
            _ => return None,
        };
        Some((state, format!("{} {id} {cause}", earlier.noun)))
    }

    /// A loop and not a recursion, because a failure may end a chain of thousands.
    pub(super) fn release_successors(&mut self) {
        while let Some(id) = self.woken.pop_first() {
            match self.submitted(id) {
                Some(ended) if ended.state.is_finished() => {
                    let successors = Vec::from_iter(self.tenants[&*ended.tenant].successors_of(id));
                    self.woken.extend(successors);
                }
                Some(_) => self.release_successor(id),
                None => {}
            }
        }
    }

    /// Otherwise the late runs of a backfill would expire before their turn.
    fn restart_deadline(&mut self, id: u64) {
        let now = self.now;
        let job = self.job(id);
        if job.spec.deadline_seconds.is_none() || job.state.is_finished() {
            return;
        }
        if planted!(MovesSubmissionTime) {
            self.update(id, |job| job.submitted_at = now);
        }
        self.update(id, |job| job.deadline_from = Some(now));
    }

    /// Starts or ends an unfinished job or workflow, if its predecessors have decided that.
    pub(super) fn release_successor(&mut self, id: u64) {
        let after = self.submitted(id).expect("the successor exists").after;
        let unmet = after.iter().find_map(|it| self.unmet_condition(it));
        if after.is_empty() || (unmet.is_none() && self.unfinished_predecessor(after).is_some()) {
            return;
        }
        match (self.rows.workflows.get(&id).cloned(), unmet) {
            (None, _) if self.job(id).state != JobState::Waiting => {}
            (None, None) => {
                self.restart_deadline(id);
                self.update(id, |job| job.state = JobState::Pending);
            }
            (None, Some((state, message))) => self.finish(id, state, message),
            (Some(mut workflow), None) => {
                for job in self.workflow_jobs(id) {
                    self.restart_deadline(job);
                }
                workflow.after.clear();
                self.set_workflow(id, Some(workflow));
                self.advance(id, self.graphs[&id].tasks.keys().cloned().collect());
            }
            (Some(_), Some((state, message))) => {
                for job in self.workflow_jobs(id) {
                    if !self.job(job).state.is_finished() {
                        self.finish(job, state, message.clone());
                    }
                }
                self.finish_workflow_if_done(id);
            }
        }
    }
}
