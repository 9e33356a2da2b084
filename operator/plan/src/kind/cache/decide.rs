//! The reconcile decision and the status of a Cache.

use jiff::Timestamp;
use quorate_api::{Cache, CacheMember, CacheMode, CacheStatus, MemberSummary};
use quorate_wire::cache::CacheMemberStatus;

use super::constants::{Caches, GROUP};
use super::{resharding, restarts, scale};
use crate::group;
use crate::pool::{self, Member, ObservedMembers, saturating};
use crate::{Decision, Desired, Observed};

/// Decides one step towards the desired state.
pub(super) fn decide(
    desired: &Desired<Caches>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<CacheStatus> {
    let group = match desired.resource.spec.mode {
        CacheMode::Standalone => None,
        CacheMode::Cluster => Some(GROUP),
    };
    let own = group::GroupHooks {
        pool: resharding::pool,
        after_phases: resharding::reshard,
        restarts: Some(restarts::rules),
    };
    group::decide(desired, observed, now, group, Some(own), |status| {
        &mut status.group
    })
}

/// Writes the members' status.
pub(super) fn report(resource: &Cache, pools: &[&ObservedMembers<'_>], status: &mut CacheStatus) {
    let scheme = match resource.spec.tls {
        Some(_) => "rediss",
        None => "redis",
    };
    pool::report_status(pools, scheme, &mut status.common);
    status.members = pool::member_entries(pools, member_status);
    scale::report(resource.spec.mode, status);
}

fn member_status(common: MemberSummary, member: &Member<'_>) -> CacheMember {
    let own = member.kind_status::<CacheMemberStatus>();
    let used = |own: &CacheMemberStatus| (own.used_bytes * 100).checked_div(own.budget_bytes);
    CacheMember {
        common,
        role: own.as_ref().and_then(|own| own.role.clone()),
        keys: own.as_ref().map(|own| saturating(own.keys)),
        used_percent: own.as_ref().and_then(used).map(saturating),
        hit_percent: own
            .as_ref()
            .and_then(CacheMemberStatus::hit_percent)
            .map(saturating),
    }
}
