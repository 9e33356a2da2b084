//! The JobQueue fields of a resource's status.

use quorate_api::{ConditionType, JobQueue, JobQueuePoolStatus, JobQueueStatus};
use quorate_wire::job_queue::SchedulerStatus;

use super::sizing;
use super::validate::ValidJobQueue;
use super::workers::{worker_name, workers};
use crate::pool::{self, Reason, ReasonMessage};
use crate::{Event, Health, ObservedMembers, Platform};

/// The ordinal and the report of the latest leader among the schedulers.
pub(super) fn leader(schedulers: &ObservedMembers<'_>) -> Option<(i32, SchedulerStatus)> {
    let members = schedulers.members.values();
    let reports = members
        .filter_map(|member| Some((member.ordinal, member.kind_status::<SchedulerStatus>()?)));
    reports.max_by_key(|(_, report)| report.epoch)
}

pub(super) fn report(
    resource: &JobQueue,
    pools: &[&ObservedMembers<'_>],
    status: &mut JobQueueStatus,
) {
    let is_tls = crate::tls_transition::clients_use_tls(&resource.spec.tls, &status.common);
    let scheme = if is_tls { "https" } else { "http" };
    pool::report_status(pools, scheme, &mut status.common);
    let Some((schedulers, pools)) = pools.split_first() else {
        return;
    };
    let (ordinal, report) = leader(schedulers).unzip();
    status.leader = ordinal.map(|ordinal| schedulers.pod_name(ordinal));
    status.running_jobs = report
        .as_ref()
        .map(|report| pool::saturating(report.running_jobs));
    status.pending_jobs = report
        .as_ref()
        .map(|report| pool::saturating(report.pending_jobs));
    status.members = pool::member_entries(&[schedulers], |summary, _| summary);
    let reported = report.map(|report| report.workers).unwrap_or_default();
    let recorded = std::mem::take(&mut status.worker_pools);
    let (mut in_service, mut total) = (0, 0);
    for (workers, observed) in workers(resource).into_iter().zip(pools) {
        let old = recorded.iter().find(|old| old.name == workers.spec.name);
        let mut pool = JobQueuePoolStatus {
            name: workers.spec.name,
            replicas: observed.count_pods(|_| true),
            warning: old.and_then(|old| old.warning.clone()),
            ..JobQueuePoolStatus::default()
        };
        for member in observed.members.values() {
            let name = worker_name(&pool.name, member.ordinal);
            let worker = reported.get(&name);
            let is_unhealthy = worker.is_some_and(|worker| worker.problem.is_some());
            let is_cordoned = worker.is_some_and(|worker| worker.cordoned);
            pool.unhealthy.extend(is_unhealthy.then(|| name.clone()));
            pool.cordoned.extend(is_cordoned.then_some(name));
            pool.ready_replicas += i32::from(member.is_ready());
            in_service += i32::from(member.is_ready() && !is_unhealthy && !is_cordoned);
        }
        total += pool.replicas;
        if !workers.is_removed || pool.replicas > 0 {
            status.worker_pools.push(pool);
        }
    }
    status.ready_workers = Some(format!("{in_service}/{total}"));
}

/// Records which pools offer more than they request, and returns an event for each new warning.
pub(super) fn report_overcommit(valid: &ValidJobQueue, status: &mut JobQueueStatus) -> Vec<Event> {
    let mut events = Vec::new();
    // Both lists begin with the pools of the spec.
    for (pool, (workers, resources)) in status.worker_pools.iter_mut().zip(&valid.workers) {
        let resources = resources.as_ref().unwrap_or(&valid.common.resources);
        // `quorate up` ignores requests.
        let applies = !workers.is_removed && valid.env.platform != Platform::Local;
        let warning = sizing::overcommit(&workers.spec, resources).filter(|_| applies);
        if warning != pool.warning {
            events.extend(warning.clone().map(|message| Event {
                warning: true,
                reason: Reason::POOL_OVERCOMMITTED,
                message,
            }));
        }
        pool.warning = warning;
    }
    events
}

/// A cause for `Degraded` that neither affects `Ready` nor stops a rollout, which may be its fix.
pub(super) fn warning(report: &SchedulerStatus) -> Option<ReasonMessage> {
    let workers = report.workers.iter();
    let mut unhealthy = workers.filter_map(|(name, worker)| Some((name, worker.problem.as_ref()?)));
    let (name, problem) = unhealthy.next()?;
    let others = match unhealthy.count() {
        0 => String::new(),
        count => format!("; status.workerPools lists {count} more"),
    };
    Some((
        Reason::WORKER_UNHEALTHY,
        format!("{name} gets no jobs: {problem}{others}"),
    ))
}

/// A cause for `Degraded` like [`warning`]: amounts that an earlier release accepted.
pub(super) fn unusable_amounts(valid: &ValidJobQueue) -> Option<ReasonMessage> {
    let amounts = &valid.unusable_amounts;
    (!amounts.is_empty()).then(|| (Reason::UNUSABLE_AMOUNT, amounts.join("; ")))
}

/// Adds the number of cordoned workers to `Ready`. A cordon is deliberate, so it degrades nothing.
pub(super) fn mention_cordoned(status: &JobQueueStatus, health: &mut Health) {
    let count: usize = status
        .worker_pools
        .iter()
        .map(|pool| pool.cordoned.len())
        .sum();
    if count > 0 {
        health.notes.push(format!("cordoned workers: {count}"));
    }
}

/// Adds the files that no scheduler has to `Ready`, and returns an event if that is news. No repair
/// is possible, so `Degraded` would hide other causes until their jobs have left the history.
pub(super) fn mention_lost_files(
    schedulers: &ObservedMembers<'_>,
    health: &mut Health,
) -> Option<Event> {
    let reason = Reason::FILES_LOST;
    let statuses = schedulers.members.values().filter_map(|it| it.status);
    let mut problems = statuses.flat_map(|it| &it.problems);
    let message = problems
        .find(|it| it.code == reason.name())?
        .message
        .clone();
    health.notes.push(message.clone());
    let is_known = health.was_reported(ConditionType::Ready, &message);
    (!is_known).then_some(Event {
        warning: true,
        reason,
        message,
    })
}
