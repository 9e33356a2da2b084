//! The policy file of a JobQueue: tenants, worker pools and scheduling settings. Schedulers reload it at run time.
//! The fields mirror the resource's spec, which documents them.
#![expect(missing_docs, reason = "the CRD documents the fields")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::amounts::Amounts;

/// The name of the tenant and of the queue that exist by default.
pub const DEFAULT_NAME: &str = "default";
/// The most workers in one pool.
pub const MAX_WORKERS: u32 = 1000;

/// The file name of the administrator's token, and the suffix of its Secret's name.
pub const ADMIN_TOKEN: &str = "admin";
/// Precedes a tenant's name in the name of its token.
pub const TENANT_TOKEN_PREFIX: &str = "tenant-";
/// Precedes a worker pool's name in the name of its token.
pub const POOL_TOKEN_PREFIX: &str = "pool-";

/// The whole file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Policy {
    pub tenants: Vec<Tenant>,
    pub worker_pools: Vec<WorkerPool>,
    pub priority_classes: BTreeMap<String, i32>,
    pub scoring: Scoring,
    pub preemption: bool,
    pub grace_period_seconds: u64,
    pub min_run_seconds: u64,
    pub starvation_seconds: u64,
    pub max_timeout_seconds: Option<u64>,
    pub lease_seconds: u64,
    pub scale_in_delay_seconds: u64,
    pub max_jobs: usize,
    pub max_finished_jobs: usize,
    pub max_records: u64,
    pub max_log_bytes: u64,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            tenants: Vec::new(),
            worker_pools: Vec::new(),
            priority_classes: [
                ("low".into(), -100),
                ("normal".into(), 0),
                ("high".into(), 100),
            ]
            .into(),
            scoring: Scoring::BinPack,
            preemption: true,
            grace_period_seconds: 10,
            min_run_seconds: 30,
            starvation_seconds: 600,
            max_timeout_seconds: None,
            lease_seconds: 20,
            scale_in_delay_seconds: 60,
            max_jobs: 100_000,
            max_finished_jobs: 10_000,
            max_records: 1_000_000,
            max_log_bytes: 256 << 20,
        }
    }
}

impl Policy {
    /// The tenant of this name.
    pub fn tenant(&self, name: &str) -> Option<&Tenant> {
        self.tenants.iter().find(|tenant| tenant.share.name == name)
    }

    /// The worker pool of this name.
    pub fn pool(&self, name: &str) -> Option<&WorkerPool> {
        self.worker_pools.iter().find(|pool| pool.name == name)
    }
}

/// How a node is chosen among those that fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scoring {
    BinPack,
    Spread,
    LeastFragmentation,
}

/// The weight and quota of a tenant or a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Share {
    pub name: String,
    pub weight: u32,
    pub quota: Amounts,
    pub borrowing_limit: Amounts,
}

impl Default for Share {
    fn default() -> Self {
        Self {
            name: DEFAULT_NAME.into(),
            weight: 1,
            quota: Amounts::default(),
            borrowing_limit: Amounts::default(),
        }
    }
}

/// A tenant and its queues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Tenant {
    #[serde(flatten)]
    pub share: Share,
    pub namespace: Option<String>,
    pub queues: Vec<Share>,
}

impl Default for Tenant {
    fn default() -> Self {
        Self {
            share: Share::default(),
            namespace: None,
            queues: vec![Share::default()],
        }
    }
}

/// A pool of identical workers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerPool {
    pub name: String,
    pub min_replicas: u32,
    pub max_replicas: u32,
    pub capacity: Amounts,
    pub labels: BTreeMap<String, String>,
    pub taints: BTreeMap<String, String>,
    pub tenant: Option<String>,
}
