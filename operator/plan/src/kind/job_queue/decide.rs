//! The reconcile of a JobQueue. The schedulers are a Raft group. The leader drains workers and reports how many each pool needs,
//! and the operator resizes the pools to that.

use std::time::Duration;

use jiff::Timestamp;
use quorate_api::{JobQueue, JobQueueStatus};
use quorate_wire::job_queue::WorkerPool;

use super::constants::GROUP;
use super::drain::Drain;
use super::status;
use super::validate::ValidJobQueue;
use crate::pool::{
    self, Independent, MemberSet, Pool, Reason, RefusalMessage, Step, View, before_all,
    before_scaling, before_upgrades, claims, refuse, rollout, volumes,
};
use crate::{Decision, Desired, Group, Observed, Refusal, StatefulKind, WaitLimit};

/// Decides the next step.
pub(super) fn decide<K>(
    desired: &Desired<K>,
    observed: &Observed,
    now: Timestamp,
) -> Decision<JobQueueStatus>
where
    K: StatefulKind<Resource = JobQueue, Valid = ValidJobQueue>,
{
    let (resource, valid) = (&desired.resource, &desired.valid);
    let old = resource.status.as_ref();
    let Some((schedulers, specified)) = desired.pools.split_first() else {
        unreachable!("the first pool has the schedulers");
    };
    let view = |pool| {
        View::of(
            pool,
            &desired.env,
            old.map(|old| &old.common),
            observed,
            now,
        )
    };
    let group = Group::of(
        view(schedulers),
        GROUP,
        old.and_then(|old| old.group.clone()),
    );
    let report =
        status::leader(&group.view().observed_members).filter(|_| has_leader(&group).is_ok());
    let sized = specified
        .iter()
        .zip(&valid.policy.worker_pools)
        .map(|(pool, policy)| {
            let needed = report
                .as_ref()
                .and_then(|(_, report)| report.needed_workers.get(&policy.name).copied());
            Pool {
                members: size(policy, view(pool).replicas(), needed),
                ..pool.clone()
            }
        });
    let sized: Vec<_> = sized.collect();
    let workers = sized
        .iter()
        .map(|pool| Independent::new(view(pool), None).with_precondition(has_leader(&group)));
    let workers: Vec<_> = workers.collect();

    let drain = Drain::new(
        &group,
        listed(valid, &workers),
        old.and_then(|old| old.worker_rollout.as_ref()),
        Duration::from_secs(valid.policy.drain_timeout_seconds),
    );

    let mut status = old.cloned().unwrap_or_default();
    let deleting = resource.metadata.deletion_timestamp.is_some();
    let mut result = pool::run_phases(&member_sets(&group, &workers), deleting, || {
        let rebuild = group.rebuild_in_place(&resource.metadata, &mut status);
        let mut step = rebuild.and(phases(valid, &group, &workers, &drain));
        status.worker_rollout = drain.finish(&mut step);
        step.and(pool::prune(&desired.pools, observed))
            .and_unless_busy(|| match report {
                // The group has a leader, but the API responds with 503 until it reports.
                None if has_leader(&group).is_ok() => Step::waits(
                    Reason::WAITING,
                    "waiting for the schedulers' leader to load the jobs".to_owned(),
                ),
                _ => Step::default(),
            })
    });
    let group = group.after(&result.step);
    let member_sets = member_sets(&group, &workers);
    status.group = group.record().cloned();
    let members: Vec<_> = member_sets
        .iter()
        .map(|set| &set.view().observed_members)
        .collect();
    status::report(resource, &members, &mut status);
    if result.applies {
        let events = status::report_overcommit(valid, &mut status);
        result.step.events.splice(..0, events);
    }
    let mut health = pool::update_status_with_warning(
        &member_sets,
        &result.step,
        report
            .and_then(|(_, report)| status::warning(&report))
            .or_else(|| status::unusable_amounts(valid)),
        resource.metadata.generation,
        &mut status.common,
    );
    status::mention_cordoned(&status, &mut health);
    let lost = status::mention_lost_files(&group.view().observed_members, &mut health);
    result.step.events.splice(..0, lost);
    pool::build_decision(&member_sets, result, status, health)
}

fn member_sets<'s, 'a>(
    group: &'s Group<'a>,
    workers: &'s [Independent<'a>],
) -> Vec<&'s dyn MemberSet<'a>> {
    let workers = workers.iter().map(|pool| pool as &dyn MemberSet<'a>);
    std::iter::once(group as &dyn MemberSet<'a>)
        .chain(workers)
        .collect()
}

/// The size of a pool. It never shrinks without a leader's report, and stays above its maximum while workers there are busy.
fn size(policy: &WorkerPool, current: Option<i32>, needed: Option<u32>) -> i32 {
    let current = current.unwrap_or(0).unsigned_abs();
    let size = needed
        .unwrap_or(current)
        .min(policy.max_replicas.max(current));
    size.max(policy.min_replicas).cast_signed()
}

fn has_leader(group: &Group<'_>) -> Result<(), RefusalMessage> {
    match group.leader_view() {
        Some(_) => Ok(()),
        None => refuse(
            Refusal::NoLeader,
            "the schedulers have no leader, so no worker may be disrupted".to_owned(),
        ),
    }
}

/// The pools of the spec. Removed pools come last, and have no template to upgrade to.
fn listed<'s, 'a>(valid: &ValidJobQueue, workers: &'s [Independent<'a>]) -> &'s [Independent<'a>] {
    let listed = valid.workers.iter().filter(|(pool, _)| !pool.is_removed);
    &workers[..listed.count()]
}

/// The schedulers are repaired and upgraded before the workers.
fn phases<'a>(
    valid: &ValidJobQueue,
    group: &Group<'a>,
    workers: &[Independent<'a>],
    drain: &Drain<'_, 'a>,
) -> Step {
    let listed = listed(valid, workers);
    let sets = &member_sets(group, listed);
    let each = |step: fn(&Independent<'a>) -> Step| {
        listed.iter().map(step).fold(Step::default(), Step::and)
    };
    let pools = || workers.iter().zip(&valid.policy.worker_pools);
    group.ensure_bootstrapped().and_unless_busy(|| {
        let progress = Step::first_busy(&[
            &|_| group.update_claims(),
            &|_| before_all(sets, group.repair().and(each(Independent::repair))),
            &|_| before_upgrades(sets, group.join()),
            &|_| before_upgrades(sets, each(Independent::replace_failed_first_revision)),
            &|_| before_upgrades(sets, group.scale_before_upgrading()),
            &|_| raise_feature_level(group, listed),
            &|_| before_scaling(sets, pool::advance_canary(sets)),
            &|_| {
                let mut step = roll(group, listed, drain);
                if !drain.waits_for_jobs() {
                    return before_scaling(sets, step);
                }
                let events = std::mem::take(&mut step.events);
                let mut step = pools()
                    .filter(|(pool, _)| may_scale_during_drain(pool.view()))
                    .map(|(pool, policy)| scale(pool, policy))
                    .fold(step, Step::and);
                // `quorate plan` prints the last event, which must name the jobs at risk.
                step.events.extend(events);
                step
            },
            &|_| group.scale(),
            &|_| claims::release(group),
            &|before| volumes::recreate_set(group, before),
            &|_| {
                pools()
                    .map(|(pool, policy)| scale(pool, policy))
                    .fold(Step::default(), Step::and)
            },
            &|_| group.raise_initial_feature_level(),
        ]);
        progress.and(volumes::grow(group.view()))
    })
}

/// New features need the workers too, so the level waits for their upgrade.
fn raise_feature_level(group: &Group<'_>, workers: &[Independent<'_>]) -> Step {
    if workers.iter().any(|pool| rollout::is_needed(pool.view())) {
        return Step::default();
    }
    group.raise_feature_level()
}

/// Upgrades the schedulers, and then one pool after another.
fn roll(group: &Group<'_>, workers: &[Independent<'_>], drain: &Drain<'_, '_>) -> Step {
    workers.iter().fold(rollout::roll(group), |step, pool| {
        let next = if step.is_busy() {
            rollout::revoke_restart(pool.view())
        } else {
            rollout::roll_with(pool, &|ordinal| drain.before_restart(pool.view(), ordinal))
        };
        step.and(next)
    })
}

/// A pool with outdated workers may only grow, unless its new pods would exceed a canary step.
fn may_scale_during_drain(pool: &View<'_>) -> bool {
    let grows = pool.replicas() < Some(pool.wanted());
    !rollout::is_needed(pool) || grows && !pool.has_new_template && !rollout::is_limited(pool)
}

/// Drained workers hold nothing, so they are all removed at once.
fn scale(pool: &Independent<'_>, policy: &WorkerPool) -> Step {
    let view = pool.view();
    let (name, wanted) = (view.pool.name.name, view.wanted());
    if view.replicas().is_some_and(|replicas| replicas > wanted) {
        let message = format!(
            "removing drained workers: pool {} needs {wanted}",
            policy.name
        );
        return Step::attempt(Reason::SCALING, Ok(()), message, None).replicas(name, wanted);
    }
    pool.scale()
        .and_unless_busy(|| match wanted.unsigned_abs() > policy.max_replicas {
            true => Step::waits(
                Reason::SCALING,
                format!(
                    "waiting for the jobs on {} to finish",
                    view.pod_name(wanted - 1)
                ),
            )
            .with_limit(WaitLimit::Intended),
            false => Step::default(),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_follows_the_leader_within_its_bounds() {
        let policy = WorkerPool {
            min_replicas: 1,
            max_replicas: 4,
            ..WorkerPool::default()
        };
        for (case, current, needed, expected) in [
            ("a new pool", None, None, 1),
            ("no leader", Some(3), None, 3),
            ("demand", Some(1), Some(3), 3),
            ("drained", Some(4), Some(2), 2),
            (
                "the leader has an older, lower minimum",
                Some(1),
                Some(0),
                1,
            ),
            (
                "the leader has an older, higher maximum",
                Some(2),
                Some(9),
                4,
            ),
            ("a busy worker above the maximum", Some(8), Some(6), 6),
        ] {
            assert_eq!(size(&policy, current, needed), expected, "{case}");
        }
    }
}
