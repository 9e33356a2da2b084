//! The worker pools of a JobQueue.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use super::JobQueueResources;
use crate::rules::{Rule, attach};

/// The name of the pool that a sole tenant has by default.
pub const DEFAULT_POOL: &str = "worker";

/// The maximum number of pools.
pub const MAX_POOLS: usize = 16;

/// The maximum length of a pool's name.
pub const MAX_POOL_NAME_LENGTH: usize = 24;

/// The name becomes part of pod names, and their component label.
pub const POOL_NAME: Rule = (
    "self.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$') && self.name != 'scheduler'",
    "workerPools: a name must be a DNS label that begins with a letter, and not scheduler",
);

/// Bounds of a pool's size.
pub const POOL_SIZE: Rule = (
    "self.minReplicas >= 0 && self.minReplicas <= 1000 && \
     (!has(self.maxReplicas) || (self.maxReplicas >= self.minReplicas && self.maxReplicas <= 1000))",
    "workerPools: minReplicas must be 0 to 1000, and maxReplicas must be minReplicas to 1000",
);

/// A StatefulSet of identical workers. Jobs on one pool are not isolated from each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueWorkerPool {
    /// The pool's name. Jobs can select it by the label `pool`.
    #[schemars(length(max = MAX_POOL_NAME_LENGTH))]
    pub name: String,
    /// The number of workers while no job waits.
    #[serde(default = "default_min_replicas")]
    pub min_replicas: i32,
    /// The number of workers up to which the pool grows for pending jobs. Defaults to `minReplicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_replicas: Option<i32>,
    /// What each worker offers to jobs: `cpu`, `memory`, `gpu` and any other name. If omitted, it
    /// follows the requests in the pool's `resources`. Without those it is 2 CPUs and 2Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub capacity: Option<BTreeMap<String, Quantity>>,
    /// Requests and limits of each worker's pod. Defaults to `spec.resources`. CPU and memory
    /// requests that are omitted follow `capacity`, if that is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<JobQueueResources>,
    /// Labels for the selectors of jobs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub labels: BTreeMap<String, String>,
    /// Taints, as keys and values. Only jobs that tolerate all of them run here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub taints: BTreeMap<String, String>,
    /// If set, only this tenant's jobs run here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub tenant: Option<String>,
    /// Whether all tenants' jobs run here, where they can read each other's files. With several
    /// tenants, a pool needs either this or `tenant`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<bool>,
    /// Node labels for the pool's pods. They are added to `pods.nodeSelector`, and win for the same key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub node_selector: BTreeMap<String, String>,
}

impl JobQueueWorkerPool {
    /// A pool with this name and default settings.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            min_replicas: default_min_replicas(),
            max_replicas: None,
            capacity: None,
            resources: None,
            labels: BTreeMap::new(),
            taints: BTreeMap::new(),
            tenant: None,
            shared: None,
            node_selector: BTreeMap::new(),
        }
    }

    /// `capacity`, or the default if it is omitted.
    #[must_use]
    pub fn capacity_or_default(&self) -> &BTreeMap<String, Quantity> {
        self.capacity.as_ref().unwrap_or(&DEFAULT_CAPACITY)
    }
}

fn rules(schema: &mut Schema) {
    attach(schema, &[POOL_NAME, POOL_SIZE]);
}

fn default_min_replicas() -> i32 {
    2
}

static DEFAULT_CAPACITY: LazyLock<BTreeMap<String, Quantity>> = LazyLock::new(|| {
    [("cpu", "2"), ("memory", "2Gi")]
        .map(|(name, amount)| (name.into(), Quantity(amount.into())))
        .into()
});
