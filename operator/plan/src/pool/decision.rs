//! The end of a reconcile: turns the combined output of the operator's phases into a [`Decision`].

use std::collections::BTreeMap;
use std::time::Duration;

use super::conditions::degraded_event;
use super::gate::PhaseResult;
use super::member_set::MemberSet;
use super::planned_restart::explains_outage;
use super::step::{Reason, SetChange};
use crate::decision::IDLE_REQUEUE_DELAY;
use crate::{Decision, Health, Leadership, PoolStage, ShortName, Stage};

/// The requeue delay while a change is in progress.
const BUSY_REQUEUE_DELAY: Duration = Duration::from_millis(500);

/// Builds the decision. The event for a new problem is emitted after the phases' events.
pub(crate) fn build_decision<S>(
    member_sets: &[&dyn MemberSet<'_>],
    result: PhaseResult,
    status: S,
    health: Health,
) -> Decision<S> {
    let PhaseResult { step, applies } = result;
    let serves = member_sets
        .iter()
        .all(|member_set| member_set.outage().is_none());
    let idle = step.busy.is_none() && step.actions.is_empty() && serves;
    let stage = applies.then(|| stage(member_sets, &step.sets));
    // A loss is not reported if it is intended, or if it may be only a missed poll.
    let reports_loss = !step.is_busy_with(Reason::DELETING)
        && !explains_outage(member_sets, &step)
        && health.unconfirmed.is_none();
    let leadership = member_sets.iter().find_map(|it| it.leadership());
    let leadership =
        leadership.filter(|it| reports_loss || matches!(it, Leadership::Elected { .. }));
    let mut events = step.events;
    events.extend(degraded_event(member_sets, &health));
    Decision {
        stage,
        actions: step.actions,
        analysis: step.analysis,
        refusals: step.refusals,
        events,
        status,
        health,
        wait_limit: step.wait_limit,
        remaining_work: step.remaining_work,
        leadership,
        requeue_after: if idle {
            IDLE_REQUEUE_DELAY
        } else {
            BUSY_REQUEUE_DELAY
        },
    }
}

fn stage(member_sets: &[&dyn MemberSet<'_>], changes: &BTreeMap<ShortName, SetChange>) -> Stage {
    let pools = member_sets.iter().map(|member_set| {
        let view = member_set.view();
        let name = view.pool.name.name;
        let base = view.base_stage(member_set.min_replicas());
        let change = changes.get(&name).copied().unwrap_or_default();
        let stage = PoolStage {
            replicas: change.replicas.unwrap_or(base.replicas),
            partition: change.partition.unwrap_or(base.partition),
            ..base
        };
        (name.to_string(), stage)
    });
    Stage {
        pools: pools.collect(),
    }
}
