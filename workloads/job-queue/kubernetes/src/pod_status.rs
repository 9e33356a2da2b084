//! Reads from a Pod's status whether, and how, it has ended.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use quorate_job_queue_core::proto::{Cause, Exit};

/// The kubelet retries a failed pull by itself for this long.
const PULL_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// The container of a job's Pod.
pub(crate) const CONTAINER: &str = "job";

pub(crate) fn phase(pod: &Pod) -> &str {
    pod.status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        .unwrap_or_default()
}

pub(crate) fn is_terminal(pod: &Pod) -> bool {
    matches!(phase(pod), "Succeeded" | "Failed")
}

pub(crate) fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec
        .as_ref()?
        .node_name
        .as_deref()
        .filter(|name| !name.is_empty())
}

fn container_state(pod: &Pod) -> Option<&ContainerState> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    containers
        .iter()
        .find(|container| container.name == CONTAINER)
        .or(containers.first())?
        .state
        .as_ref()
}

pub(crate) fn has_started(pod: &Pod) -> bool {
    container_state(pod).is_some_and(|state| {
        state.running.is_some()
            || state
                .terminated
                .as_ref()
                .is_some_and(|it| it.container_id.is_some())
    })
}

/// Why the container will not start, however long the kubelet tries.
pub(crate) fn start_failure(pod: &Pod, now: Timestamp) -> Option<String> {
    let waiting = container_state(pod)?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    let is_permanent = match reason {
        "InvalidImageName" | "ErrImageNeverPull" | "CreateContainerConfigError" => true,
        "ImagePullBackOff" | "CreateContainerError" => {
            now.duration_since(pod.metadata.creation_timestamp.as_ref()?.0) > PULL_TIMEOUT
        }
        _ => false,
    };
    is_permanent.then(|| {
        format!(
            "{reason}: {}",
            waiting.message.as_deref().unwrap_or_default()
        )
    })
}

/// The exit of a terminal Pod. Its output is the termination message.
pub(crate) fn exit(pod: &Pod) -> Option<Exit> {
    let status = pod.status.as_ref().filter(|_| is_terminal(pod))?;
    let mut exit = Exit::default();
    if let Some(terminated) = container_state(pod).and_then(|state| state.terminated.as_ref()) {
        let message = terminated
            .message
            .as_deref()
            .unwrap_or_default()
            .trim_end_matches('\n');
        exit.code = Some(terminated.exit_code);
        match terminated.reason.as_deref().unwrap_or("Error") {
            "Completed" | "Error" => exit.output = message.into(),
            "OOMKilled" => {
                (exit.error, exit.output) = ("it exceeded its memory limit".into(), message.into())
            }
            reason => exit.error = format!("{reason}: {message}"),
        }
    }
    // A Pod has a reason of its own when the kubelet rejected or evicted it.
    let evicted = status.reason.as_ref().map(|reason| {
        format!(
            "{reason}: {}",
            status.message.as_deref().unwrap_or_default()
        )
    });
    let deleted = pod
        .metadata
        .deletion_timestamp
        .as_ref()
        .map(|_| "its Pod was deleted".to_owned());
    if let Some(error) = evicted.or(deleted) {
        (exit.cause, exit.error) = (Cause::Interrupted.into(), error);
    } else if phase(pod) == "Failed"
        && exit.code.is_none_or(|code| code == 0)
        && exit.error.is_empty()
    {
        exit.error = "a container of its Pod failed".into();
    }
    Some(exit)
}
