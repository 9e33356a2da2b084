//! Runs a plan's submissions on the JobQueue. Each is one short job of the first tenant.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use fastrand::Rng;
use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::controller::{self, Reply};
use quorate_job_queue_core::error::Error;
use quorate_lab_plan::{Plan, WorkloadName};
use serde_json::{Value, from_value, json};

use super::state::{JobQueue, Load, ReplyTo, World};
use crate::harness::{Action, Call, DataShape, Kind, Response};
use crate::plan::{Features, Setup, Spec, Target, numbered};

impl Target for JobQueue {
    const FEATURES: Features = Features {
        workloads: &[WorkloadName::Jobs],
        faults: &["power-loss", "disk-slow"],
        has_owners: true,
        default_keys: 1,
        fixed_keys: Some(1),
        ..Features::NONE
    };

    fn configure(_: &Plan, spec: &mut Spec, rng: &mut Rng) -> Result<Setup<Self>> {
        let schedulers = spec.count("replicas", 3, 1..=7)?;
        let workers = spec.count("workerPools.0.minReplicas", 2, 1..=32)?;
        let pool = spec
            .take("workerPools.0.name")?
            .unwrap_or(String::from("workers"));
        let capacity = spec
            .take("workerPools.0.capacity")?
            .unwrap_or(json!({ "cpu": 2, "memory": "2Gi" }));
        let mut policy = Value::Object(spec.take("scheduling")?.unwrap_or_default());
        policy["workerPools"] = json!([{ "name": "w", "minReplicas": workers, "maxReplicas": workers, "capacity": capacity }]);
        policy["tenants"] = spec
            .take("tenants")?
            .unwrap_or(json!([{ "name": "default" }]));
        // The final read must find every job.
        policy["maxFinishedJobs"] = json!(u32::MAX);
        let (mut kind, mut config) = Self::new(DataShape::PLAIN, rng);
        kind.policy = Arc::new(from_value(policy).context("target.spec")?);
        kind.latest_policy = kind.policy.clone();
        kind.kubernetes = None;
        (kind.schedulers, kind.load) = (schedulers, Load::Mixed);
        kind.max_part_bytes = None;
        kind.files = None;
        kind.draws_raft_limits = false;
        let group = config
            .group
            .as_mut()
            .expect("the schedulers have a Raft group");
        group.members = schedulers;
        group.max_snapshot_write = 0;
        Ok(Setup {
            kind,
            config,
            names: [numbered("n", schedulers), numbered(&pool, workers)].concat(),
        })
    }

    fn call(world: &mut World, at: usize, call: Call) {
        if call.action == Action::ReadJobs {
            return world.respond(call.id, Response::Ok(world.committed_jobs()));
        }
        let (key, tenant) = (call.id.to_string(), &world.kind.policy.tenants[0]);
        let spec = json!({ "command": [key], "queue": tenant.queues[0].name, "resources": { "cpu": "100m" } });
        let request = Request::SubmitJob(from_value(spec).expect("the spec is valid"), Some(key));
        let api_call = controller::Call::Api(Caller::Tenant(tenant.share.name.clone()), request);
        world.controller_event(
            at,
            controller::Event::Call(ReplyTo::Plan(call.id), api_call),
        );
    }

    fn servers(world: &World) -> Vec<usize> {
        (0..world.kind.schedulers).collect()
    }

    fn workers(world: &World) -> Vec<usize> {
        (world.kind.schedulers..world.nodes.len()).collect()
    }
}

impl World {
    pub(super) fn on_plan_reply(&mut self, id: u64, result: Result<Reply, Error>) {
        let response = match result {
            Ok(_) => Response::Ok(Value::Null),
            Err(Error::NotLeader) => Response::Moved,
            Err(error @ Error::OutcomeUnknown) => Response::Info(error.to_string()),
            Err(error) => Response::Fail(error.to_string()),
        };
        self.respond(id, response);
    }

    /// The jobs and usage records in the Raft log, as the `jobs` checker reads them.
    fn committed_jobs(&self) -> Value {
        let usage = self.kind.oracle.usage.iter();
        let ends: BTreeMap<_, _> = usage
            .map(|record| (record["job"].as_u64(), &record["finishedAt"]))
            .collect();
        let jobs = self.kind.oracle.jobs.values().map(|job| {
            json!({
                "id": job.id,
                "submission": job.spec.command[0],
                "stage": 0,
                "state": job.state,
                "attempt": job.attempt,
                "finishedAt": ends.get(&Some(job.id)).filter(|_| job.state.is_finished()),
            })
        });
        json!({ "jobs": jobs.collect::<Value>(), "attempts": self.kind.oracle.usage })
    }
}
