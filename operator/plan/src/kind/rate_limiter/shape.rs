//! What is the same for every RateLimiter: its pool, its ports, its group.

use quorate_wire::rate_limiter::VOTERS;

use crate::group::{GroupSpec, Voters};
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct RateLimiters;

/// How its objects are marked.
pub(super) const NAMES: KindNames = KindNames {
    app: "rate-limiter",
    tag: "rlm",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName {
    name: "member",
    tag: "",
};

/// Of a cluster: it keeps whose a counter is.
pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::First(VOTERS as i32),
    salvage: "nothing but counters is there; make a new rate limiter",
    beside: None,
};

/// Those of a member that is by itself, and then those that a cluster needs too.
pub(super) const PORTS: [Port; 6] = [
    Port::new("client", 8081, Audience::Clients),
    Port::new("redis", 6379, Audience::Clients),
    Port::new("health", 7073, Audience::Kubelet),
    Port::new("peer", 7071, Audience::Members),
    Port::new("admin", 7072, Audience::Operator),
    Port::new("bus", 7074, Audience::Members),
];
pub(super) const PORTS_ALONE: usize = 3;
