//! The operator's reconcile decision for a resource with one StatefulSet, whose pods form a Raft group or run independently,
//! depending on the spec.

use jiff::Timestamp;
use kube::core::Resource;
use kube::core::object::HasStatus;
use quorate_api::GroupBootstrap;

use super::{Group, GroupSpec, RestartRules, phases};
use crate::pool::{self, Independent, MemberSet, PhaseResult, Pool, Step, View};
use crate::{Decision, Desired, KindStatus, Observed, StatefulKind};

/// Kind-specific hooks into the reconcile of a Raft group.
pub(crate) struct GroupHooks<K: StatefulKind> {
    /// Adjusts the pool, for example to keep a leaving member that still holds data.
    pub pool: fn(&Desired<K>, &Pool, &View<'_>) -> Pool,
    /// Runs after the common phases, and receives their step.
    pub after_phases: fn(&Desired<K>, &Group<'_>, &Step) -> Step,
    /// Replaces the default, [`RestartRules::wait_for_silent_members`].
    pub restarts: Option<fn(&Desired<K>, &View<'_>) -> RestartRules>,
}

/// Decides one step towards the desired state. `spec` describes the group, if there is one. `record` selects the status
/// field with its bootstrap state.
pub(crate) fn decide<K: StatefulKind>(
    desired: &Desired<K>,
    observed: &Observed,
    now: Timestamp,
    spec: Option<GroupSpec>,
    hooks: Option<GroupHooks<K>>,
    record: fn(&mut K::Status) -> &mut Option<GroupBootstrap>,
) -> Decision<K::Status> {
    let resource = &desired.resource;
    let meta = Resource::meta(resource);
    let [pool] = desired.pools.as_slice() else {
        unreachable!("the kind has one pool");
    };
    let mut before = HasStatus::status(resource).cloned();
    let mut status = before.clone().unwrap_or_default();
    let common = before.as_mut().map(|before| &*KindStatus::common(before));
    let view = View::of(pool, &desired.env, common, observed, now);
    let deleting = meta.deletion_timestamp.is_some();
    let needed;
    let restart_rules = |view: &View<'_>| match hooks.as_ref().and_then(|hooks| hooks.restarts) {
        Some(restarts) => restarts(desired, view),
        None => RestartRules::wait_for_silent_members(view),
    };
    let (members, result): (Box<dyn MemberSet<'_> + '_>, PhaseResult) = match spec {
        None => {
            *record(&mut status) = None;
            let risks = restart_rules(&view).risks;
            let members = Independent::new(view, None).with_risks(risks);
            let result = pool::run_phases(&[&members], deleting, || members.phases());
            (Box::new(members), result)
        }
        Some(spec) => {
            let view = match &hooks {
                None => view,
                Some(hooks) => {
                    needed = (hooks.pool)(desired, pool, &view);
                    View::of(&needed, &desired.env, common, observed, now)
                }
            };
            let rules = restart_rules(&view);
            let group =
                Group::of(view, spec, record(&mut status).clone()).with_restart_rules(rules);
            let result = pool::run_phases(&[&group], deleting, || {
                let step = group
                    .rebuild_in_place(meta, &mut status)
                    .and(phases(&group));
                let then = hooks
                    .as_ref()
                    .map(|hooks| (hooks.after_phases)(desired, &group, &step));
                step.and(then.unwrap_or_default())
            });
            let group = group.after(&result.step);
            *record(&mut status) = group.record().cloned();
            (Box::new(group), result)
        }
    };
    let member_sets: &[&dyn MemberSet<'_>] = &[&*members];
    K::report_status(resource, &[&members.view().observed_members], &mut status);
    let common = KindStatus::common(&mut status);
    let health = pool::update_status(member_sets, &result.step, meta.generation, common);
    pool::build_decision(member_sets, result, status, health)
}
