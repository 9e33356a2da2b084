//! Replaces the StatefulSet of a standalone Cache that gets a volume, persistence or replicas.
//!
//! These changes cannot roll: claim templates are immutable, and no pod of the new mode is ready
//! before the first one runs it. Keys that are only in memory first go to the [`staging`] pod. The
//! operator then deletes the set, which keeps its claims, and applies nothing until the old pods
//! are gone. The usual phases create the new set.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_wire::cache::{CacheMemberStatus, SNAPSHOT_FAILED};

use super::config::SNAPSHOT_INTERVAL;
use super::staging::{self, UploadStatus};
use crate::common::overrides::MEMBER;
use crate::pool::repair::restart;
use crate::pool::{
    IGNORE_BLOCKERS, Pool, Port, RefusalMessage, Step, VOLUME, View, error_budget_allows,
    may_create_pods, may_reconcile, refuse,
};
use crate::reason::Reason;
use crate::{Object, Observed, Refusal, Stage};

/// Whether the StatefulSet or a pod is from before such a change.
pub(super) fn is_needed(view: &View<'_>, observed: &Observed) -> bool {
    // A member with a tier has its volume already, but a rolling restart would lose its keys.
    let gains_persistence = view.pool.port(Port::BUS.name).is_none()
        && has_persistence(&view.pool.program.config)
        && is_persistent(view.pool, observed) == Some(false);
    let template = view
        .set
        .and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    // Once the new set exists, its own rollout handles every pod.
    let mut pods = view.members.values().filter_map(|it| it.pod?.spec.as_ref());
    match template {
        Some(template) => {
            is_outdated(view.pool, template) || gains_persistence && view.has_new_template
        }
        None => pods.any(|pod| is_outdated(view.pool, pod) || gains_persistence),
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

/// The next step, while [`is_needed`], and the stage to apply with it.
pub(super) fn advance(
    view: &View<'_>,
    staging: &View<'_>,
    observed: &Observed,
) -> (Step, Option<Stage>) {
    let allowed = may_reconcile(view).and_then(|()| may_stop(view, staging, observed));
    let mut actions = Vec::new();
    if allowed.is_ok()
        && let Some(step) = staging::await_uploads(view, staging)
    {
        if !view.pool.ignores_blockers {
            return (step, Some(staging::stage(view, staging)));
        }
        // The new members must not wait for a staging pod that may never run.
        actions.extend(
            staging
                .set
                .map(|set| Object::StatefulSet(set.clone()).deletion()),
        );
    }
    match view.set {
        Some(set) => actions.push(Object::StatefulSet(set.clone()).deletion()),
        None => actions.extend(view.members.values().filter_map(restart)),
    }
    let message =
        "replacing the StatefulSet: the cache is unavailable until its new pods are ready";
    (
        Step::attempt(Reason::UPGRADING, allowed, message, actions),
        None,
    )
}

/// Checks that new pods can start, and that the old ones can save or stage their keys.
fn may_stop(
    view: &View<'_>,
    staging: &View<'_>,
    observed: &Observed,
) -> Result<(), RefusalMessage> {
    may_create_pods(view, view.wanted())?;
    if view.pool.ignores_blockers {
        return Ok(());
    }
    // Once staging has begun, writes may be paused, and waiting would only prolong that.
    if staging.set.is_none() {
        may_create_pods(staging, 1)?;
        error_budget_allows(view)?;
    }
    if let Some(problem) = view.certificate_problem.filter(|it| it.is_fatal) {
        return refuse(Refusal::BadCertificates, problem.message.clone());
    }
    let is_persistent = is_persistent(view.pool, observed) == Some(true);
    for member in view.members.values() {
        let pod = view.pod_name(member.ordinal);
        if member.missed_poll() {
            let message = format!("cannot tell whether {pod} would lose keys");
            return refuse(Refusal::MemberSilent, message);
        }
        let mut problems = member.status.into_iter().flat_map(|it| &it.problems);
        let saves = is_persistent && !problems.any(|it| it.code == SNAPSHOT_FAILED);
        let own = member.kind_status::<CacheMemberStatus>();
        if !saves && UploadStatus::of(member).is_none() && own.is_some_and(|own| own.keys > 0) {
            let message = format!(
                "{pod} must restart, and has keys that are only in its memory. Copy them elsewhere \
                 if you need them. Then run FLUSHALL, or set the annotation \
                 {IGNORE_BLOCKERS}: \"true\" until the cache is Ready"
            );
            return refuse(Refusal::RestartBlocked, message);
        }
    }
    Ok(())
}

/// Whether the old pods save their keys. The ConfigMap is still theirs.
fn is_persistent(pool: &Pool, observed: &Observed) -> Option<bool> {
    let files = staging::live_config(pool, observed)?;
    Some(files.values().any(|file| has_persistence(file)))
}

fn has_persistence(config: &str) -> bool {
    config
        .lines()
        .any(|line| line.starts_with(SNAPSHOT_INTERVAL))
}
