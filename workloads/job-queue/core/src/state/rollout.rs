//! The leader's side of a worker rollout. The operator repeats its request to each new leader.

use quorate_wire::job_queue::WorkerRollout;

use super::State;
use crate::job::{Job, Outcome};
use crate::job_message::{JobMessage, StopCause};

impl State {
    /// Applies the operator's request.
    pub fn set_rollout(&mut self, mut rollout: WorkerRollout) {
        let oom_killed = std::mem::take(&mut rollout.oom_killed).into_iter();
        let registered = oom_killed.filter(|name| self.rows.workers.contains_key(name));
        self.oom_killed_workers.extend(registered);
        self.rollout_received_at = self.now;
        let previous = std::mem::replace(&mut self.rollout, rollout);
        if previous.id != self.rollout.id {
            // The classes of interrupted jobs depend on the ID.
            self.rebuild_indexes();
        } else if previous != self.rollout {
            self.index_workers();
        }
    }

    pub(super) fn expire_rollout_drains(&mut self) {
        if !self.rollout.draining.is_empty()
            && self.now.abs_diff(self.rollout_received_at) >= WorkerRollout::DRAIN_TTL_MS
        {
            // They may have restarted since, and be the only place for the interrupted jobs.
            let draining = std::mem::take(&mut self.rollout.draining);
            self.rollout
                .outdated
                .retain(|name| !draining.contains(name));
            self.index_workers();
        }
    }

    /// The message for an attempt that is lost on this worker, if the rollout restarts it.
    pub(super) fn rollout_message(&self, worker: &str) -> Option<JobMessage> {
        self.rollout
            .draining
            .contains(worker)
            .then(|| JobMessage::new(StopCause::Rollout, &self.rollout.id))
    }

    pub(super) fn was_interrupted_by_rollout(&self, job: &Job) -> bool {
        job.past_attempts.iter().any(|attempt| {
            attempt.outcome == Outcome::Lost
                && attempt.message.rollout() == Some(self.rollout.id.as_str())
        })
    }
}
