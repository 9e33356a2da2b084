//! The reconcile decision and the status of a RateLimiter.

use jiff::Timestamp;
use quorate_api::{RateLimiter, RateLimiterMember, RateLimiterMode, RateLimiterStatus};
use quorate_wire::rate_limiter::RateLimiterMemberStatus;

use super::constants::{GROUP, RateLimiters};
use super::warnings::literal_wildcard;
use crate::group;
use crate::pool::{self, Member, ObservedMembers};
use crate::{Decision, Desired, Observed};

/// Decides one step towards the desired state.
pub(super) fn decide(
    desired: &Desired<RateLimiters>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<RateLimiterStatus> {
    let group = match desired.resource.spec.mode {
        RateLimiterMode::Standalone | RateLimiterMode::PerMember => None,
        RateLimiterMode::Cluster => Some(GROUP),
    };
    let mut decision = group::decide(desired, observed, now, group, None, |status| {
        &mut status.group
    });
    decision.events.extend(literal_wildcard(&desired.resource));
    decision
}

/// Writes the members' status.
pub(super) fn report(
    resource: &RateLimiter,
    pools: &[&ObservedMembers<'_>],
    status: &mut RateLimiterStatus,
) {
    let scheme = match resource.spec.tls {
        Some(_) => "https",
        None => "http",
    };
    pool::report_status(pools, scheme, &mut status.common);
    let members = pools.iter().flat_map(|pool| {
        let existing = pool.members.values().filter(|member| member.pod.is_some());
        existing.map(|member| member_status(pool, member))
    });
    status.members = members.collect();
}

fn member_status(observed_members: &ObservedMembers<'_>, member: &Member<'_>) -> RateLimiterMember {
    let own = member.status.and_then(|status| status.kind_status.clone());
    let own = own.and_then(|own| serde_json::from_value::<RateLimiterMemberStatus>(own).ok());
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    RateLimiterMember {
        name: observed_members.pod_name(member.ordinal),
        rules_version: own.as_ref().map(|own| signed(own.rules_version)),
        counters: own.as_ref().map(|own| signed(own.counters)),
        refused: own.as_ref().map(|own| signed(own.refused)),
        version: member.status.map(|status| status.version.clone()),
        ready: member.status.is_some_and(|status| status.ready),
    }
}
