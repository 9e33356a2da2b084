//! Replaces the StatefulSet of a RateLimiter that gets volumes, because claim templates are immutable. The operator deletes the
//! set, and applies nothing until the old pods are gone. The usual phases then create the new set.

use quorate_api::{RateLimiter, RateLimiterStatus};

use super::RateLimiters;
use crate::pool::repair::restart;
use crate::pool::{
    self, Independent, MemberSet, PhaseResult, RefusalMessage, Step, View, error_budget_allows,
    may_create_pods, may_reconcile, refuse,
};
use crate::reason::Reason;
use crate::{Decision, Object, Refusal, StatefulKind};

/// The decision while [`View::lacks_volume`].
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
    let health = pool::update_status(member_sets, &result.step, generation, &mut status.common);
    pool::build_decision(member_sets, result, status, health)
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
