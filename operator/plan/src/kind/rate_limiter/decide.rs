//! The reconcile decision and the status of a RateLimiter.

use jiff::Timestamp;
use quorate_api::{
    MemberSummary, RateLimiter, RateLimiterMember, RateLimiterMode, RateLimiterStatus,
};
use quorate_wire::rate_limiter::RateLimiterMemberStatus;

use super::constants::{GROUP, RateLimiters};
use super::warnings::literal_wildcard;
use crate::group;
use crate::pool::{self, Member, ObservedMembers, saturating};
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
    status.members = pool::member_entries(pools, member_status);
}

fn member_status(common: MemberSummary, member: &Member<'_>) -> RateLimiterMember {
    let own = member.kind_status::<RateLimiterMemberStatus>();
    RateLimiterMember {
        common,
        rules_version: own.as_ref().map(|own| saturating(own.rules_version)),
        counters: own.as_ref().map(|own| saturating(own.counters)),
        refused: own.as_ref().map(|own| saturating(own.refused)),
    }
}
