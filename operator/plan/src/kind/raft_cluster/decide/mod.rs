//! The operator's reconcile decision for a RaftCluster, and the status that it writes.

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use quorate_api::{MemberSummary, RaftCluster, RaftClusterMember, RaftClusterStatus};

use super::constants::{ETCD_PORT, GROUP, RaftClusters};
use crate::group::{self, Group, LeaderView};
use crate::pool::{self, Member, MemberSet, ObservedMembers, View, saturating};
use crate::{Decision, Desired, Observed};

/// Decides one step towards the desired state. The first busy phase ends the reconcile.
pub(super) fn decide(
    desired: &Desired<RaftClusters>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<RaftClusterStatus> {
    let resource = &desired.resource;
    let old = resource.status.as_ref();
    let [pool] = desired.pools.as_slice() else {
        unreachable!("a RaftCluster has one pool");
    };
    let view = View::of(
        pool,
        &desired.env,
        old.map(|old| &old.common),
        observed,
        now,
    );
    let group = Group::of(view, GROUP, old.and_then(|old| old.group.clone()));
    let deleting = resource.metadata.deletion_timestamp.is_some();
    let mut status = old.cloned().unwrap_or_default();
    let result = match group.rebuild(&resource.metadata, &mut status.common.rebuild) {
        Some(step) => pool::PhaseResult {
            step,
            applies: true,
        },
        None => pool::run_phases(&[&group], deleting, || group::phases(&group)),
    };
    let group = group.after(&result.step);
    status.group = group.record().cloned();
    report(resource, &[&group.view().observed_members], &mut status);
    let generation = resource.metadata.generation;
    let health = pool::update_status(&[&group], &result.step, generation, &mut status.common);
    pool::build_decision(&[&group], result, status, health)
}

/// Writes the leader's and the members' status.
pub(super) fn report(
    resource: &RaftCluster,
    pools: &[&ObservedMembers<'_>],
    status: &mut RaftClusterStatus,
) {
    let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
    let scheme = if is_tls { "https" } else { "http" };
    pool::report_status(pools, scheme, &mut status.common);
    let urls = pool::endpoint_urls(pools, scheme, ETCD_PORT.name);
    let etcd = (!urls.is_empty()).then(|| (ETCD_PORT.name.to_owned(), urls));
    status.common.endpoints.other = etcd.into_iter().collect();
    let Some(observed_members) = pools.first() else {
        return;
    };
    let lead = LeaderView::of(observed_members, GROUP.number);
    status.members = pool::member_entries(pools, |common, member| {
        member_status(common, member, lead.as_ref())
    });
    status.leader = lead
        .as_ref()
        .map(|lead| observed_members.pod_name(lead.ordinal));
    status.term = lead.map(|lead| saturating(lead.term));
}

fn member_status(
    common: MemberSummary,
    member: &Member<'_>,
    lead: Option<&LeaderView<'_>>,
) -> RaftClusterMember {
    let mut configured = lead
        .into_iter()
        .flat_map(|lead| &lead.configuration.members);
    let configured = configured.find(|configured| Some(configured.id.as_str()) == member.id());
    let group = member.group(GROUP.number);
    RaftClusterMember {
        common,
        incarnation: member.id().map(str::to_owned),
        role: group::role(member, GROUP.number),
        term: group.map(|group| saturating(group.term)),
        match_index: configured
            .and_then(|configured| configured.match_index)
            .map(saturating),
        applied: group.map(|group| saturating(group.applied)),
        lag: group.map(|group| saturating(group.commit.saturating_sub(group.applied))),
    }
}
