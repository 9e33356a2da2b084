//! The operator's constants for RaftCluster resources: object names, Raft group ID and ports.

use crate::group::{GroupSpec, Voters};
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct RaftClusters;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "raft-cluster",
    tag: "rcl",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("member", "");

/// The only group.
pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::All,
    salvage_hint: "GET /kv?consistency=stale lists it without a leader, at the addresses in status.endpoints, and \
              docs/reference/http-api.md#recovering-data-after-quorum-loss shows how to copy it \
              to another cluster",
    rebuild_loss: Ok("the writes that the survivor has not received"),
    other_data: None,
};

/// Only with `spec.etcd`. Its name is also that of the listener and of its `status.endpoints`.
pub(super) const ETCD_PORT: Port = Port::new("etcd", 2379, Audience::Clients).grpc();

pub(super) const PORTS: [Port; 5] = [
    Port::new("client", 7070, Audience::Clients).http(),
    ETCD_PORT,
    Port::PEER,
    Port::ADMIN,
    Port::HEALTH,
];
