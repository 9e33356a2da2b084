//! The kinds that share a [`KindFixture`]. `make soak` upgrades and scales them under load.

use anyhow::Result;

use crate::cluster::{Cluster, lock_machine};
use crate::install::start_cluster;
use crate::kind_fixture::{IdleFixture, KindFixture};
use crate::node_faults::FaultTarget;
use crate::stages::{Scenario, in_parallel};
use crate::{cache, commit_log, geo_store, kv_store, rate_limiter};

/// Creates a Cache, a RateLimiter, a CommitLog, a GeoStore and a KvStore.
pub fn create_all(cluster: &Cluster) -> Result<[IdleFixture; 5]> {
    let mut fixtures = [const { None }; 5];
    let [cache, limiter, log, geo, kv] = &mut fixtures;
    let create = |slot: &mut Option<IdleFixture>, create: fn(&Cluster) -> Result<IdleFixture>| {
        create(cluster).map(|it| *slot = Some(it))
    };
    cache::prepare(cluster)?;
    in_parallel(vec![
        ("a Cache serves", Box::new(|| create(cache, cache::create))),
        (
            "a RateLimiter serves",
            Box::new(|| create(limiter, rate_limiter::create)),
        ),
        (
            "a CommitLog serves",
            Box::new(|| create(log, commit_log::create)),
        ),
        (
            "a GeoStore serves",
            Box::new(|| create(geo, geo_store::create)),
        ),
        (
            "a KvStore serves",
            Box::new(|| create(kv, kv_store::create)),
        ),
    ])?;
    Ok(fixtures.map(|it| it.expect("every scenario succeeded")))
}

/// Starts the clients of each kind, and waits until they are served.
pub fn start_clients(idle: [IdleFixture; 5]) -> Result<[KindFixture; 5]> {
    let mut fixtures = [const { None }; 5];
    let starts = idle
        .into_iter()
        .zip(&mut fixtures)
        .map(|(idle, slot)| -> Scenario<'_> {
            let start = || idle.start_clients().map(|it| *slot = Some(it));
            ("clients are served", Box::new(start))
        });
    in_parallel(starts.collect())?;
    Ok(fixtures.map(|it| it.expect("every scenario succeeded")))
}

/// The kinds run in parallel, because each mostly waits.
#[test]
#[ignore = "make soak PART=kubernetes/kinds"]
fn every_kind_is_upgraded_and_scaled_under_load() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let [cache, limiter, log, geo, kv] = start_clients(create_all(&cluster)?)?;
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
