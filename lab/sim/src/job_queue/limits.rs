//! Checks committed rows against cordons, drains, the cap on lost attempts and parallelism limits.

use std::collections::BTreeMap;

use quorate_job_queue_core::job::{Job, JobState, Lease};
use quorate_wire::job_queue::Policy;
use serde_json::Value;

use super::committed::Jobs;
use crate::counters::Counters;

/// A leader enforces deadlines at least this often.
const MAINTENANCE_MS: u64 = 700;

#[derive(Default)]
struct Losses {
    /// A rerun changes it, and starts a new count.
    submitted_at: Value,
    last_attempt: Value,
    count: u32,
}

#[derive(Default)]
pub(super) struct Limits {
    /// The cordoned workers, with the deadlines of drains.
    cordons: BTreeMap<String, Option<u64>>,
    losses: BTreeMap<String, Losses>,
    /// By submission: the limits of its workflow and of its fan-out.
    pub parallelism: BTreeMap<String, [Option<usize>; 2]>,
}

impl Limits {
    /// Follows a row that is written, or deleted (`None`).
    pub fn on_row(
        &mut self,
        key: &str,
        row: Option<&Value>,
        policy: &Policy,
        counters: &mut Counters,
    ) {
        match (key.strip_prefix("row/cordon/"), row) {
            (Some(name), Some(row)) => {
                _ = self
                    .cordons
                    .insert(name.into(), row["drainDeadline"].as_u64())
            }
            (Some(name), None) => _ = self.cordons.remove(name),
            (None, Some(job)) if key.starts_with("row/job/") => {
                self.check_losses(key, job, policy, counters)
            }
            (None, _) => {}
        }
    }

    fn check_losses(&mut self, key: &str, job: &Value, policy: &Policy, counters: &mut Counters) {
        let losses = self.losses.entry(key.into()).or_default();
        let last = job["pastAttempts"]
            .as_array()
            .and_then(|it| it.last())
            .unwrap_or(&Value::Null);
        let is_new = losses.last_attempt != last["attempt"];
        losses.last_attempt = last["attempt"].clone();
        if losses.submitted_at != job["submittedAt"] {
            (losses.submitted_at, losses.count) = (job["submittedAt"].clone(), 0);
        } else if is_new && last["outcome"] == "Lost" {
            if last["message"]
                .as_str()
                .is_some_and(|it| it.contains("the drain of"))
            {
                return counters.add("attempts requeued by a drain");
            }
            if last["message"]
                .as_str()
                .is_some_and(|it| it.contains("by rollout"))
            {
                return counters.add("attempts requeued by a rollout");
            }
            losses.count += 1;
            let is_capped = job["message"]
                .as_str()
                .is_some_and(|it| it.contains("maxLostAttempts"));
            assert_eq!(
                is_capped && job["state"] == "Failed",
                losses.count >= policy.max_lost_attempts,
                "lost attempts: after {}, the job is {job}",
                losses.count
            );
            counters.add_if("jobs failed for lost attempts", is_capped);
        }
    }

    /// Checks an attempt that the latest batch has placed.
    pub fn on_lease(&self, job: &Job, lease: &Lease, jobs: &Jobs, counters: &mut Counters) {
        for (name, deadline) in &self.cordons {
            let runs_there = |lease: &Lease| {
                lease
                    .ranks
                    .iter()
                    .any(|rank| rank.node == *name && rank.outcome.is_none())
            };
            assert!(
                !runs_there(lease),
                "cordon: job {} starts on {name}",
                job.id
            );
            counters.add("starts beside a cordon");
            // The start is a reading of the leader's clock.
            if deadline.is_some_and(|at| at + MAINTENANCE_MS < lease.started_at) {
                let mut leases = jobs.values().filter_map(|job| job.lease.as_ref());
                assert!(
                    leases.all(|it| it.stop.is_some() || !runs_there(it)),
                    "drain: {name} keeps a job past its deadline"
                );
            }
        }
        let Some([of_workflow, of_task]) = self.parallelism.get(&job.spec.command[0]) else {
            return;
        };
        let running = jobs.values().filter(|it| {
            matches!(it.state, JobState::Pending | JobState::Running)
                && it.spec.command == job.spec.command
        });
        let items = running.clone().filter(|it| it.spec.name == "each").count();
        for (count, limit) in [(running.count(), of_workflow), (items, of_task)] {
            assert!(
                limit.is_none_or(|limit| count <= limit),
                "parallelism: job {} is one of {count} that are active, with a limit of {limit:?}",
                job.id
            );
            counters.add_if("parallelism limits reached", *limit == Some(count));
        }
    }
}
