//! Kinds of one pool whose members form a group, or serve each by itself: the spec says which.

use jiff::Timestamp;
use kube::core::Resource;
use kube::core::object::HasStatus;
use quorate_api::Formation;

use super::{Group, GroupSpec, RestartRules, phases};
use crate::pool::{self, Crew, Independent, Pool, Round, Step, View};
use crate::{Decision, Desired, Kind, KindStatus, Observed};

/// What a kind does of its own for members that form a group.
pub(crate) struct Own<R> {
    /// The pool as it is needed now: a member that is to go may still hold something.
    pub pool: fn(&R, &Pool, &View<'_>) -> Pool,
    /// What comes after the steps of every group, of which the last argument is this time's.
    pub then: fn(&R, &Group<'_>, &Step) -> Step,
    /// Replaces the default, [`RestartRules::wait_for_silent_members`].
    pub restarts: Option<fn(&R, &View<'_>) -> RestartRules>,
}

/// One step towards what is wanted. `spec` is that of the group, if there is one; `record` is where the status has what is known of
/// its formation.
pub(crate) fn decide<K: Kind>(
    desired: &Desired<K>,
    observed: &Observed,
    now: Timestamp,
    spec: Option<GroupSpec>,
    own: Option<Own<K::Resource>>,
    record: fn(&mut K::Status) -> &mut Option<Formation>,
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
    let formed = record(&mut status);
    let (members, round): (Box<dyn Crew<'_> + '_>, Round) = match spec {
        None => {
            *formed = None;
            let members = Independent::new(view, None);
            let round = pool::round(&[&members], deleting, || members.phases());
            (Box::new(members), round)
        }
        Some(spec) => {
            let view = match &own {
                None => view,
                Some(own) => {
                    needed = (own.pool)(resource, pool, &view);
                    View::of(&needed, &desired.env, common, observed, now)
                }
            };
            let mut group = Group::of(view, spec, formed.clone());
            group.restarts = match own.as_ref().and_then(|own| own.restarts) {
                Some(restarts) => restarts(resource, &group.view),
                None => RestartRules::wait_for_silent_members(&group.view),
            };
            let round = pool::round(&[&group], deleting, || {
                let step = phases(&group);
                let then = own.as_ref().map(|own| (own.then)(resource, &group, &step));
                step.and(then.unwrap_or_default())
            });
            let group = group.after(&round.step);
            *formed = group.record().cloned();
            (Box::new(group), round)
        }
    };
    let crews: &[&dyn Crew<'_>] = &[&*members];
    K::report(resource, &[&members.view().census], &mut status);
    let common = KindStatus::common(&mut status);
    let news = pool::tell(crews, &round.step, meta.generation, common);
    pool::conclude(crews, round, status, news)
}
