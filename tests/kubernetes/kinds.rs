//! Long-running Kubernetes test (`make soak`): upgrades and scales a Cache, a RateLimiter and a CommitLog under load.

use anyhow::Result;

use crate::cluster::{RunningCluster, lock_machine};
use crate::install::{install_crds, install_operator_chart};
use crate::kind_fixture::KindFixture;
use crate::node_faults::FaultTarget;
use crate::stages::{Scenario, in_parallel, stage};
use crate::{cache, commit_log, geo_store, rate_limiter};

/// The kinds run in parallel, because each mostly waits.
#[test]
#[ignore = "the long tier"]
fn every_kind_is_upgraded_and_scaled_under_load() -> Result<()> {
    let _lock = lock_machine();
    let cluster = stage("the cluster starts", RunningCluster::up)?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    let cache = stage("a Cache serves", || cache::start(&cluster))?;
    let limiter = stage("a RateLimiter serves", || rate_limiter::start(&cluster))?;
    let log = stage("a CommitLog serves", || commit_log::start(&cluster))?;
    let geo = stage("a GeoStore serves", || geo_store::start(&cluster))?;
    in_parallel(vec![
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
