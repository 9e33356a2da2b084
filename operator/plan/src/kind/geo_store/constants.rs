//! The constants of the GeoStore kind: names, default pools (StatefulSets) and ports.

use quorate_api::geo_store::DEFAULT_REGIONS;

use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct GeoStores;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "geo-store",
    tag: "geo",
    ports: &PORTS,
};

/// The members' binary.
pub(super) const BINARY: &str = "quorate-geo-store";

/// The pools of the default spec. A region's name is both the name and the tag of its pool.
pub(super) const DEFAULT_POOLS: [PoolName; 3] = {
    let [a, b, c] = DEFAULT_REGIONS;
    [
        PoolName::new(a, a),
        PoolName::new(b, b),
        PoolName::new(c, c),
    ]
};

/// Members replicate over the bus port. They have no Raft group, and an admin port only for backups.
pub(super) const PORTS: [Port; 4] = [
    Port::new("client", 8082, Audience::Clients).grpc(),
    Port::new("redis", 6379, Audience::Clients),
    Port::HEALTH,
    Port::BUS,
];

/// The name of the topology file in each region's ConfigMap.
pub(super) const TOPOLOGY_FILE: &str = "topology.json";
