//! The operator's constants for CommitLog resources: object names, Raft group ID and ports.

use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct CommitLogs;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "commit-log",
    tag: "clg",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("broker", "");

/// The number of the metadata group.
pub(super) const GROUP: u64 = 1;

/// The port of `spec.listeners.external`.
pub(super) const EXTERNAL_PORT: Port = Port::new("external", 9094, Audience::External);

/// The standalone ports first, then those that only a cluster needs, then the optional one.
pub(super) const PORTS: [Port; 7] = [
    Port::new("client", 9092, Audience::Clients),
    Port::new("http", 7070, Audience::Clients).http(),
    Port::HEALTH,
    Port::PEER,
    Port::ADMIN,
    Port::BUS,
    EXTERNAL_PORT,
];
pub(super) const STANDALONE_PORT_COUNT: usize = 3;
pub(super) const CLUSTER_PORT_COUNT: usize = 6;
