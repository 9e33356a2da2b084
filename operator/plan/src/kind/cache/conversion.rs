//! Replaces the StatefulSet of a standalone Cache that gets a volume or replicas.
//!
//! Neither change can roll: claim templates are immutable, and no pod of the new mode is ready
//! before the first one runs it. The operator deletes the set, which keeps its claims, and applies
//! nothing until the old pods are gone. The usual phases then create the new set.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_wire::cache::{CacheMemberStatus, SNAPSHOT_FAILED};

use super::config::SNAPSHOT_INTERVAL;
use crate::common::overrides::MEMBER;
use crate::pool::repair::restart;
use crate::pool::{
    IGNORE_BLOCKERS, PhaseResult, Pool, Port, RefusalMessage, Step, VOLUME, View,
    error_budget_allows, may_create_pods, may_reconcile, refuse,
};
use crate::reason::Reason;
use crate::{Object, Observed, Refusal};

/// Whether the StatefulSet or a pod is from before such a change.
pub(super) fn is_needed(pool: &Pool, observed: &Observed) -> bool {
    let set = observed.stateful_sets.get(&pool.set);
    let template = set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    // Once the new set exists, its own rollout handles every pod.
    let mut pods = observed.pods.values().filter_map(|pod| pod.spec.as_ref());
    match template {
        Some(template) => is_outdated(pool, template),
        None => pods.any(|pod| is_outdated(pool, pod)),
    }
}

fn is_outdated(pool: &Pool, pod: &PodSpec) -> bool {
    let Some(member) = pod.containers.iter().find(|it| it.name == MEMBER) else {
        return false;
    };
    let mut mounts = member.volume_mounts.iter().flatten();
    let mut ports = member.ports.iter().flatten();
    let bus = pool.port(Port::BUS.name);
    pool.storage.is_some() && !mounts.any(|it| it.name == VOLUME)
        || bus.is_some_and(|bus| !ports.any(|it| it.container_port == bus))
}

/// The next step, while [`is_needed`].
pub(super) fn advance(view: &View<'_>, observed: &Observed) -> PhaseResult {
    let allowed = may_reconcile(view).and_then(|()| may_stop(view, observed));
    let message =
        "replacing the StatefulSet: the cache is unavailable until its new pods are ready";
    let actions: Vec<_> = match view.set {
        Some(set) => vec![Object::StatefulSet(set.clone()).deletion()],
        None => view.members.values().filter_map(restart).collect(),
    };
    PhaseResult {
        step: Step::attempt(Reason::UPGRADING, allowed, message, actions),
        applies: false,
    }
}

/// Checks that new pods can start, and that stopping the old ones loses no keys.
fn may_stop(view: &View<'_>, observed: &Observed) -> Result<(), RefusalMessage> {
    may_create_pods(view, view.wanted())?;
    if view.pool.ignores_blockers {
        return Ok(());
    }
    error_budget_allows(view)?;
    if let Some(problem) = view.certificate_problem.filter(|it| it.is_fatal) {
        return refuse(Refusal::BadCertificates, problem.message.clone());
    }
    let is_persistent = is_persistent(observed);
    for member in view.members.values() {
        let pod = view.pod_name(member.ordinal);
        if member.missed_poll() {
            let message = format!("cannot tell whether {pod} would lose keys");
            return refuse(Refusal::MemberSilent, message);
        }
        let mut problems = member.status.into_iter().flat_map(|it| &it.problems);
        let saves = is_persistent && !problems.any(|it| it.code == SNAPSHOT_FAILED);
        let own = member.kind_status::<CacheMemberStatus>();
        if !saves && own.is_some_and(|own| own.keys > 0) {
            let message = format!(
                "{pod} must restart, and has keys that are only in its memory. Save them with \
                 `redis-cli --rdb` if you need them. Then run FLUSHALL, or set the annotation \
                 {IGNORE_BLOCKERS}: \"true\" until the cache is Ready"
            );
            return refuse(Refusal::RestartBlocked, message);
        }
    }
    Ok(())
}

/// Whether the old pods save their keys. The ConfigMap is still theirs.
fn is_persistent(observed: &Observed) -> bool {
    let maps = observed.objects.iter().filter_map(|object| match object {
        Object::ConfigMap(map) => map.data.as_ref(),
        _ => None,
    });
    let mut lines = maps.flatten().flat_map(|(_, file)| file.lines());
    lines.any(|line| line.starts_with(SNAPSHOT_INTERVAL))
}
