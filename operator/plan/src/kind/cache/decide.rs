//! The reconcile decision and the status of a Cache.

use jiff::Timestamp;
use quorate_api::{Cache, CacheMember, CacheMode, CacheStatus};
use quorate_wire::cache::CacheMemberStatus;

use super::constants::{Caches, GROUP};
use super::{resharding, restarts, scale};
use crate::group;
use crate::pool::{self, Member, ObservedMembers};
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
    let members = pools.iter().flat_map(|pool| {
        let existing = pool.members.values().filter(|member| member.pod.is_some());
        existing.map(|member| member_status(pool, member))
    });
    status.members = members.collect();
    scale::report(resource.spec.mode, status);
}

fn member_status(observed_members: &ObservedMembers<'_>, member: &Member<'_>) -> CacheMember {
    let own = member.status.and_then(|status| status.kind_status.clone());
    let own = own.and_then(|own| serde_json::from_value::<CacheMemberStatus>(own).ok());
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let used = |own: &CacheMemberStatus| (own.used_bytes * 100).checked_div(own.budget_bytes);
    CacheMember {
        name: observed_members.pod_name(member.ordinal),
        role: own.as_ref().and_then(|own| own.role.clone()),
        keys: own.as_ref().map(|own| signed(own.keys)),
        used_percent: own.as_ref().and_then(used).map(signed),
        hit_percent: own
            .as_ref()
            .and_then(CacheMemberStatus::hit_percent)
            .map(signed),
        version: member.status.map(|status| status.version.clone()),
        ready: member.status.is_some_and(|status| status.ready),
    }
}
