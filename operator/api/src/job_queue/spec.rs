//! The spec of a JobQueue and its validation rules.

use std::borrow::Cow;

use super::files::JobQueueFiles;
use super::pool::{DEFAULT_POOL, JobQueueWorkerPool, MAX_POOLS};
use super::pricing::JobQueuePricing;
use super::scheduling::{JobQueueLimits, JobQueueScheduling};
use super::tenant::{JobQueueTenant, default_tenants};
use super::webhook::JobQueueWebhook;
use crate::Storage;
use crate::rules::Rule;
use crate::spec::custom_resource;

/// The sizes of the schedulers' Raft group.
pub const REPLICAS: Rule = (
    "self in [1, 3, 5]",
    "replicas must be 1, 3 or 5: it is the number of schedulers; for workers, change workerPools[].minReplicas",
);

/// A StatefulSet's name has at most 52 characters.
pub const NAMES_FIT: Rule = (
    "size(self.metadata.name) > 40 || !has(self.spec.workerPools) || self.spec.workerPools.all(p, size(self.metadata.name) + size(p.name) <= 47)",
    "spec.workerPools: metadata.name and a pool's name must have at most 47 characters together, because pod names hold both",
);

/// Jobs and tokens refer to tenants by name.
pub const TENANTS_ARE_UNIQUE: Rule = (
    "self.tenants.all(t, self.tenants.exists_one(o, o.name == t.name))",
    "tenants must have different names",
);

/// Each pool is a StatefulSet.
pub const POOLS_ARE_UNIQUE: Rule = (
    "!has(self.workerPools) || self.workerPools.all(p, self.workerPools.exists_one(o, o.name == p.name))",
    "workerPools must have different names",
);

/// A pool that is dedicated to an unknown tenant would stay idle.
pub const POOL_TENANTS_EXIST: Rule = (
    "!has(self.workerPools) || self.workerPools.all(p, !has(p.tenant) || \
     (has(self.tenants) ? self.tenants.exists(t, t.name == p.tenant) : p.tenant == 'default'))",
    "workerPools: tenant must be the name of one of the tenants",
);

/// SLO classes must be classes that schedulers count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name in ['read', 'write'])",
    "slo.classes must be read or write",
);

custom_resource! {
    /// A multi-tenant job scheduler.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "JobQueue",
        doc = "A replicated scheduler for jobs and workflows, with tenants, fair share and pools of workers.",
        status = "crate::JobQueueStatus",
        shortname = "jq",
        validation = NAMES_FIT,
        scale(
            spec_replicas_path = ".spec.replicas",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Schedulers", type_ = "integer", json_path = ".status.readyReplicas"),
        printcolumn(name = "Workers", type_ = "string", json_path = ".status.readyWorkers"),
        printcolumn(name = "Running", type_ = "integer", json_path = ".status.runningJobs"),
        printcolumn(name = "Pending", type_ = "integer", json_path = ".status.pendingJobs")
    )]
    #[x_kube(
        validation = TENANTS_ARE_UNIQUE,
        validation = POOLS_ARE_UNIQUE,
        validation = POOL_TENANTS_EXIST
    )]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION)]
    pub struct JobQueueSpec {
        /// Number of schedulers, which form a Raft group. `kubectl scale` sets it.
        #[serde(default = "default_replicas")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: i32,
        /// The worker pools. By default a sole tenant has the pool `worker`, and each of several
        /// tenants has a dedicated pool with its name. A removed pool is drained first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = MAX_POOLS))]
        pub worker_pools: Option<Vec<JobQueueWorkerPool>>,
        /// The tenants. Adding or removing a tenant or a pool restarts the schedulers one at a time; jobs keep running.
        #[serde(default = "default_tenants")]
        #[schemars(length(min = 1, max = 64))]
        pub tenants: Vec<JobQueueTenant>,
        /// Scheduling settings. A change restarts no pod.
        #[serde(default)]
        pub scheduling: JobQueueScheduling,
        /// Limits for each tenant. A change restarts no pod.
        #[serde(default)]
        pub limits: JobQueueLimits,
        /// The only destinations that jobs and workflows may notify.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 64))]
        pub webhooks: Vec<JobQueueWebhook>,
        /// Prices for the chargeback report. A change restarts no pod.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub pricing: Option<JobQueuePricing>,
        /// The store for job files and complete logs. Defaults to the schedulers' own volumes, as does `files: {}`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub files: Option<JobQueueFiles>,
        /// The volume of each scheduler. Workers have none.
        #[serde(default)]
        pub storage: Storage,
        /// Scheduled and on-demand backups.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
    }
    slo_classes = SLO_CLASSES;
    resources = super::JobQueueResources;
    wide_column(name = "Leader", type_ = "string", json_path = ".status.leader");
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
}

fn default_replicas() -> i32 {
    3
}

impl JobQueueSpec {
    /// The listed pools, or else those that the tenants have by default.
    #[must_use]
    pub fn pools(&self) -> Cow<'_, [JobQueueWorkerPool]> {
        let dedicated = |tenant: &JobQueueTenant| JobQueueWorkerPool {
            tenant: Some(tenant.name.clone()),
            ..JobQueueWorkerPool::named(&tenant.name)
        };
        match (&self.worker_pools, &self.tenants[..]) {
            (Some(listed), _) => listed.into(),
            (None, [_]) => vec![JobQueueWorkerPool::named(DEFAULT_POOL)].into(),
            (None, tenants) => tenants.iter().map(dedicated).collect(),
        }
    }
}
