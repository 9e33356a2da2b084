//! Soak tier: upgrades and scales a Cache, a RateLimiter and a CommitLog under load.

use anyhow::Result;

use crate::cluster::{Running, turn};
use crate::install::{definitions_are_installed, the_operator_is_installed};
use crate::resident::Resident;
use crate::tenants::Tenant;
use crate::together::{Scenario, stage, together};
use crate::{cache, commit_log, rate_limiter};

/// The kinds run in parallel, because each mostly waits.
#[test]
#[ignore = "the long tier"]
fn residents_are_upgraded_and_scaled_under_their_clients() -> Result<()> {
    let _turn = turn();
    let cluster = stage("the cluster starts", Running::up)?;
    definitions_are_installed(&cluster)?;
    the_operator_is_installed(&cluster)?;
    let cache = stage("a Cache serves", || cache::begin(&cluster))?;
    let limiter = stage("a RateLimiter serves", || rate_limiter::begin(&cluster))?;
    let log = stage("a CommitLog serves", || commit_log::begin(&cluster))?;
    together(vec![
        scenario(cache, |_| Ok(())),
        scenario(limiter, rate_limiter::nothing_is_in_doubt),
        scenario(log, |_| Ok(())),
    ])
}

/// `holds` checks what the clients cannot see.
fn scenario(resident: Resident, holds: fn(&Resident) -> Result<()>) -> Scenario<'static> {
    let kind = resident.resource.kind;
    let steps = move || {
        resident.a_missing_image_stops_at_one_and_an_upgrade_heals()?;
        resident.it_scales_out_and_in()?;
        holds(&resident)?;
        Box::new(resident).end()
    };
    (kind, Box::new(steps))
}
