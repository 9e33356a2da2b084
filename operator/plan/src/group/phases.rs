//! The order of the operator's reconcile phases for a resource with one Raft group.

use super::Group;
use crate::pool::{
    MemberSet, Step, advance_canary, before_all, before_scaling, before_upgrades, claims, rollout,
    volumes,
};

/// Bootstrap once, then repair, join, upgrade and scale. Volume expansion runs alongside all phases after the bootstrap.
pub(crate) fn phases(group: &Group<'_>) -> Step {
    let member_sets: &[&dyn MemberSet<'_>] = &[group];
    group.ensure_bootstrapped().and_unless_busy(|| {
        let progress = Step::first_busy(&[
            &|_| group.update_claims(),
            &|_| before_all(member_sets, group.repair()),
            &|_| before_upgrades(member_sets, group.join()),
            &|_| before_upgrades(member_sets, group.scale_before_upgrading()),
            &|_| group.raise_feature_level(),
            &|_| before_scaling(member_sets, advance_canary(member_sets)),
            &|_| before_scaling(member_sets, rollout::roll(group)),
            &|_| group.scale(),
            &|_| claims::release(group),
            &|before| volumes::recreate_set(group, before),
        ]);
        progress
            .and(volumes::grow(group.view()))
            .and_unless_busy(|| group.raise_initial_feature_level())
    })
}
