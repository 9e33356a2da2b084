//! The scheduling settings and per-tenant limits of a JobQueue.

use std::collections::BTreeMap;

use quorate_wire::job_queue::Policy;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Scheduling settings. A change restarts no pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct JobQueueScheduling {
    /// Priorities by class name. They order the jobs within a queue. A job without a class has priority 0.
    #[schemars(extend("maxProperties" = 32))]
    pub priority_classes: BTreeMap<String, i32>,
    /// How a node is chosen among those that fit.
    pub scoring: JobQueueScoring,
    /// Whether running jobs are stopped for a higher priority in their queue, or to restore fair shares.
    pub preemption: bool,
    /// The time between SIGTERM and SIGKILL when a job is stopped.
    #[schemars(range(min = 0, max = 3600))]
    pub grace_period_seconds: i64,
    /// How long a job runs before it can be preempted. The time doubles with each of its preemptions,
    /// except against a tenant that reclaims its quota.
    #[schemars(range(min = 0, max = 86_400))]
    pub min_run_seconds: i64,
    /// A job that has been the oldest in its queue for this long goes first, whatever its priority and share.
    /// Only jobs within a guaranteed quota go before it.
    #[schemars(range(min = 1, max = 604_800))]
    pub starvation_seconds: i64,
    /// The default and maximum `timeoutSeconds` of submitted jobs. It bounds how long a reservation keeps capacity idle.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31_536_000))]
    pub max_timeout_seconds: Option<i64>,
    /// A worker that cannot reach a leader for this long kills its jobs, which then run elsewhere.
    #[schemars(range(min = 3, max = 3600))]
    pub lease_seconds: i64,
    /// How long demand must stay low before workers are drained.
    #[schemars(range(min = 0, max = 86_400))]
    pub scale_in_delay_seconds: i64,
    /// How long a rollout waits for the jobs on each worker before it interrupts them. It is also
    /// the default timeout of `quorate jobs drain`.
    #[schemars(range(min = 0, max = 31_536_000))]
    pub drain_timeout_seconds: i64,
    /// A job fails once this many of its attempts were lost, whatever its `retries`.
    #[schemars(range(min = 1, max = 1000))]
    pub max_lost_attempts: i32,
}

/// A node scoring strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum JobQueueScoring {
    /// The fullest node.
    BinPack,
    /// The emptiest node.
    Spread,
    /// The node that strands the least GPU capacity for the current mix of jobs (fragmentation gradient descent).
    LeastFragmentation,
}

/// Limits for each tenant. A change restarts no pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct JobQueueLimits {
    /// Unfinished jobs, with all tasks of unfinished workflows. Further submissions are refused.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_jobs: i64,
    /// Finished jobs that are kept. The oldest are deleted. A workflow counts as one, and the tasks
    /// of finished workflows are limited to the larger of this number and 50,000.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_finished_jobs: i64,
    /// Usage records that are kept, and likewise audit records. Usage totals are kept for good.
    #[schemars(range(min = 1, max = 100_000_000))]
    pub max_records: i64,
    /// Bytes of job logs that are kept. The logs of the oldest jobs are deleted.
    #[schemars(range(min = 1_048_576))]
    pub max_log_bytes: i64,
    /// Bytes of input files, output files and complete logs that are kept.
    #[schemars(range(min = 1_048_576))]
    pub max_file_bytes: i64,
}

impl Default for JobQueueScheduling {
    fn default() -> Self {
        let policy = Policy::default();
        Self {
            priority_classes: policy.priority_classes,
            scoring: JobQueueScoring::BinPack,
            preemption: policy.preemption,
            grace_period_seconds: policy.grace_period_seconds.cast_signed(),
            min_run_seconds: policy.min_run_seconds.cast_signed(),
            starvation_seconds: policy.starvation_seconds.cast_signed(),
            max_timeout_seconds: None,
            lease_seconds: policy.lease_seconds.cast_signed(),
            scale_in_delay_seconds: policy.scale_in_delay_seconds.cast_signed(),
            drain_timeout_seconds: policy.drain_timeout_seconds.cast_signed(),
            max_lost_attempts: policy.max_lost_attempts.cast_signed(),
        }
    }
}

impl Default for JobQueueLimits {
    fn default() -> Self {
        let policy = Policy::default();
        Self {
            max_jobs: policy.max_jobs as i64,
            max_finished_jobs: policy.max_finished_jobs as i64,
            max_records: policy.max_records.cast_signed(),
            max_log_bytes: policy.max_log_bytes.cast_signed(),
            max_file_bytes: policy.max_file_bytes.cast_signed(),
        }
    }
}
