//! Simulated tenants. A submission is repeated with its idempotency key until it is acknowledged.

use fastrand::Rng;
use quorate_job_queue_core::api::{Caller, NodeVerb, Request, Verb};
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::{Error, Result};
use serde_json::{Value, from_value, json};

use super::oracle::CRON;
use super::state::{Event, GANG_TENANT, Load, ReplyTo, SINGLE_TENANT, Submission, World};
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

fn random_submission(
    index: usize,
    [of_workflow, of_task]: [Option<usize>; 2],
    rng: &mut Rng,
) -> serde_json::Result<Request> {
    let key = Some(index.to_string());
    if rng.u8(..5) > 0 {
        return Ok(Request::SubmitJob(
            from_value(random_job(index, "first", rng))?,
            key,
        ));
    }
    let mut tasks = ["first", "each", "join"].map(|name| random_job(index, name, rng));
    tasks[1]["itemsFrom"] = json!("first");
    tasks[1]["parallelism"] = json!(of_task);
    tasks[2]["dependsOn"] = json!(["first", "each"]);
    tasks[2]["when"] = json!(rng.choice(["succeeded", "failed", "always"]));
    Ok(Request::SubmitWorkflow(
        from_value(json!({ "tasks": tasks, "parallelism": of_workflow }))?,
        key,
    ))
}

impl World {
    pub(super) fn client_step(&mut self) {
        let delay = ms(self.rng.u64(..300));
        self.after(delay, Event::ClientStep);
        self.step_cron();
        if self.phase >= Phase::Draining {
            return self.release_holds();
        }
        if self.kind.load != Load::Mixed {
            let (cpu, replicas) = (self.rng.u32(1..=3), self.rng.u32(4..=6));
            self.probe(SINGLE_TENANT, 1, cpu);
            self.probe(GANG_TENANT, replicas, 1);
        }
        if self.kind.load == Load::Oversubscribed {
            self.submit_plain("b", 1, 1);
        } else if self.rng.u8(..3) > 0 {
            self.submit_random();
        } else {
            self.change_random_job();
        }
    }

    /// Undoes the rollouts, suspensions, cordons and quarantines that would keep jobs from finishing.
    fn release_holds(&mut self) {
        self.send_rollout(Default::default());
        let jobs = self.kind.oracle.jobs.values();
        let unfinished = jobs.filter(|job| !job.state.is_finished());
        let mut requests =
            Vec::from_iter(unfinished.map(|job| Request::ChangeJob(job.id, Verb::Resume)));
        if !requests.is_empty() {
            requests.push(Request::ChangeNode(
                self.random_worker(),
                NodeVerb::Uncordon,
                None,
            ));
        }
        for request in requests {
            self.call(ReplyTo::Ignored, Call::Api(Caller::Admin(None), request));
        }
    }

    fn random_worker(&mut self) -> String {
        format!(
            "w-{}",
            self.rng.usize(..self.nodes.len() - self.kind.schedulers)
        )
    }

    /// Fault: the administrator cordons, drains or uncordons a worker.
    pub(super) fn change_worker(&mut self, _: usize) {
        let verb = [
            NodeVerb::Cordon,
            NodeVerb::Drain,
            NodeVerb::Uncordon,
            NodeVerb::Uncordon,
        ][self.rng.usize(..4)];
        let timeout = (verb == NodeVerb::Drain).then(|| self.rng.u64(..2));
        let request = Request::ChangeNode(self.random_worker(), verb, timeout);
        self.call(ReplyTo::Ignored, Call::Api(Caller::Admin(None), request));
    }

    /// Sometimes submits a job, once the tenant's previous one has finished.
    fn probe(&mut self, tenant: &'static str, replicas: u32, cpu: u32) {
        let oracle = &self.kind.oracle;
        let is_idle = self.kind.probes.get(tenant).is_none_or(|index| {
            let id = oracle.submissions.get(&index.to_string());
            id.is_some_and(|id| oracle.jobs[id].state.is_finished())
        });
        if is_idle && self.rng.u8(..5) == 0 {
            self.kind.probes.insert(tenant, self.kind.submissions.len());
            self.submit_plain(tenant, replicas, cpu);
        }
    }

    pub(super) fn submit_plain(&mut self, tenant: &str, replicas: u32, cpu: u32) {
        let key = self.kind.submissions.len().to_string();
        let spec = json!({ "command": [key], "queue": "x", "replicas": replicas, "resources": { "cpu": cpu } });
        let spec = from_value(spec).expect("the spec is valid");
        self.add_submission(tenant, Request::SubmitJob(spec, Some(key)));
    }

    fn submit_random(&mut self) {
        let (index, reaches_level_2) =
            (self.kind.submissions.len(), self.kind.upgrade_at.is_some());
        let limits = [(); 2]
            .map(|()| (reaches_level_2 && self.rng.u8(..3) == 0).then(|| self.rng.usize(1..4)));
        let request = random_submission(index, limits, &mut self.rng).expect("the spec is valid");
        if matches!(request, Request::SubmitWorkflow(..)) {
            self.kind
                .oracle
                .limits
                .parallelism
                .insert(index.to_string(), limits);
        }
        let tenant = ["a", "b"][self.shape.pick(2, &mut self.rng)];
        self.add_submission(tenant, request);
    }

    fn add_submission(&mut self, tenant: &str, request: Request) {
        self.kind.submissions.push(Submission {
            call: Call::Api(Caller::Tenant(tenant.into()), request),
            is_acknowledged: false,
        });
        self.submit(self.kind.submissions.len() - 1);
    }

    fn change_random_job(&mut self) {
        // A rerun would give a probing tenant, or the cron job, a second job.
        if let Some(job) = self.rng.choice(self.kind.oracle.jobs.values())
            && !self.kind.probes.contains_key(&*job.tenant)
            && job.spec.name != CRON
        {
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
    pub(super) fn call(&mut self, reply_to: ReplyTo, call: Call) {
        let at = self
            .group_leader()
            .filter(|_| self.rng.u8(..3) > 0)
            .unwrap_or_else(|| self.rng.usize(..self.kind.schedulers));
        self.after_on(100, at, Event::Call(at, reply_to, Box::new(call)));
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
            Err(error) if error.to_string().contains("feature level 2") => {
                self.counters.add("submissions refused at level 1")
            }
            other => panic!("submission {index} got {other:?}"),
        }
    }
}
