//! The reconcile of a GeoStore. Each region is repaired and scaled on its own, so one that is down blocks no other. Upgrades
//! restart one member at a time across all regions.

use jiff::Timestamp;
use quorate_api::GeoStoreStatus;
use quorate_wire::geo_store::GeoStoreMemberStatus;

use super::predicates::{
    may_remove_last, may_restart, member_with_other_ring, missing_member, others,
};
use super::regions::Region;
use super::validate::ValidGeoStore;
use super::{isolation, status};
use crate::pool::{
    self, Independent, MemberSet, Reason, Step, View, before_scaling, before_upgrades, claims,
    rollout, volumes,
};
use crate::{Decision, Desired, Observed, StatefulKind};

/// Decides the next step.
pub(super) fn decide<K>(
    desired: &Desired<K>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<GeoStoreStatus>
where
    K: StatefulKind<Resource = quorate_api::GeoStore, Valid = ValidGeoStore>,
{
    let (resource, valid) = (&desired.resource, &desired.valid);
    let old = resource.status.as_ref();
    let mut views = Vec::new();
    let mut earlier_members = 0;
    for pool in &desired.pools {
        let mut view = View::of(
            pool,
            &desired.env,
            old.map(|old| &old.common),
            observed,
            now,
        );
        view.earlier_members = earlier_members;
        earlier_members += view.replicas().unwrap_or(0);
        views.push(view);
    }
    let pools = views.iter().zip(&valid.regions).map(|(view, region)| {
        Independent::new(view.clone(), None)
            .with_precondition(may_restart(view, &views))
            .with_quorums(region.spec.replication_factor >= 3)
    });
    let pools: Vec<_> = pools.collect();
    let member_sets: Vec<_> = pools
        .iter()
        .map(|pool| pool as &dyn MemberSet<'_>)
        .collect();
    let deleting = resource.metadata.deletion_timestamp.is_some();
    let result = pool::run_phases(&member_sets, deleting, || {
        phases(valid, &pools, &views).and(pool::prune(&desired.pools, observed))
    });

    let mut status = old.cloned().unwrap_or_default();
    if result.applies {
        status::record_regions(valid, &views, observed, &mut status);
    }
    let members: Vec<_> = views.iter().map(|view| &view.observed_members).collect();
    status::report(resource, &members, &mut status);
    if result.applies {
        isolation::start_migration(&resource.spec, &views, &mut status);
    }
    let generation = resource.metadata.generation;
    let mut health =
        pool::update_status(&member_sets, &result.step, generation, &mut status.common);
    status::summarize_ready(&views, &mut health);
    pool::build_decision(&member_sets, result, status, health)
}

/// Repair, then upgrade, then scale. A repair holds up the upgrade everywhere, and scaling only in its own region.
fn phases<'a>(valid: &ValidGeoStore, pools: &[Independent<'a>], views: &[View<'a>]) -> Step {
    let repairs = pools.iter().map(|pool| {
        let repair = pool
            .replace_failed_first_revision()
            .and_unless_busy(|| pool.repair());
        pool.update_claims().and(repair)
    });
    let repairs: Vec<_> = repairs.collect();
    // A removed region has no template to upgrade to.
    let listed = pools.iter().zip(&valid.regions);
    let listed = listed.filter(|(_, region)| !region.is_removed);
    let listed: Vec<_> = listed.map(|(pool, _)| pool as &dyn MemberSet<'a>).collect();
    let repair = repairs.iter().cloned().fold(Step::default(), Step::and);
    let mut step = before_upgrades(&listed, repair);
    let upgrade = match step.is_busy() {
        true => Step::default(),
        false => pool::advance_canary(&listed).and_unless_busy(|| roll(&listed)),
    };
    step = step.and(upgrade.clone());
    for ((pool, region), repair) in pools.iter().zip(&valid.regions).zip(repairs) {
        let view = pool.view();
        // The upgrade cannot finish while another region is down, so scaling does not wait for it then.
        let is_other_down = others(view, views).any(|other| missing_member(other).is_some());
        let next = if repair.is_busy() {
            pool::before_all(&[pool], repair).only_refusals()
        } else if upgrade.is_busy() && !is_other_down {
            before_scaling(&[pool], upgrade.clone()).only_refusals()
        } else {
            Step::first_busy(&[
                &|_| scale(view, views, !valid.spec.remote_regions.is_empty()),
                &|_| claims::release(pool),
                &|_| match upgrade.is_busy() {
                    true => Step::default(),
                    false => volumes::recreate_set(pool, &step),
                },
                &|_| await_rebalance(view, region),
            ])
        };
        step = step.and(next);
    }
    views.iter().map(volumes::grow).fold(step, Step::and)
}

/// Upgrades the regions in order. A later region goes ahead only to replace a member that is down anyway, because the earlier
/// ones wait for that member.
fn roll(member_sets: &[&dyn MemberSet<'_>]) -> Step {
    member_sets
        .iter()
        .fold(Step::default(), |step, member_set| {
            let view = member_set.view();
            let next = match step.is_busy() && missing_member(view).is_none() {
                true => rollout::revoke_restart(view),
                false => rollout::roll(*member_set),
            };
            step.and(next)
        })
}

/// Scales one region: out all at once, and in one drained member at a time.
pub(super) fn scale<'a>(view: &View<'a>, views: &[View<'a>], has_remote_regions: bool) -> Step {
    let replicas = view.replicas().unwrap_or(view.wanted());
    let drained = match replicas > view.wanted() {
        true => may_remove_last(view, views, has_remote_regions),
        false => Ok(()),
    };
    let step = Independent::new(view.clone(), None)
        .with_precondition(drained)
        .scale();
    // New pods of a region that the upgrade has not reached start at the current revision.
    let mut members = view.members.values();
    let is_unreached = view.has_new_template || !members.any(|member| view.is_updated(member));
    match replicas < view.wanted() && rollout::is_needed(view) && is_unreached {
        true => step.partition(view.pool.name.name, view.wanted()),
        false => step,
    }
}

/// Keeps the resource Progressing until the region's members use the desired ring and have moved their data.
fn await_rebalance(view: &View<'_>, region: &Region) -> Step {
    let hands_off = view.members.values().find_map(|member| {
        let status = member.kind_status::<GeoStoreMemberStatus>()?;
        (status.handoff_partitions > 0).then_some((member, status.handoff_partitions))
    });
    let message = if region.ring_members < region.members {
        format!(
            "waiting for the new members of region {} to start",
            region.spec.name
        )
    } else if let Some(pod) = member_with_other_ring(view, 0..view.wanted()) {
        format!("waiting for {pod} to load the new topology")
    } else if let Some((member, count)) = hands_off {
        format!(
            "waiting for {} to hand off {count} partitions",
            view.pod_name(member.ordinal)
        )
    } else if region.is_removed {
        format!("removing region {}", region.spec.name)
    } else {
        return Step::default();
    };
    let statuses = view
        .members
        .values()
        .filter_map(|it| it.kind_status::<GeoStoreMemberStatus>());
    let partitions: u64 = statuses.map(|it| u64::from(it.handoff_partitions)).sum();
    let outdated = (0..view.wanted()).filter_map(|it| member_with_other_ring(view, it..=it));
    Step::waits(Reason::SCALING, message).with_remaining(partitions + outdated.count() as u64)
}
