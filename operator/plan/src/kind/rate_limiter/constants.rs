//! The operator's constants for RateLimiter resources: object names, Raft group ID and ports.

use quorate_wire::rate_limiter::VOTERS;

use crate::group::{GroupSpec, Voters};
use crate::pool::{Audience, KindNames, PoolName, Port};

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct RateLimiters;

/// Its label, name tag and ports.
pub(super) const NAMES: KindNames = KindNames {
    app: "rate-limiter",
    tag: "rlm",
    ports: &PORTS,
};

/// The only pool.
pub const POOL: PoolName = PoolName::new("member", "");

/// A cluster's metadata group, which determines the owner of each counter.
pub(super) const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::First(VOTERS as i32),
    salvage_hint: "it holds only counters; create a new rate limiter",
    rebuild_loss: Ok("the counters and overrides that only the lost members had"),
    other_data: None,
};

/// The standalone ports first, then those that only a cluster needs.
pub(super) const PORTS: [Port; 6] = [
    Port::new("client", 8081, Audience::Clients).grpc(),
    Port::new("redis", 6379, Audience::Clients),
    Port::HEALTH,
    Port::PEER,
    Port::ADMIN,
    Port::BUS,
];
pub(super) const STANDALONE_PORT_COUNT: usize = 3;
