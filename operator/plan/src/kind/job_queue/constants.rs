//! The constants of the JobQueue kind: names, pools (StatefulSets) and ports.

use quorate_api::job_queue::DEFAULT_POOL;

use crate::pool::{Audience, KindNames, PoolName, Port};
use crate::{GroupSpec, Voters};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct JobQueues;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "job-queue",
    tag: "job",
    ports: &PORTS,
};

/// The binary of schedulers and workers.
pub(super) const BINARY: &str = "quorate-job-queue";

pub(super) const SCHEDULERS: PoolName = PoolName::new("scheduler", "");
pub(super) const DEFAULT_POOLS: [PoolName; 2] =
    [SCHEDULERS, PoolName::new(DEFAULT_POOL, DEFAULT_POOL)];

/// The port of the HTTP API.
pub(super) const CLIENT_PORT: Port = Port::new("client", 8083, Audience::Clients).http();

/// The gRPC port for workers.
pub(super) const AGENT_PORT: Port = Port::new("agent", 7075, Audience::Workers);

/// The schedulers' ports. Followers forward requests to the leader's bus port.
pub(super) const PORTS: [Port; 6] = [
    CLIENT_PORT,
    Port::PEER,
    Port::ADMIN,
    Port::HEALTH,
    Port::BUS,
    AGENT_PORT,
];

pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::All,
    salvage_hint: "its volume can be copied",
    rebuild_loss: Ok(
        "the jobs, results and files that only the lost schedulers had, so a job may run again",
    ),
    other_data: None,
};

/// The name of the policy file in the schedulers' ConfigMap.
pub(super) const POLICY_FILE: &str = "policy.json";

/// The variable that tells a worker what it offers.
pub(super) const CAPACITY_VARIABLE: &str = "QUORATE_CAPACITY";
