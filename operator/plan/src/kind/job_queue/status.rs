//! The JobQueue fields of a resource's status.

use quorate_api::{JobQueue, JobQueuePoolStatus, JobQueueStatus};
use quorate_wire::job_queue::SchedulerStatus;

use super::workers::workers;
use crate::{ObservedMembers, pool};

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
    let scheme = if resource.spec.tls.is_some() {
        "https"
    } else {
        "http"
    };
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
    let pools = workers(resource)
        .into_iter()
        .zip(pools)
        .filter_map(|(workers, observed)| {
            let ready = observed.members.values().filter(|member| member.is_ready());
            let pool = JobQueuePoolStatus {
                name: workers.spec.name,
                replicas: observed.count_pods(|_| true),
                ready_replicas: ready.count().try_into().unwrap_or(i32::MAX),
            };
            (!workers.is_removed || pool.replicas > 0).then_some(pool)
        });
    status.worker_pools = pools.collect();
    let sum =
        |count: fn(&JobQueuePoolStatus) -> i32| status.worker_pools.iter().map(count).sum::<i32>();
    status.ready_workers = Some(format!(
        "{}/{}",
        sum(|pool| pool.ready_replicas),
        sum(|pool| pool.replicas)
    ));
}
