//! The operator's constants for KvStore resources: object names, Raft group ID and ports.

use crate::group::Voters;
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct KvStores;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "kv-store",
    tag: "kvs",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("member", "");

/// The number of the metadata group.
pub(super) const GROUP: u64 = 1;

/// The voters of the metadata group, even if that makes four. Removal from the group quarantines a
/// member's ranges too, so a member that stays must never lose its vote.
pub(super) const VOTERS: Voters = Voters::First(5);

/// Its name is also that of the listener and of the entry in `status.endpoints`.
pub(super) const DYNAMODB_PORT: Port = Port::new("dynamodb", 8000, Audience::Clients).http();

pub(super) const PORTS: [Port; 6] = [
    Port::new("client", 7070, Audience::Clients).http(),
    DYNAMODB_PORT,
    Port::PEER,
    Port::ADMIN,
    Port::HEALTH,
    Port::BUS,
];
