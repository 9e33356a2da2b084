//! The operator's constants for StreamProcessor resources: object names, Raft group and ports.

use crate::group::{GroupSpec, Voters};
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct StreamProcessors;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "stream-processor",
    tag: "stp",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("member", "");

/// The metadata group, whose leader is the coordinator.
pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::First(5),
    salvage_hint: "restore a savepoint into a new processor, or let a new one read the topics again",
    rebuild_loss: Ok("the checkpoints that only the lost members had, without which the job stops"),
    other_data: Some("checkpoints"),
};

pub(super) const PORTS: [Port; 5] = [
    Port::new("client", 7070, Audience::Clients).http(),
    Port::PEER,
    Port::ADMIN,
    Port::HEALTH,
    Port::BUS,
];
