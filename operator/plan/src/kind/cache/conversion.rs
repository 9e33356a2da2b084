//! Replaces the StatefulSet of a standalone Cache that gets a volume, persistence or replicas.
//!
//! These changes cannot roll: claim templates are immutable, and no pod of the new mode is ready
//! before the first one runs it. Keys that are only in memory first go to the [`staging`] pod. The
//! operator then deletes the set, which keeps its claims, and applies nothing until the old pods
//! are gone. The usual phases create the new set.

use k8s_openapi::api::core::v1::PodSpec;
use quorate_wire::cache::{CacheMemberStatus, SNAPSHOT_FAILED};

use super::config::SNAPSHOT_INTERVAL;
use super::restarts::has_problem;
use super::staging::{self, UploadStatus};
use crate::common::overrides::MEMBER;
use crate::planted::planted;
use crate::pool::repair::restart;
use crate::pool::{
    IGNORE_BLOCKERS, Member, Pool, Port, ProcessState, RefusalMessage, Step, View,
    error_budget_allows, may_create_pods, may_reconcile, refuse, with_consent_hint,
};
use crate::reason::Reason;
use crate::{Object, Observed, Refusal, Stage, WaitLimit};

/// Whether the StatefulSet or a pod is from before such a change.
pub(super) fn is_needed(view: &View<'_>, observed: &Observed) -> bool {
    // A member with a tier has its volume already, but a rolling restart would lose its keys.
    let gains_persistence = view.pool.port(Port::BUS.name).is_none()
        && has_persistence(&view.pool.program.config)
        && is_persistent(view.pool, observed) == Some(false);
    let template = view
        .set
        .and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let lacks_bus = |pod: &PodSpec| lacks_bus(view.pool, pod);
    let mut pods = view.pod_specs();
    // Once the new set exists, its own rollout handles every pod.
    let is_outdated = match template {
        // If a pod has the port, an outside edit has removed it from the template.
        Some(template) => {
            lacks_bus(template) && pods.all(lacks_bus) || gains_persistence && view.has_new_template
        }
        None => pods.any(|pod| lacks_bus(pod) || gains_persistence),
    };
    is_outdated || view.lacks_volume()
}

fn lacks_bus(pool: &Pool, pod: &PodSpec) -> bool {
    let Some(member) = pod.containers.iter().find(|it| it.name == MEMBER) else {
        return false;
    };
    let mut ports = member.ports.iter().flatten();
    let bus = pool.port(Port::BUS.name);
    bus.is_some_and(|bus| !ports.any(|it| it.container_port == bus))
}

/// What the replacement of an old member would do to its keys.
enum KeyState<'a> {
    /// They are on its volume or on the staging pod's, or it has none.
    Safe,
    /// It is yet to upload them, and the latest attempt may have failed.
    NotStaged { error: Option<String> },
    /// They are only in its memory, and it cannot upload them.
    OnlyInMemory,
    /// It does not say, for this reason.
    Unknown(&'a str),
}

impl<'a> KeyState<'a> {
    /// `volume` is the staging pod's, if it has one.
    fn of(member: &Member<'a>, is_persistent: bool, volume: Option<&str>) -> Self {
        let status = match member.process() {
            ProcessState::Responding(status) => status,
            ProcessState::Silent {
                is_ready: false, ..
            } if planted!(ConvertsSilentMember) => return Self::Safe,
            ProcessState::Silent { why, .. } => return Self::Unknown(why),
            ProcessState::NotRunning | ProcessState::Deleted => return Self::Safe,
        };
        match UploadStatus::of(member) {
            Some(upload) if upload.is_on(volume) => Self::Safe,
            Some(upload) => Self::NotStaged {
                error: upload.error,
            },
            None if is_persistent && !has_problem(status, SNAPSHOT_FAILED) => Self::Safe,
            None => match member.kind_status::<CacheMemberStatus>() {
                Some(own) if own.keys == 0 => Self::Safe,
                Some(_) => Self::OnlyInMemory,
                None => Self::Unknown("its status has no key count"),
            },
        }
    }
}

/// The next step, while [`is_needed`], and the stage to apply with it.
pub(super) fn advance(
    view: &View<'_>,
    staging: &View<'_>,
    observed: &Observed,
) -> (Step, Option<Stage>) {
    let is_persistent = is_persistent(view.pool, observed) == Some(true);
    let volume = staging::volume(staging);
    let refused = |refusal| {
        (
            Step::attempt(Reason::UPGRADING, Err(refusal), "", None),
            None,
        )
    };
    if let Err(refusal) = may_reconcile(view).and_then(|()| may_start(view, staging)) {
        return refused(refusal);
    }
    let mut uploads = Vec::new();
    let mut actions = Vec::new();
    for member in view.members.values() {
        let pod = view.pod_name(member.ordinal);
        match KeyState::of(member, is_persistent, volume) {
            KeyState::Safe => {}
            // The new members must not wait for a staging pod that may never run. One that runs
            // stays, because it may have the keys of other shards.
            _ if view.pool.ignores_blockers => {
                let set = staging.set.filter(|_| staging.member(0).status.is_none());
                actions =
                    Vec::from_iter(set.map(|set| Object::StatefulSet(set.clone()).deletion()));
            }
            KeyState::NotStaged { error } => uploads.push((pod, error)),
            KeyState::OnlyInMemory => {
                let message = format!(
                    "{pod} must restart, and has keys that are only in its memory. Copy them \
                     elsewhere if you need them. Then run FLUSHALL, or set the annotation \
                     {IGNORE_BLOCKERS}: \"true\" until the cache is Ready"
                );
                let (step, stage) = refused((Refusal::RestartBlocked, message));
                return (step.with_limit(WaitLimit::Intended), stage);
            }
            KeyState::Unknown(why) => {
                let message = format!("cannot tell whether {pod} would lose keys: {why}");
                return refused((Refusal::MemberSilent, with_consent_hint(&message)));
            }
        }
    }
    if let Some((pod, error)) = uploads.first() {
        let step = staging::await_upload(pod, error.clone(), staging).with_remaining(uploads.len());
        return (step, Some(staging::stage(view, staging)));
    }
    match view.set {
        Some(set) => actions.push(Object::StatefulSet(set.clone()).deletion()),
        None => actions.extend(view.members.values().filter_map(restart)),
    }
    let message =
        "replacing the StatefulSet: the cache is unavailable until its new pods are ready";
    (
        Step::attempt(Reason::UPGRADING, Ok(()), message, actions),
        None,
    )
}

/// Checks that the staging pod and the new pods can start.
fn may_start(view: &View<'_>, staging: &View<'_>) -> Result<(), RefusalMessage> {
    may_create_pods(view, view.wanted())?;
    if view.pool.ignores_blockers {
        return Ok(());
    }
    // Once staging has begun, writes may be paused, and waiting would only prolong that.
    if staging.set.is_none() {
        may_create_pods(staging, 1)?;
        error_budget_allows(view)?;
    }
    match view.certificate_problem.filter(|it| it.is_fatal) {
        Some(problem) => refuse(Refusal::BadCertificates, problem.message.clone()),
        None => Ok(()),
    }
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
