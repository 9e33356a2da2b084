//! Deletes the objects that a resource no longer needs: those of a removed pool (StatefulSet), surplus member Services, and
//! disabled NetworkPolicies.
//!
//! Labels can be edited, so an object belongs to a removed pool only if its name agrees with its label.

use kube::core::ObjectMeta;

use super::build::is_member_service;
use super::observed_members::VOLUME;
use super::spec::Pool;
use super::step::{Reason, Step};
use crate::common::claim_owner::owner_of;
use crate::common::names::{CLIENT, PEERS, PoolName, ordinal};
use crate::common::owner::component;
use crate::{Action, Object, Observed, ShortName};

/// The deletions. `pools` are all pools of the resource. A removed pool keeps everything while it has or requests a pod.
pub(crate) fn prune(pools: &[Pool], observed: &Observed) -> Step {
    let Some(owner) = pools.first().map(|pool| &pool.owner) else {
        return Step::default();
    };
    // The name of the removed StatefulSet that the object's label refers to.
    let removed_set = |meta: &ObjectMeta| {
        let name = ShortName::new(component(meta)?)?;
        let set = owner.set(PoolName { name, tag: name });
        let is_used = pools.iter().any(|pool| pool.set == set)
            || replicas(&set, observed) > 0
            || observed.pods.keys().any(|pod| ordinal(&set, pod).is_some());
        (!is_used && meta.deletion_timestamp.is_none()).then_some(set)
    };
    let claims = observed.claims.iter().filter_map(|(name, claim)| {
        ordinal(&format!("{VOLUME}-{}", removed_set(&claim.metadata)?), name)?;
        let action = Action::DeleteClaim {
            name: name.clone(),
            uid: claim.metadata.uid.clone()?,
        };
        (owner_of(claim) == Some(owner.label_uid())).then(|| deletion("claim", name, action))
    });
    let is_removed = |object: &Object| {
        removed_set(object.metadata()).is_some_and(|set| {
            let suffix = object.name().strip_prefix(&set);
            matches!(suffix, Some("" | "-config" | PEERS | CLIENT))
                || ordinal(&set, object.name()).is_some()
        })
    };
    let sets = observed.stateful_sets.values();
    let sets = sets.filter(|set| removed_set(&set.metadata).is_some());
    let sets: Vec<_> = sets.cloned().map(Object::StatefulSet).collect();
    let objects = observed.objects.iter().chain(&sets);
    let objects =
        objects.filter(|object| is_removed(object) || is_surplus(object, pools, observed));
    claims
        .chain(objects.map(delete))
        .fold(Step::default(), Step::and)
}

/// The deletions that `spec.networkPolicy.enabled: false` asks for.
pub(crate) fn delete_disabled_policies(pools: &[Pool], observed: &Observed) -> Vec<Action> {
    let disabled = observed.objects.iter().filter(|object| {
        matches!(object, Object::NetworkPolicy(_))
            && object.metadata().deletion_timestamp.is_none()
            && pools
                .iter()
                .any(|pool| !pool.network_policy.enabled && pool.set == object.name())
    });
    disabled.flat_map(|object| delete(object).actions).collect()
}

/// The number of pods that a StatefulSet requests; 0 if it does not exist.
fn replicas(set: &str, observed: &Observed) -> i32 {
    let spec = observed
        .stateful_sets
        .get(set)
        .and_then(|set| set.spec.as_ref());
    spec.map_or(0, |spec| spec.replicas.unwrap_or(1))
}

/// Whether it is a member Service that its pool does not build, and that serves no leaving pod.
fn is_surplus(object: &Object, pools: &[Pool], observed: &Observed) -> bool {
    let is_surplus_in = |pool: &Pool| {
        let count = replicas(&pool.set, observed).max(pool.members);
        let has_pod = observed.pods.contains_key(object.name());
        ordinal(&pool.set, object.name())
            .is_some_and(|ordinal| pool.member_service().is_none() || ordinal >= count && !has_pod)
    };
    let is_live = object.metadata().deletion_timestamp.is_none();
    is_live && is_member_service(object) && pools.iter().any(is_surplus_in)
}

fn delete(object: &Object) -> Step {
    deletion(object.kind(), object.name(), object.deletion())
}

fn deletion(kind: &str, name: &str, action: Action) -> Step {
    let message = format!("deleting {kind} {name}, which the spec no longer needs");
    Step::attempt(Reason::SCALING, Ok(()), message, [action])
}
