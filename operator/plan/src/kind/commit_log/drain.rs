//! How the operator scales a CommitLog in: it sends the new broker count, and removes a pod only once its partitions have been
//! reassigned. Each request carries the resource's generation, so a delayed one is ignored and an old acknowledgement is
//! recognized.

use quorate_api::CommitLog;
use quorate_wire::commit_log::{CommitLogMemberStatus, CommitLogSize, Resize};
use serde_json::Value;

use super::constants::GROUP;
use super::listener::first_pending_broker;
use crate::Action;
use crate::common::owner::spec_version;
use crate::group::{Group, LeaderView};
use crate::pool::{MemberSet, ObservedMembers, Pool, Reason, Step, View};

/// The resize request for the spec.
fn wanted(resource: &CommitLog) -> Resize {
    let status = resource.status.as_ref().map(|status| &status.common);
    Resize {
        generation: spec_version(&resource.metadata, status),
        brokers: u32::try_from(resource.spec.brokers).unwrap_or(0),
    }
}

/// The reassignment progress, as the metadata group's leader reports it.
fn size(
    observed_members: &ObservedMembers<'_>,
    lead: Option<&LeaderView<'_>>,
) -> Option<CommitLogSize> {
    let leader = observed_members.member(lead?.ordinal);
    leader.kind_status::<CommitLogMemberStatus>()?.size
}

/// The pool with the brokers needed now. All stay until the cluster has acknowledged the spec, and then those with replicas.
pub(super) fn pool(resource: &CommitLog, pool: &Pool, view: &View<'_>) -> Pool {
    if let Some(members) = first_pending_broker(resource, view.replicas()) {
        return Pool {
            members,
            ..pool.clone()
        };
    }
    let lead = LeaderView::of(&view.observed_members, GROUP);
    let acknowledged = size(&view.observed_members, lead.as_ref());
    let acknowledged = acknowledged.filter(|size| size.generation == wanted(resource).generation);
    pool.keeping(view.replicas(), acknowledged.map(|size| size.needed))
}

/// Sends the desired broker count, and waits until the leaving brokers are drained.
pub(super) fn drain(resource: &CommitLog, group: &Group<'_>, before: &Step) -> Step {
    let (view, wanted) = (group.view(), wanted(resource));
    if let Some(broker) = first_pending_broker(resource, view.replicas()) {
        let service = view.pod_name(broker);
        return Step::waits(
            Reason::SCALING,
            format!("waiting for the Service {service} to get an external address"),
        );
    }
    let Some((lead, size)) = group.leader_view().and_then(|lead| {
        let size = size(&view.observed_members, Some(lead))?;
        Some((lead, size))
    }) else {
        return Step::default();
    };
    if size.generation == wanted.generation {
        return match size.moving_partitions {
            0 => Step::default(),
            moving => Step::waits(
                Reason::SCALING,
                format!("{moving} partitions are being reassigned"),
            ),
        };
    }
    let stay = resource.spec.brokers;
    let all_respond = (0..stay).all(|ordinal| view.member(ordinal).status.is_some());
    let is_scale_in = view.replicas().is_some_and(|current| current > stay);
    if !all_respond && is_scale_in {
        return Step::waits(
            Reason::SCALING,
            "waiting for the remaining brokers to respond",
        );
    }
    if !all_respond || before.is_busy() {
        return Step::default();
    }
    let pod = view.pod_name(lead.ordinal);
    let action = Action::admin_request(&pod, &view.member(lead.ordinal), wanted.into());
    if !is_scale_in {
        // Usually another part of the spec changed.
        return Step::with_actions(action);
    }
    let message = format!("reassigning all partitions to the {stay} remaining brokers");
    Step::attempt(Reason::SCALING, Ok(()), message, action)
}

/// The status of a fake broker. It has no partitions, so a resize finishes at once.
pub(super) fn fake_status(request: Option<(&str, &Value)>) -> Option<Value> {
    let size = match request {
        None => CommitLogSize::default(),
        Some(("size", body)) => {
            let request: Resize = serde_json::from_value(body.clone()).ok()?;
            CommitLogSize {
                generation: request.generation,
                needed: request.brokers,
                moving_partitions: 0,
            }
        }
        Some(_) => return None,
    };
    let status = CommitLogMemberStatus {
        size: Some(size),
        ..CommitLogMemberStatus::default()
    };
    serde_json::to_value(status).ok()
}
