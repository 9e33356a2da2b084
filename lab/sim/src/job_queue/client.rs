//! Simulated tenants. A submission is repeated with its idempotency key until it is acknowledged.

use fastrand::Rng;
use quorate_job_queue_core::api::{Caller, NodeVerb, Request, Verb};
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::{Error, Result};
use quorate_job_queue_core::job::JobState;
use quorate_job_queue_core::spec::WorkflowSpec;
use serde_json::{Value, from_value, json};

use super::committed::submission_id;
use super::oracle::CRON;
use super::pods::POD_TENANT;
use super::state::{Event, GANG_TENANT, Load, ReplyTo, SINGLE_TENANT, Submission, World};
use crate::harness::Phase;
use crate::queue::ms;

/// The command names the submission, so that the oracle can find duplicates.
fn random_job(index: usize, name: &str, rng: &mut Rng) -> Value {
    let (replicas, cpu) = [
        (1, 1),
        (1, 1),
        (1, 2),
        (1, 3),
        (1, 3),
        (2, 2),
        (3, 1),
        (4, 1),
    ][rng.usize(..8)];
    json!({
        "name": name,
        "command": [index.to_string()],
        "queue": rng.choice(["x", "y"]),
        "priorityClass": rng.choice(["low", "normal", "high"]),
        "replicas": replicas,
        "resources": { "cpu": cpu, "gpu": rng.choice([0.0, 0.0, 0.3, 0.6, 1.0]) },
        "retries": rng.choice([0, 0, 1, 2]),
        "backoffSeconds": rng.choice([0, 0, 0, 1]),
        "timeoutSeconds": rng.choice([None, None, Some(1), Some(3)]),
        "deadlineSeconds": (rng.u8(..10) == 0).then(|| rng.u64(1..=3)),
    })
}

fn random_condition(rng: &mut Rng) -> &'static str {
    ["succeeded", "failed", "always"][rng.usize(..3)]
}

/// A task that lists items, a fan-out, perhaps its follower, and a join.
fn random_tasks(index: usize, rng: &mut Rng) -> Vec<Value> {
    let mut tasks = Vec::from(["first", "each", "join"].map(|name| random_job(index, name, rng)));
    tasks[1]["itemsFrom"] = json!("first");
    tasks[1]["toleratedFailures"] = json!(u8::from(rng.u8(..3) == 0));
    tasks[1]["failFast"] = json!(rng.bool());
    let mut last = "each";
    if rng.bool() {
        last = "next";
        tasks.push(random_job(index, last, rng));
        tasks[3]["follows"] = json!("each");
    }
    tasks[2]["dependsOn"] = if rng.bool() {
        json!([last])
    } else {
        json!(["first", last])
    };
    tasks[2]["when"] = json!(random_condition(rng));
    tasks
}

impl World {
    pub(super) fn client_step(&mut self) {
        let delay = ms(self.rng.u64(..300));
        self.after(delay, Event::ClientStep);
        self.step_cron();
        if self.phase >= Phase::Draining {
            return self.release_holds();
        }
        self.maybe_upload();
        if self.kind.load == Load::Mixed && self.rng.bool() {
            self.read_random_job();
        }
        if self.kind.load != Load::Mixed {
            let cpu = self.rng.u32(1..=3);
            let replicas = match self.kind.load {
                Load::BlockedGang(_) => 6,
                _ => self.rng.u32(4..=6),
            };
            self.probe(SINGLE_TENANT, 1, cpu);
            self.probe(GANG_TENANT, replicas, 1);
        }
        let has_room = self.backlog() < self.kind.max_backlog;
        if matches!(self.kind.load, Load::Oversubscribed | Load::BlockedGang(_)) {
            if has_room {
                self.submit_plain("b", 1, 1);
            }
        } else if has_room && self.kind.kubernetes.is_some() && self.rng.bool() {
            self.submit_image_job();
        } else if has_room && self.rng.u8(..3) > 0 {
            self.submit_random();
        } else if self.rng.u8(..12) == 0 {
            self.cancel_latest();
        } else if self.rng.bool() {
            self.change_random_job();
        }
    }

    fn backlog(&self) -> usize {
        let jobs = self.kind.oracle.jobs.values();
        let open = self
            .kind
            .submissions
            .iter()
            .filter(|it| !it.is_acknowledged);
        open.count()
            + jobs
                .filter(|job| matches!(job.state, JobState::Pending | JobState::Running))
                .count()
    }

    /// Undoes the rollouts, suspensions, cordons and quarantines that would keep jobs from finishing.
    fn release_holds(&mut self) {
        self.send_rollout(Default::default());
        let oracle = &self.kind.oracle;
        let suspended = oracle
            .jobs
            .keys()
            .filter(|id| oracle.job_rows[*id]["isSuspended"] == true);
        let mut requests =
            Vec::from_iter(suspended.map(|id| Request::ChangeJob(*id, Verb::Resume)));
        if oracle.unfinished().is_some() {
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

    fn submit_image_job(&mut self) {
        let index = self.kind.submissions.len();
        let mut job = random_job(index, "first", &mut self.rng);
        job["image"] = json!("image");
        job["queue"] = json!("x");
        job["resources"]["gpu"] = json!(0);
        let spec = from_value(job).expect("the spec is valid");
        self.add_submission(
            POD_TENANT,
            Request::SubmitJob(spec, Some(index.to_string())),
        );
    }

    fn submit_random(&mut self) {
        let index = self.kind.submissions.len();
        let key = index.to_string();
        let tenant = ["a", "b"][self.shape.pick(2, &mut self.rng)];
        let after = self.random_predecessors(tenant);
        let rng = &mut self.rng;
        if rng.u8(..5) > 0 {
            let mut job = random_job(index, "first", rng);
            if after != json!([]) && rng.bool() {
                job["deadlineSeconds"] = json!(rng.u64(1..=3));
            }
            job["after"] = after;
            let spec = from_value(job).expect("the spec is valid");
            return self.add_submission(tenant, Request::SubmitJob(spec, Some(key)));
        }
        let limits = [(); 2].map(|()| (rng.u8(..3) == 0).then(|| rng.usize(1..3)));
        let mut tasks = random_tasks(index, rng);
        tasks[1]["parallelism"] = json!(limits[1]);
        let spec = json!({ "tasks": tasks, "parallelism": limits[0], "after": after });
        let spec: WorkflowSpec = from_value(spec).expect("the spec is valid");
        let oracle = &mut self.kind.oracle;
        oracle.limits.parallelism.insert(key.clone(), limits);
        oracle
            .dependencies
            .after
            .insert(key.clone(), spec.after.clone());
        self.add_submission(tenant, Request::SubmitWorkflow(spec, Some(key)));
    }

    /// An `after` with some of the tenant's latest jobs and workflows.
    fn random_predecessors(&mut self, tenant: &str) -> Value {
        let mut after = Vec::new();
        let jobs = self.kind.oracle.jobs.values().rev();
        for job in jobs.filter(|job| job.tenant == tenant).take(2) {
            if self.kind.load == Load::Mixed && self.rng.u8(..3) == 0 {
                after.push(
                    json!({ "id": submission_id(job), "when": random_condition(&mut self.rng) }),
                );
            }
        }
        after.into()
    }

    fn add_submission(&mut self, tenant: &str, request: Request) {
        self.kind.submissions.push(Submission {
            call: Call::Api(Caller::Tenant(tenant.into()), request),
            is_acknowledged: false,
        });
        self.submit(self.kind.submissions.len() - 1);
    }

    /// Cancels the latest jobs and workflows in one request. They may wait for each other.
    fn cancel_latest(&mut self) {
        let jobs = self.kind.oracle.jobs.values().rev();
        let mut ids = Vec::from_iter(jobs.take(4).map(|job| submission_id(job)));
        ids.dedup();
        self.rng.shuffle(&mut ids);
        self.cancel(ids.clone(), Caller::Admin(None), Request::Cancel(ids));
    }

    fn change_random_job(&mut self) {
        // A rerun would give a probing tenant, or the cron job, a second job.
        if let Some(job) = self
            .rng
            .choice(self.kind.oracle.jobs.values().rev().take(8))
            && !self.kind.probes.contains_key(&*job.tenant)
            && job.spec.name != CRON
        {
            let verb =
                [Verb::Cancel, Verb::Suspend, Verb::Resume, Verb::Rerun][self.rng.usize(..4)];
            let request = match (&job.task, self.rng.u8(..4)) {
                (_, 0) => Request::ExplainJob(job.id),
                (Some(task), 3) if verb == Verb::Rerun => {
                    Request::RerunWorkflowFrom(task.workflow, job.spec.name.clone())
                }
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
            other => panic!("submission {index} got {other:?}"),
        }
    }
}
