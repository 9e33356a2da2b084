//! The tenants and queues of a JobQueue.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_wire::job_queue::DEFAULT_NAME;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// A tenant's name becomes part of a Secret's name, and both names become labels.
pub const TENANT_NAME: Rule = (
    "self.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "tenants: the name of a tenant or a queue must be a DNS label that begins with a letter, such as team-a",
);

/// Bounds of a weight.
pub const WEIGHT: Rule = (
    "self.weight >= 1 && self.weight <= 10000",
    "tenants: a weight must be 1 to 10000",
);

/// A tenant. Its token is in the Secret `NAME-job-tenant-TENANT`, which the operator creates if it is missing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueTenant {
    /// The tenant's name.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Its weight among the tenants, for capacity beyond their quotas.
    #[serde(default = "default_weight")]
    pub weight: i32,
    /// The resources that it is guaranteed, and limited to. Others borrow what it leaves idle. Unlisted resources have no limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub quota: BTreeMap<String, Quantity>,
    /// How much it may use beyond its quota. Without a quota, this is a limit with no guarantee.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub borrowing_limit: BTreeMap<String, Quantity>,
    /// The namespace in which its `image` jobs run, and whose Pods with `schedulerName: quorate` are scheduled. Setting it
    /// mounts the schedulers' service account token. That account has no rights until you grant them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
    /// Its queues. A job that names none goes to the first.
    #[serde(default = "default_queues")]
    #[schemars(length(min = 1, max = 32))]
    pub queues: Vec<JobQueueQueue>,
    /// The Secrets that its jobs may use. Its dedicated pools mount them from the JobQueue's
    /// namespace, and its Pods from `namespace`. A change drains and restarts those pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    pub secrets: Vec<String>,
    /// The PersistentVolumeClaims that its jobs may use, mounted like `secrets`. A claim must exist,
    /// and needs `ReadWriteMany` for use on several nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 253)))]
    pub volumes: Vec<String>,
}

/// A queue of a tenant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueueQueue {
    /// The queue's name.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Its weight among the tenant's queues.
    #[serde(default = "default_weight")]
    pub weight: i32,
    /// The resources that it is guaranteed within its tenant's share, and limited to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub quota: BTreeMap<String, Quantity>,
    /// How much it may use beyond its quota.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub borrowing_limit: BTreeMap<String, Quantity>,
}

fn rules(schema: &mut Schema) {
    attach(schema, &[TENANT_NAME, WEIGHT]);
}

fn default_weight() -> i32 {
    1
}

fn default_queues() -> Vec<JobQueueQueue> {
    vec![JobQueueQueue {
        name: DEFAULT_NAME.into(),
        weight: default_weight(),
        quota: BTreeMap::new(),
        borrowing_limit: BTreeMap::new(),
    }]
}

pub(super) fn default_tenants() -> Vec<JobQueueTenant> {
    vec![JobQueueTenant {
        name: DEFAULT_NAME.into(),
        weight: default_weight(),
        quota: BTreeMap::new(),
        borrowing_limit: BTreeMap::new(),
        namespace: None,
        queues: default_queues(),
        secrets: Vec::new(),
        volumes: Vec::new(),
    }]
}
