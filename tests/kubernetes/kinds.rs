//! The kinds that share a [`KindFixture`]. `make soak` upgrades and scales them under load.

use anyhow::Result;

use crate::cluster::{Cluster, lock_machine};
use crate::install::start_cluster;
use crate::kind_fixture::KindFixture;
use crate::node_faults::FaultTarget;
use crate::stages::{Scenario, in_parallel};
use crate::{cache, commit_log, geo_store, kv_store, rate_limiter};

/// Starts a Cache, a RateLimiter, a CommitLog, a GeoStore and a KvStore, with their clients.
pub fn start_all(cluster: &Cluster) -> Result<[KindFixture; 5]> {
    let mut fixtures = [const { None }; 5];
    let [cache, limiter, log, geo, kv] = &mut fixtures;
    let start = |slot: &mut Option<KindFixture>, start: fn(&Cluster) -> Result<KindFixture>| {
        start(cluster).map(|it| *slot = Some(it))
    };
    cache::prepare(cluster)?;
    in_parallel(vec![
        ("a Cache serves", Box::new(|| start(cache, cache::start))),
        (
            "a RateLimiter serves",
            Box::new(|| start(limiter, rate_limiter::start)),
        ),
        (
            "a CommitLog serves",
            Box::new(|| start(log, commit_log::start)),
        ),
        (
            "a GeoStore serves",
            Box::new(|| start(geo, geo_store::start)),
        ),
        ("a KvStore serves", Box::new(|| start(kv, kv_store::start))),
    ])?;
    Ok(fixtures.map(|it| it.expect("every start succeeded")))
}

/// The kinds run in parallel, because each mostly waits.
#[test]
#[ignore = "the long tier"]
fn every_kind_is_upgraded_and_scaled_under_load() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let [cache, limiter, log, geo, kv] = start_all(&cluster)?;
    in_parallel(vec![
        scenario(kv, |it| kv_store::check_data(&it.resource)),
        scenario(geo, |it| geo_store::check_counter(&it.resource)),
        scenario(cache, |_| Ok(())),
        scenario(limiter, rate_limiter::check_no_counter_in_doubt),
        scenario(log, |_| Ok(())),
    ])
}

/// `holds` checks what the clients cannot see.
fn scenario(fixture: KindFixture, holds: fn(&KindFixture) -> Result<()>) -> Scenario<'static> {
    let kind = fixture.resource.kind;
    let steps = move || {
        fixture.upgrade_after_missing_image()?;
        fixture.scale_out_and_in()?;
        holds(&fixture)?;
        Box::new(fixture).finish()
    };
    (kind, Box::new(steps))
}
