//! The operator's constants for Cache resources: object names, Raft group ID and ports.

use quorate_wire::cache::VOTERS;

use crate::group::{GroupSpec, Voters};
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct Caches;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "cache",
    tag: "che",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("member", "");

/// A cluster's metadata group, which stores the slot assignment.
pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::First(VOTERS as i32),
    salvage_hint: "only a rebuild or a backup recovers its keys",
    rebuild_loss: Ok("the keys and writes that only the lost members had"),
    other_data: None,
};

/// The standalone ports first, then those of a cluster, then that of mode `Replicated`.
pub(super) const PORTS: [Port; 7] = [
    Port::new("client", 6379, Audience::Clients),
    Port::new("http", 7070, Audience::Clients).http(),
    Port::HEALTH,
    Port::PEER,
    Port::ADMIN,
    Port::BUS,
    Port::new("sentinel", 26379, Audience::Clients),
];
pub(super) const STANDALONE_PORT_COUNT: usize = 3;
/// Backups need the admin port. It accepts the host name that the peer port gives a member.
pub(super) const BACKUP_PORT_COUNT: usize = 5;
pub(super) const CLUSTER_PORT_COUNT: usize = 6;
