//! The policy file of a JobQueue: tenants, worker pools and scheduling settings. Schedulers reload it at run time.
//! The fields mirror the resource's spec, which documents them.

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

/// The key of a webhook's URL in its Secret.
pub const WEBHOOK_URL_KEY: &str = "url";

const DEFAULT_MAX_LOST_ATTEMPTS: u32 = 10;
const DEFAULT_DRAIN_TIMEOUT_SECONDS: u64 = 3600;
const DEFAULT_MAX_FILE_BYTES: u64 = 4 << 30;

/// The whole file. Keys that release 3 lacks are omitted while they have their defaults.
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
    #[serde(skip_serializing_if = "is_default_max_lost_attempts")]
    pub max_lost_attempts: u32,
    #[serde(skip_serializing_if = "is_default_drain_timeout")]
    pub drain_timeout_seconds: u64,
    /// The total size of each tenant's stored files.
    #[serde(skip_serializing_if = "is_default_max_file_bytes")]
    pub max_file_bytes: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub webhooks: Vec<Webhook>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub currency: String,
    /// Millionths of the currency for one hour of a core, a GiB of memory, or a unit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub prices: BTreeMap<String, u64>,
}

fn is_default_max_lost_attempts(attempts: &u32) -> bool {
    *attempts == DEFAULT_MAX_LOST_ATTEMPTS
}

fn is_default_drain_timeout(seconds: &u64) -> bool {
    *seconds == DEFAULT_DRAIN_TIMEOUT_SECONDS
}

fn is_default_max_file_bytes(bytes: &u64) -> bool {
    *bytes == DEFAULT_MAX_FILE_BYTES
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
            max_lost_attempts: DEFAULT_MAX_LOST_ATTEMPTS,
            drain_timeout_seconds: DEFAULT_DRAIN_TIMEOUT_SECONDS,
            max_file_bytes: DEFAULT_MAX_FILE_BYTES,
            webhooks: Vec::new(),
            currency: String::new(),
            prices: BTreeMap::new(),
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
}

impl Default for Tenant {
    fn default() -> Self {
        Self {
            share: Share::default(),
            namespace: None,
            queues: vec![Share::default()],
            secrets: Vec::new(),
            volumes: Vec::new(),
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

/// A destination for notifications. It has either `url` or `url_secret`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Webhook {
    pub name: String,
    pub url: Option<String>,
    pub url_secret: Option<String>,
    /// The tenants that may use it. If empty, all may.
    pub tenants: Vec<String>,
}
