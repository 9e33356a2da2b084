//! The upgrade from a release before the previous one, whose members cannot run beside today's.
//!
//! While such a member runs, the operator writes no object: the member would refuse today's
//! configuration file at its next start. With [`RESTART_TOGETHER`], the operator deletes the
//! StatefulSets, which keep their claims, and waits until every pod is gone. The usual phases then
//! create new StatefulSets, as after an outside deletion.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_wire::Role;

use crate::pool::repair::restart;
use crate::pool::{
    self, Independent, Member, MemberSet, PhaseResult, Reason, Step, View, deleted_claims,
    may_create_pods, may_reconcile, version_numbers,
};
use crate::{Decision, KindStatus, Object, Platform, WaitLimit};

/// Annotation of a resource: `true` lets the operator stop all members, if they are too old for a
/// rolling upgrade.
pub const RESTART_TOGETHER: &str = "quorate.dev/restart-together";

/// The major and minor version of the only release from which a rolling upgrade works.
const PREVIOUS_RELEASE: [u64; 2] = [0, 6];
const PREVIOUS_RELEASE_NAME: &str = "0.6.0";

/// In every kind, the Raft group whose feature level the operator raises.
const MAIN_GROUP: u64 = 1;

/// What replaces the usual phases while members are too old.
pub(crate) enum FullRestart {
    /// Nothing changes until the user acts on this message.
    Blocked(String),
    /// The members are being stopped.
    Stopping(Box<Step>),
}

impl FullRestart {
    /// `None` if the usual phases may run. `loss` says what the restart costs in this kind.
    pub fn of(views: &[View<'_>], meta: &ObjectMeta, loss: &str) -> Option<Self> {
        if meta.deletion_timestamp.is_some() {
            return None;
        }
        let annotations = meta.annotations.as_ref();
        let has_consent = annotations.and_then(|it| it.get(RESTART_TOGETHER));
        let has_consent = has_consent.is_some_and(|it| it == "true");
        let Some(found) = OldMembers::find(views) else {
            let is_stopping = has_consent && views.iter().any(has_stopping_pod);
            return is_stopping.then(|| Self::Stopping(Box::new(await_stop())));
        };
        let next_step = match found.check(views) {
            Ok(()) if has_consent => return Some(Self::Stopping(Box::new(stop(views)))),
            Ok(()) => format!(
                "To stop all members and start them again on their volumes, set the annotation \
                 {RESTART_TOGETHER}: \"true\". Clients are not served meanwhile, there is no \
                 rollback, and {loss}"
            ),
            Err(obstacle) => format!("Before they can restart together, {obstacle}"),
        };
        Some(Self::Blocked(format!(
            "{}, and a rolling upgrade needs {PREVIOUS_RELEASE_NAME}. The operator leaves the \
             members alone: it makes no repairs and no backups, and renews no certificates. \
             {next_step}",
            found.cause
        )))
    }

    /// Turns it into a decision. `status` has the fields that depend only on the observation.
    pub fn decide<S: KindStatus>(
        self,
        views: &[View<'_>],
        generation: Option<i64>,
        mut status: S,
    ) -> Decision<S> {
        let common = status.common();
        // A missed poll is no evidence that the old members are gone.
        let stored = || views[0].old_status?.current_version.clone();
        common.current_version = common.current_version.take().or_else(stored);
        let (step, warning) = match self {
            Self::Blocked(message) => {
                let reason = Reason::UNSUPPORTED_VERSION;
                let step = Step::waits(reason, message.clone()).with_limit(WaitLimit::Intended);
                (step, Some((reason, message)))
            }
            Self::Stopping(step) => {
                // A rollback must not bring the old image back.
                if let Some(stable) = common.stable.as_mut().filter(|_| !step.actions.is_empty()) {
                    stable.clone_from(&views[0].pool.release);
                }
                (*step, None)
            }
        };
        let pools = Vec::from_iter(views.iter().map(|it| Independent::new(it.clone(), None)));
        let member_sets = Vec::from_iter(pools.iter().map(|it| it as &dyn MemberSet<'_>));
        let health =
            pool::update_status_with_warning(&member_sets, &step, warning, generation, common);
        let result = PhaseResult {
            step,
            applies: false,
        };
        pool::build_decision(&member_sets, result, status, health)
    }
}

/// The evidence that a rolling upgrade is impossible.
struct OldMembers {
    cause: String,
    /// Whether an old member runs the image that it would restart with.
    has_wanted_image: bool,
}

impl OldMembers {
    fn find(views: &[View<'_>]) -> Option<Self> {
        Self::by_version(views)
            .or_else(|| Self::by_level(views))
            .or_else(|| Self::by_record(views))
    }

    fn by_version(views: &[View<'_>]) -> Option<Self> {
        let old = members(views).filter(|(_, member)| {
            member
                .status
                .is_some_and(|status| is_too_old(&status.version))
        });
        let old = Vec::from_iter(old);
        let (view, member) = old.first()?;
        let pod = view.pod_name(member.ordinal);
        Some(Self {
            cause: format!("{pod} runs version {}", member.status?.version),
            has_wanted_image: old.iter().any(|(view, it)| has_wanted_image(view, it)),
        })
    }

    /// A group of the previous release that still writes an earlier one's formats. If its image
    /// stays, the usual phases raise its level.
    fn by_level(views: &[View<'_>]) -> Option<Self> {
        members(views).find_map(|(view, member)| {
            let (status, group) = (member.status?, member.group(MAIN_GROUP)?);
            // A follower's level may only be behind the log.
            let is_behind = group.role == Role::Leader && group.level < status.feature_level;
            let is_previous = version_numbers(&status.version).starts_with(&PREVIOUS_RELEASE);
            (is_behind && is_previous && !has_wanted_image(view, member)).then(|| Self {
                cause: format!(
                    "the group is at feature level {} of an earlier release instead of {}",
                    group.level, status.feature_level
                ),
                has_wanted_image: false,
            })
        })
    }

    /// The version in the stored status, while no member responds. It proves nothing under
    /// `quorate up`, which starts its own binary for the image of an earlier release.
    fn by_record(views: &[View<'_>]) -> Option<Self> {
        let first = views.first()?;
        let version = first.old_status?.current_version.as_deref()?;
        let running = members(views).filter(|(_, it)| it.pod.is_some() && !it.is_terminating());
        let running = Vec::from_iter(running);
        let is_silent = !running.is_empty() && running.iter().all(|(_, it)| it.status.is_none());
        (first.env.platform == Platform::Kubernetes && is_silent && is_too_old(version)).then(
            || Self {
                cause: format!("the members do not respond, and last reported version {version}"),
                has_wanted_image: running.iter().any(|(view, it)| has_wanted_image(view, it)),
            },
        )
    }

    /// Checks that every member can start again on its data. The error is what the user must do.
    fn check(&self, views: &[View<'_>]) -> Result<(), String> {
        if views.iter().any(|view| view.pool.is_held) {
            return Err("complete the manifest".into());
        }
        if self.has_wanted_image {
            return Err("remove spec.image, or set it to an image of this release".into());
        }
        for view in views {
            let replicas = view.replicas().unwrap_or(0);
            // A new StatefulSet would lack the members that have yet to hand over their data.
            if view.pool.storage.is_some() && replicas > view.wanted() {
                let set = &view.pool.set;
                return Err(format!("let the spec keep all {replicas} members of {set}"));
            }
            if let Some(problem) = view.certificate_problem.filter(|it| it.is_fatal) {
                return Err(format!("correct the certificates: {}", problem.message));
            }
            let keep_claims =
                |member: &Member<'_>| deleted_claims::may_restart(view, member, || false);
            may_create_pods(view, view.wanted())
                .and_then(|()| view.members.values().try_for_each(keep_claims))
                .map_err(|(_, message)| format!("resolve this: {message}"))?;
        }
        Ok(())
    }
}

fn members<'v, 'a>(views: &'v [View<'a>]) -> impl Iterator<Item = (&'v View<'a>, &'v Member<'a>)> {
    views
        .iter()
        .flat_map(|view| view.members.values().map(move |member| (view, member)))
}

/// A version that is not of the form `MAJOR.MINOR` is a custom build, and counts as current.
fn is_too_old(version: &str) -> bool {
    let numbers = version_numbers(version);
    numbers
        .first_chunk::<2>()
        .is_some_and(|it| *it < PREVIOUS_RELEASE)
}

fn has_wanted_image(view: &View<'_>, member: &Member<'_>) -> bool {
    member.image() == Some(view.pool.release.image.as_str())
}

/// A terminating pod reports no status, but its process may still be running.
fn has_stopping_pod(view: &View<'_>) -> bool {
    view.set.is_none() && view.members.values().any(Member::is_terminating)
}

/// Deletes the StatefulSets first, because they would recreate the pods.
fn stop(views: &[View<'_>]) -> Step {
    if let Some(refused) = views.iter().find_map(|view| may_reconcile(view).err()) {
        let is_paused = views.iter().any(|view| view.pool.paused);
        let reason = if is_paused {
            Reason::PAUSED
        } else {
            Reason::UPGRADING
        };
        return Step::attempt(reason, Err(refused), "", None);
    }
    let sets = views.iter().filter_map(|view| view.set);
    let mut actions = Vec::from_iter(sets.map(|set| Object::StatefulSet(set.clone()).deletion()));
    if actions.is_empty() {
        actions.extend(members(views).filter_map(|(_, member)| restart(member)));
    }
    let message = "stopping all members, to start them together with the new image";
    Step::attempt(Reason::UPGRADING, Ok(()), message, actions)
}

fn await_stop() -> Step {
    Step::waits(Reason::UPGRADING, "waiting for the old members to stop")
        .with_limit(WaitLimit::Long)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_before_the_previous_release_are_too_old() {
        for version in ["0.1.0", "0.5.0", "0.5.9-rc.1"] {
            assert!(is_too_old(version), "{version}");
        }
        let own = env!("CARGO_PKG_VERSION");
        for version in [PREVIOUS_RELEASE_NAME, own, "0.10.0", "1.0.0", "1", ""] {
            assert!(!is_too_old(version), "{version}");
        }
    }

    #[test]
    fn the_previous_release_is_the_one_before_this() {
        let [major, minor] = PREVIOUS_RELEASE;
        assert!(version_numbers(PREVIOUS_RELEASE_NAME).starts_with(&PREVIOUS_RELEASE));
        assert!(version_numbers(env!("CARGO_PKG_VERSION")).starts_with(&[major, minor + 1]));
    }
}
