//! How the operator scales a CommitLog in: it sends the new broker count, and removes a pod only once its partitions have been
//! reassigned.

use quorate_api::CommitLog;
use quorate_wire::commit_log::{CommitLogMemberStatus, CommitLogSize, Resize};
use serde_json::Value;

use super::constants::GROUP;
use super::listener::first_pending_broker;
use crate::WaitLimit;
use crate::common::owner::spec_version;
use crate::group::{Drain, DrainProgress, Group};
use crate::pool::{MemberSet, Pool, Reason, Step, View};

/// The size in the spec.
fn wanted(resource: &CommitLog) -> Drain {
    let status = resource.status.as_ref().map(|status| &status.common);
    let request = Resize {
        generation: spec_version(&resource.metadata, status),
        brokers: u32::try_from(resource.spec.brokers).unwrap_or(0),
    };
    Drain {
        group: GROUP,
        generation: request.generation,
        members: resource.spec.brokers,
        request: request.into(),
        progress: |leader| {
            let size = leader.kind_status::<CommitLogMemberStatus>()?.size?;
            Some(DrainProgress {
                generation: size.generation,
                needed: size.needed,
                remaining: size.moving_partitions,
            })
        },
        members_noun: "brokers",
        units_noun: "partitions",
    }
}

/// The pool with the brokers needed now. All stay until the cluster has acknowledged the spec, and then those with replicas.
pub(super) fn pool(resource: &CommitLog, pool: &Pool, view: &View<'_>) -> Pool {
    if let Some(members) = first_pending_broker(resource, view.replicas()) {
        return Pool {
            members,
            drained_from: None,
            ..pool.clone()
        };
    }
    wanted(resource).pool(pool, view)
}

/// Sends the desired broker count, and waits until the leaving brokers are drained.
pub(super) fn drain(resource: &CommitLog, group: &Group<'_>, before: &Step) -> Step {
    let view = group.view();
    if let Some(broker) = first_pending_broker(resource, view.replicas()) {
        let service = view.pod_name(broker);
        return Step::waits(
            Reason::SCALING,
            format!("waiting for the Service {service} to get an external address"),
        )
        .with_limit(WaitLimit::Long)
        .with_remaining(resource.spec.brokers - broker);
    }
    wanted(resource).step(group, before)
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
