//! The constants of the CommitLog kind: names, pool (StatefulSet), Raft group and ports.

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
pub const POOL: PoolName = PoolName {
    name: "broker",
    tag: "",
};

/// The number of the metadata group.
pub(super) const GROUP: u64 = 1;

/// The standalone ports first, then those that only a cluster needs.
pub(super) const PORTS: [Port; 6] = [
    Port::new("client", 9092, Audience::Clients),
    Port::new("http", 7070, Audience::Clients),
    Port::new("health", 7073, Audience::Kubelet),
    Port::new("peer", 7071, Audience::Members),
    Port::new("admin", 7072, Audience::Operator),
    Port::new("bus", 7074, Audience::Members),
];
pub(super) const STANDALONE_PORT_COUNT: usize = 3;
