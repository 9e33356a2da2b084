//! Replaces the StatefulSet of a RateLimiter that gets volumes, because claim templates are immutable. The operator deletes the
//! set, and applies nothing until the old pods are gone. The usual phases then create the new set.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_api::{RateLimiter, RateLimiterStatus};

use super::RateLimiters;
use crate::common::overrides::MEMBER;
use crate::pool::repair::restart;
use crate::pool::{
    self, Independent, MemberSet, PhaseResult, RefusalMessage, Step, VOLUME, View,
    error_budget_allows, may_create_pods, may_reconcile, refuse,
};
use crate::reason::Reason;
use crate::{Decision, Object, Refusal, StatefulKind};

/// Whether the StatefulSet, or without it a pod, lacks the volume.
pub(super) fn is_needed(view: &View<'_>) -> bool {
    let lacks_volume = |pod: &PodSpec| {
        let member = pod.containers.iter().find(|it| it.name == MEMBER);
        member.is_some_and(|it| {
            it.volume_mounts
                .iter()
                .flatten()
                .all(|it| it.name != VOLUME)
        })
    };
    let template = view
        .set
        .and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let mut pods = view.members.values().filter_map(|it| it.pod?.spec.as_ref());
    view.pool.storage.is_some() && template.map_or_else(|| pods.any(lacks_volume), lacks_volume)
}

/// The decision while [`is_needed`].
pub(super) fn decide(resource: &RateLimiter, view: View<'_>) -> Decision<RateLimiterStatus> {
    let actions = match view.set {
        Some(set) => vec![Object::StatefulSet(set.clone()).deletion()],
        None => view.members.values().filter_map(restart).collect(),
    };
    let message = "replacing the StatefulSet to add volumes: the rate limiter is unavailable until its new pods are ready";
    let result = PhaseResult {
        step: Step::attempt(Reason::UPGRADING, may_replace(&view), message, actions),
        applies: false,
    };
    let members = Independent::new(view, None);
    let member_sets: &[&dyn MemberSet<'_>] = &[&members];
    let mut status = resource.status.clone().unwrap_or_default();
    RateLimiters::report_status(resource, &[members.observed_members()], &mut status);
    let generation = resource.metadata.generation;
    let degraded = pool::update_status(member_sets, &result.step, generation, &mut status.common);
    pool::build_decision(member_sets, result, status, degraded)
}

/// Checks that the new pods can start.
fn may_replace(view: &View<'_>) -> Result<(), RefusalMessage> {
    may_reconcile(view)?;
    may_create_pods(view, view.wanted())?;
    // Once the set is gone, waiting would only prolong the outage.
    if view.pool.ignores_blockers || view.set.is_none() {
        return Ok(());
    }
    error_budget_allows(view)?;
    match view.certificate_problem.filter(|it| it.is_fatal) {
        Some(problem) => refuse(Refusal::BadCertificates, problem.message.clone()),
        None => Ok(()),
    }
}
