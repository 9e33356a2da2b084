//! The JobQueue demos.

mod cluster;
mod leaderless;
mod operations;
mod sharing;

use serde_json::json;

use super::harness::{Demo, Kind, PlanDemo};
use cluster::{resource, shared_by};

pub(super) const KIND: Kind = Kind {
    name: "jobqueue",
    plans: &[PlanDemo {
        name: "failover",
        about: "the leading scheduler and a worker are killed, and every job succeeds",
        plan: "job-queue-failover",
        brief_seconds: 9,
        evidence: Some("attempts were repeated"),
    }],
    demos: &[
        Demo {
            name: "tenants",
            about: "a tenant is held to its quota, cannot see another's jobs, and is billed for its own",
            resource: || {
                shared_by(json!([{ "name": "red", "quota": { "cpu": 1 } }, { "name": "blue" }]))
            },
            show: |harness| Box::pin(sharing::tenants(harness)),
        },
        Demo {
            name: "fair-share",
            about: "a tenant of weight 3 arrives behind a backlog, and gets three quarters of the cluster",
            resource: || shared_by(json!([{ "name": "red" }, { "name": "blue", "weight": 3 }])),
            show: |harness| Box::pin(sharing::fair_share(harness)),
        },
        Demo {
            name: "preemption",
            about: "an urgent job preempts another in a full quota, which then resumes from its checkpoint",
            resource: || {
                resource(json!({ "tenants": [{ "name": "default", "quota": { "cpu": 1 } }] }))
            },
            show: |harness| Box::pin(sharing::preemption(harness)),
        },
        Demo {
            name: "gang",
            about: "a gang reserves the cluster, and only a job that cannot delay it backfills",
            resource: || resource(json!({})),
            show: |harness| Box::pin(sharing::gang(harness)),
        },
        Demo {
            name: "workflow",
            about: "a workflow fans out, fails, and is rerun from the failed task",
            resource: || resource(json!({})),
            show: |harness| Box::pin(operations::workflow(harness)),
        },
        Demo {
            name: "autoscaling",
            about: "the pool grows for a backlog, and drains before it shrinks",
            resource: || {
                resource(
                    json!({ "workerPools": [{ "name": "worker", "minReplicas": 1, "maxReplicas": 3 }] }),
                )
            },
            show: |harness| Box::pin(operations::autoscaling(harness)),
        },
        Demo {
            name: "leaderless",
            about: "a simulation compares this scheduler with leaderless sampling, as in Sparrow",
            resource: || resource(json!({ "workerPools": [] })),
            show: |harness| Box::pin(async { leaderless::show(harness) }),
        },
    ],
};
