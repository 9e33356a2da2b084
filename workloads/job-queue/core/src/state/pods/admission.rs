//! What follows when the API server admits, changes or refuses the Pod of an `image` job.

use crate::job::{Job, JobState};
use crate::job_message::{JobMessage, StopCause};
use crate::pods::{CreatedPod, Placeholder, Refusal};
use crate::proto::ProcessId;
use crate::scheduler::{JobId, Millis, Requirements, check_feasible};
use crate::state::State;

const MIN_RETRY_DELAY: Millis = 1000;
const MAX_RETRY_DELAY: Millis = 60_000;

impl Job {
    /// Whether a pending job waits for the API server, so that its start cannot be estimated.
    pub(crate) fn waits_for_admission(&self) -> bool {
        self.message.is(StopCause::PodRefused)
    }
}

impl State {
    /// Commits the Pod's UID, unless admission control has made the placement invalid.
    pub(super) fn on_pod_created(&mut self, id: ProcessId, pod: CreatedPod) {
        if !self.awaits_pod(id) {
            return;
        }
        let assumed = self.job(id.job).admitted_requirements();
        let mut admitted = Requirements {
            selector_terms: pod.requirements.selector_terms,
            tolerations: pod.requirements.tolerations,
            ..assumed.clone()
        };
        // The maximum converges even if the ranks are admitted with different sizes.
        admitted
            .resources
            .merge(&pod.requirements.resources, u64::max);
        let is_valid = match self.live_rank(id).map(|rank| rank.node.clone()) {
            Some(node) => {
                let node = self.snapshot.node_index(&node);
                admitted.resources == assumed.resources
                    && admitted.allows(&self.job(id.job).tenant, &self.snapshot.nodes()[node])
            }
            None => admitted == assumed,
        };
        if !is_valid {
            self.requeue_as_admitted(id.job, admitted);
        } else if id.attempt != Placeholder::ATTEMPT {
            self.update(id.job, |job| {
                let lease = job.lease.as_mut().expect("a live rank has a lease");
                lease.ranks[id.rank as usize].pod_uid = Some(pod.uid);
            });
        }
    }

    pub(super) fn on_pod_refused(&mut self, id: ProcessId, refusal: Refusal) {
        if !self.awaits_pod(id) {
            return;
        }
        self.update(id.job, withdraw_placement);
        let message = |reason: String| JobMessage::new(StopCause::PodRefused, &reason);
        match refusal {
            Refusal::Permanent(reason) => self.fail_unstarted(id.job, message(reason)),
            Refusal::Temporary(reason) => {
                let now = self.now;
                self.update(id.job, |job| {
                    let delay = now.saturating_sub(job.submitted_at) / 4;
                    job.retry_at = Some(now + delay.clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY));
                    job.message = message(reason);
                });
            }
        }
    }

    /// Whether the result of creating this Pod is still current.
    fn awaits_pod(&self, id: ProcessId) -> bool {
        if id.attempt == Placeholder::ATTEMPT {
            return self
                .rows
                .jobs
                .get(&id.job)
                .is_some_and(|job| job.is_schedulable());
        }
        self.live_rank(id)
            .is_some_and(|rank| rank.pod_uid.is_none())
            && self.job(id.job).stop_reason().is_none()
    }

    fn requeue_as_admitted(&mut self, id: JobId, admitted: Requirements) {
        let job = self.update(id, |job| {
            withdraw_placement(job);
            job.pod_state.get_or_insert_default().admitted = Some(admitted);
            job.clone()
        });
        let class = self.class(&job);
        if let Err(reason) = check_feasible(&self.snapshot, &class) {
            let message =
                format!("admission control, such as a LimitRange, enlarged its Pod: {reason}");
            self.fail_unstarted(id, message.into());
        }
    }

    fn fail_unstarted(&mut self, id: JobId, message: JobMessage) {
        self.finish(id, JobState::Failed, message);
        self.advance_workflow_of(id);
    }
}

/// Undoes the start of an attempt in which a rank has no Pod yet. No leader can have bound any of
/// its Pods, so the attempt's number is free again.
fn withdraw_placement(job: &mut Job) {
    if job.lease.take().is_some() {
        job.state = JobState::Pending;
        job.attempt -= 1;
    }
    if let Some(state) = &mut job.pod_state {
        state.usage = None;
    }
}
