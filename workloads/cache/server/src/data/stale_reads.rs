//! Chooses the member that answers an HTTP read with `maxStalenessMs`. The reads of a hot key are spread over its shard.

use std::time::Duration;

use quorate_cache_core::cluster::member::Health;
use quorate_cache_core::slot;

use super::server::Server;

/// Where a read that allows a stale value is answered.
pub enum StaleRoute {
    /// On the primary, like any read.
    Primary,
    /// On this member, which is a replica within the bound.
    Here,
    /// On the replica with this host name.
    Replica(String),
}

pub fn route(
    Server { driver, engine, .. }: &mut Server,
    key: &[u8],
    bound: Duration,
) -> StaleRoute {
    let Some(driver) = driver.as_mut() else {
        return StaleRoute::Primary;
    };
    let (slot, node) = (slot::of(key), driver.node());
    if node
        .shard()
        .is_some_and(|own| own.slots.contains(slot) && own.primary.as_ref() != Some(node.id()))
    {
        return if driver.check_staleness(bound) {
            StaleRoute::Here
        } else {
            StaleRoute::Primary
        };
    }
    let map = node.map();
    if engine.count_stale_read(key, map.nodes.len())
        && let Some(shard) = map.shards.iter().find(|it| it.slots.contains(slot))
        && let Some(name) = fastrand::choice(shard.in_sync.keys())
        && shard
            .primary
            .as_ref()
            .is_some_and(|primary| primary.name != *name)
        && node.health(shard, name) == Health::Online
    {
        return StaleRoute::Replica(map.nodes[name].endpoint.host.clone());
    }
    StaleRoute::Primary
}
