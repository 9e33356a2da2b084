//! The operator's decisions for a StreamProcessor. It manages the metadata group and the pods, and
//! sends the job to the coordinator, which reports the pods that may restart or leave.

use jiff::Timestamp;
use quorate_api::StreamProcessorStatus;
use quorate_wire::stream_processor::{CONNECTOR_FAILED, INCOMPATIBLE_SQL, JobPhase, JobStatus};

use super::constants::{GROUP, StreamProcessors};
use super::status::{coordinator, job_status};
use super::{commit_log, edit};
use crate::binding::generated_user;
use crate::group::{self, Drain, DrainProgress, Group, GroupHooks, RestartRules};
use crate::pool::{MemberSet, Reason, Step, View};
use crate::{Action, Decision, Observed};

type Desired = crate::Desired<StreamProcessors>;

/// The brokers of a new resource may be in the same manifest, and `Degraded` fails a GitOps sync.
const BROKER_GRACE_SECONDS: i64 = 25;

pub(super) fn decide(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Decision<StreamProcessorStatus> {
    let hooks = GroupHooks::<StreamProcessors> {
        pool: |desired, pool, view| drain(desired).pool(pool, view),
        after_phases: if is_granted(desired, observed) == Some(false) {
            await_grant
        } else {
            after_phases
        },
        restarts: Some(restart_rules),
    };
    let mut decision = group::decide(desired, observed, now, Some(GROUP), Some(hooks), |status| {
        &mut status.group
    });
    let view = View::of(&desired.pools[0], &desired.env, None, observed, now);
    if let Some((_, job)) = coordinator(&view.observed_members)
        && job.generation == desired.valid.job.generation
        && job
            .problems
            .iter()
            .all(|problem| problem.code != INCOMPATIBLE_SQL)
    {
        decision.status.accepted = Some(edit::record(&desired.resource));
    }
    decision.status.commit_log = commit_log::resolved(&desired.resource).cloned();
    decision
}

/// Whether the generated user has its rights. `None` without such a user, without the CommitLog, or
/// if its clients are anonymous.
fn is_granted(desired: &Desired, observed: &Observed) -> Option<bool> {
    let pool = &desired.pools[0];
    let upstream = pool.upstream.as_ref().filter(|it| it.used.user.is_some())?;
    let log = observed
        .dependencies
        .reader()
        .get(upstream.plural, &upstream.used.name)?;
    let access = upstream.used.access.as_ref()?;
    Some(generated_user::is_granted(
        log,
        &pool.owner.qualified_name(),
        access,
    ))
}

/// Holds back a script that the brokers would refuse.
fn await_grant(desired: &Desired, _: &Group<'_>, _: &Step) -> Step {
    let user = desired.pools[0].owner.qualified_name();
    Step::waits(Reason::WAITING, generated_user::waiting_message(&user))
}

fn drain(desired: &Desired) -> Drain {
    Drain {
        group: GROUP.number,
        generation: desired.valid.job.generation,
        members: desired.valid.replicas,
        request: desired.valid.job.clone().into(),
        progress: |leader| {
            job_status(leader).map(|job| DrainProgress {
                generation: job.generation,
                needed: job.needed,
                remaining: job.moving_key_groups.into(),
            })
        },
        members_noun: "members",
        units_noun: "key groups",
    }
}

fn after_phases(desired: &Desired, group: &Group<'_>, before: &Step) -> Step {
    if let Some(log) = commit_log::resolved(&desired.resource).filter(|log| !log.found) {
        let message = format!(
            "there is no CommitLog {} in this namespace: create it, or correct spec.commitLog",
            log.name
        );
        if is_new(desired, group.view()) {
            return Step::waits(Reason::WAITING, message);
        }
        return Step::waits(Reason::DEPENDENCY_UNAVAILABLE, message);
    }
    let view = group.view();
    let Some((ordinal, job)) = coordinator(&view.observed_members) else {
        return Step::waits(Reason::WAITING, "waiting for the coordinator");
    };
    if job.generation == desired.valid.job.generation {
        return drain(desired)
            .step(group, before)
            .and(await_running(desired, view, &job));
    }
    // An edit may be the fix for a member that keeps failing, so it does not wait for all of them.
    // It does wait for a rollout, which brings the Secrets and the version that it may need.
    let is_same_size = job.generation > 0
        && job.needed == desired.valid.job.replicas
        && view.replicas() == Some(desired.valid.replicas);
    let mut step = if crate::pool::rollout::is_needed(view) && desired.valid.edit.is_some() {
        Step::default()
    } else if is_same_size && before.actions.is_empty() {
        let request = drain(desired).request;
        Step::with_actions(Action::admin_request(
            &view.pod_name(ordinal),
            &view.member(ordinal),
            request,
        ))
    } else {
        drain(desired).step(group, before)
    };
    if let Some(edit) = desired
        .valid
        .edit
        .as_ref()
        .filter(|_| !step.actions.is_empty())
    {
        step = step.and(Step::event(Reason::UPDATING_JOB, edit));
    }
    step.and(Step::waits(
        Reason::UPDATING_JOB,
        "sending the current spec to the coordinator",
    ))
}

/// Keeps the resource from being Ready until the job runs, and the leaving members are released.
fn await_running(desired: &Desired, view: &View<'_>, job: &JobStatus) -> Step {
    if view.wanted() > desired.valid.replicas {
        return Step::waits(
            Reason::SCALING,
            "waiting for the leaving members to be drained",
        );
    }
    let mut problems = job.problems.iter();
    let outage = problems.find(|it| it.code == CONNECTOR_FAILED && !job.awaits_topic);
    if let Some(outage) = outage.filter(|_| !is_new(desired, view)) {
        return Step::waits(Reason::CONNECTOR_FAILED, &outage.message);
    }
    match job.phase {
        JobPhase::Running | JobPhase::Finished => Step::default(),
        JobPhase::Pending if desired.valid.job.sql.trim().is_empty() => Step::default(),
        phase => Step::waits(Reason::WAITING, format!("the job is {phase:?}")),
    }
}

fn is_new(desired: &Desired, view: &View<'_>) -> bool {
    let created = desired.resource.metadata.creation_timestamp.as_ref();
    created.is_some_and(|it| view.now.duration_since(it.0).as_secs() < BROKER_GRACE_SECONDS)
}

fn restart_rules(desired: &Desired, view: &View<'_>) -> RestartRules {
    let mut rules = RestartRules::wait_for_silent_members(view);
    if desired.valid.replicas == 1 && view.replicas() == Some(1) {
        rules.impact = Some("the job pauses meanwhile".into());
    } else if let Some((_, job)) = coordinator(&view.observed_members) {
        for ordinal in job
            .required_members
            .iter()
            .filter_map(|name| view.ordinal(name))
        {
            rules.sole_copies.insert(
                ordinal,
                "it has the only reachable copy of a checkpoint file".into(),
            );
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::enumeration::{Fixture, desired};
    use crate::group::tests::check_restart_rules;

    #[test]
    fn a_member_with_the_only_copy_of_a_checkpoint_file_never_restarts() {
        let desired = desired::<StreamProcessors>(json!({}));
        check_restart_rules(
            &Fixture::new(&desired.pools[0], &desired.env),
            |view| restart_rules(&desired, view),
            Some(|pod| json!({ "job": { "requiredMembers": [pod] } })),
        );
    }
}
