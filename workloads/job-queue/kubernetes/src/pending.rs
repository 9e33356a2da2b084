//! Says why another client's Pod waits: in an event, and in its condition `PodScheduled`.

use std::collections::BTreeSet;

use kube::runtime::events::EventType;
use kube::{Error, ResourceExt};
use quorate_job_queue_core::pods::{PodAssignment, PodGroup, PodPlan};
use quorate_job_queue_core::scheduler::Wait;

use crate::context::Context;
use crate::events::{RecentEvents, publish};
use crate::groups::Unbound;
use crate::pod_status::has_gate;
use crate::rights::Right;
use crate::writes::Condition;

pub(crate) const MAX_REPORTS_PER_PASS: usize = 16;

/// The reason and the message. Only `Unschedulable` makes an autoscaler add a node.
pub(crate) fn waiting_reason(
    group: &Result<PodGroup, String>,
    plan: &PodPlan,
) -> (&'static str, String) {
    let group = match group {
        Ok(group) => group,
        Err(message) => return ("NotQueued", message.clone()),
    };
    if let Some(id) = plan.held.get(&group.pods[0].uid) {
        let message = format!("it is held; `kubectl quorate jobs resume {id}` queues it again");
        return ("NotQueued", message);
    }
    let reason = match plan.waits.get(&group.pods[0].uid) {
        Some(Wait::Capacity) => "Unschedulable",
        Some(Wait::Quota) => "WaitingForQuota",
        None => {
            return (
                "NotQueued",
                format!("tenant {} has reached limits.maxJobs", group.tenant),
            );
        }
    };
    let message = format!(
        "it waits in queue {}/{} as job {}; `kubectl quorate jobs explain` says why",
        group.tenant, group.queue, group.name
    );
    (reason, message)
}

pub(crate) async fn report_pending(
    context: &Context<'_>,
    unbound: &[Unbound<'_>],
    plan: &PodPlan,
    events: &mut RecentEvents,
) -> Result<(), Error> {
    let assigned: BTreeSet<_> = plan
        .assignments
        .iter()
        .filter_map(PodAssignment::uid)
        .collect();
    let mut reports = 0;
    for (pods, group) in unbound {
        if pods
            .iter()
            .any(|pod| pod.uid().is_some_and(|uid| assigned.contains(uid.as_str())))
        {
            continue;
        }
        let (reason, message) = waiting_reason(group, plan);
        for &pod in pods {
            if reports >= MAX_REPORTS_PER_PASS {
                return Ok(());
            }
            let condition = Condition::not_scheduled(reason, &message);
            let has_right = context
                .rights
                .has(&pod.namespace().unwrap_or_default(), Right::PodStatus);
            // The API server gives a gated Pod the reason `SchedulingGated`.
            if has_right && !has_gate(pod) && !condition.is_on(pod) {
                reports += 1;
                condition.set(context.client, pod).await?;
            }
            if events.is_new(pod, &message) {
                reports += 1;
                publish(
                    context.client,
                    pod,
                    EventType::Warning,
                    "FailedScheduling",
                    &message,
                )
                .await;
            }
        }
    }
    Ok(())
}
