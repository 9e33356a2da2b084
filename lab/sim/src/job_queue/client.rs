//! Simulated tenants. A submission is repeated with its idempotency key until it is acknowledged.

use fastrand::Rng;
use quorate_job_queue_core::api::{Caller, Request, Verb};
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::{Error, Result};
use serde_json::{Value, from_value, json};

use super::state::{Event, ReplyTo, Submission, World};
use crate::harness::Phase;
use crate::queue::ms;

/// The command names the submission, so that the oracle can find duplicates.
fn random_job(index: usize, name: &str, rng: &mut Rng) -> Value {
    let (replicas, cpu) = [(1, 1), (1, 1), (1, 2), (1, 3), (2, 2), (3, 1), (4, 1)][rng.usize(..7)];
    json!({
        "name": name,
        "command": [index.to_string()],
        "queue": rng.choice(["x", "y"]),
        "priorityClass": rng.choice(["low", "normal", "high"]),
        "replicas": replicas,
        "resources": { "cpu": cpu, "gpu": rng.choice([0.0, 0.0, 0.3, 0.6, 1.0]) },
        "retries": rng.u32(..3),
        "backoffSeconds": 0,
        "timeoutSeconds": rng.choice([None, None, Some(1), Some(3)]),
        "deadlineSeconds": (rng.u8(..10) == 0).then_some(3),
    })
}

fn random_submission(index: usize, rng: &mut Rng) -> serde_json::Result<Request> {
    let key = Some(index.to_string());
    if rng.u8(..5) > 0 {
        return Ok(Request::SubmitJob(
            from_value(random_job(index, "first", rng))?,
            key,
        ));
    }
    let mut tasks = ["first", "each", "join"].map(|name| random_job(index, name, rng));
    tasks[1]["itemsFrom"] = json!("first");
    tasks[2]["dependsOn"] = json!(["first", "each"]);
    tasks[2]["when"] = json!(rng.choice(["succeeded", "failed", "always"]));
    Ok(Request::SubmitWorkflow(
        from_value(json!({ "tasks": tasks }))?,
        key,
    ))
}

impl World {
    pub(super) fn client_step(&mut self) {
        let delay = ms(self.rng.u64(..300));
        self.after(delay, Event::ClientStep);
        let jobs = &self.kind.oracle.jobs;
        if self.phase >= Phase::Draining {
            for id in Vec::from_iter(
                jobs.values()
                    .filter(|job| !job.state.is_finished())
                    .map(|job| job.id),
            ) {
                self.call(
                    ReplyTo::Ignored,
                    Call::Api(Caller::Admin(None), Request::ChangeJob(id, Verb::Resume)),
                );
            }
        } else if self.rng.u8(..3) > 0 {
            let index = self.kind.submissions.len();
            let request = random_submission(index, &mut self.rng).expect("the spec is valid");
            let tenant = Caller::Tenant(["a", "b"][self.shape.pick(2, &mut self.rng)].into());
            self.kind.submissions.push(Submission {
                call: Call::Api(tenant, request),
                is_acknowledged: false,
            });
            self.submit(index);
        } else if let Some(job) = self.rng.choice(jobs.values()) {
            let verb =
                [Verb::Cancel, Verb::Suspend, Verb::Resume, Verb::Rerun][self.rng.usize(..4)];
            let request = match (&job.task, self.rng.u8(..4)) {
                (_, 0) => Request::ExplainJob(job.id),
                (Some(task), 1 | 2) => Request::ChangeWorkflow(task.workflow, verb),
                _ => Request::ChangeJob(job.id, verb),
            };
            self.call(ReplyTo::Ignored, Call::Api(Caller::Admin(None), request));
        }
    }

    /// Some calls go to any scheduler, which may be a deposed leader.
    fn call(&mut self, reply_to: ReplyTo, call: Call) {
        let at = self
            .group_leader()
            .filter(|_| self.rng.u8(..3) > 0)
            .unwrap_or_else(|| self.rng.usize(..self.kind.schedulers));
        self.after_on(100, at, Event::Call(at, reply_to, call));
    }

    pub(super) fn submit(&mut self, index: usize) {
        let submission = &self.kind.submissions[index];
        if !submission.is_acknowledged {
            self.call(ReplyTo::Submission(index), submission.call.clone());
            self.after(ms(300), Event::Submit(index));
        }
    }

    pub(super) fn on_submission_reply(&mut self, index: usize, result: Result<Reply>) {
        match result {
            Ok(Reply::Api(document)) => {
                let stored = self
                    .kind
                    .oracle
                    .submissions
                    .get(&index.to_string())
                    .copied();
                assert_eq!(
                    stored,
                    document["id"].as_u64(),
                    "durability: submission {index} is acknowledged but not committed"
                );
                let is_reply_lost = self.rng.u8(..10) == 0;
                self.counters.add_if("submissions repeated", is_reply_lost);
                self.kind.submissions[index].is_acknowledged |= !is_reply_lost;
            }
            Err(Error::NotLeader | Error::OutcomeUnknown) => {}
            other => panic!("submission {index} got {other:?}"),
        }
    }
}
