//! Accessors for a Pod's scheduling state and status.

use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;

use crate::names::{CONTAINER, GATE, SCHEDULER_NAME};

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

/// The state of the job's container, or of the first one in another client's Pod.
pub(crate) fn container_state(pod: &Pod) -> Option<&ContainerState> {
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

/// Init containers come first.
pub(crate) fn container_statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let lists = pod
        .status
        .iter()
        .flat_map(|it| [&it.init_container_statuses, &it.container_statuses]);
    lists.flatten().flatten()
}

pub(crate) fn condition<'a>(pod: &'a Pod, type_: &str, status: &str) -> Option<&'a PodCondition> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|it| it.type_ == type_ && it.status == status)
}

pub(crate) fn has_our_scheduler(pod: &Pod) -> bool {
    pod.spec
        .as_ref()
        .is_some_and(|it| it.scheduler_name.as_deref() == Some(SCHEDULER_NAME))
}

pub(crate) fn gates(pod: &Pod) -> impl Iterator<Item = &str> {
    let gates = pod
        .spec
        .iter()
        .flat_map(|it| it.scheduling_gates.iter().flatten());
    gates.map(|gate| gate.name.as_str())
}

pub(crate) fn has_gate(pod: &Pod) -> bool {
    gates(pod).any(|name| name == GATE)
}

pub(crate) fn controller_uid(pod: &Pod) -> Option<&str> {
    let mut owners = pod.owner_references().iter();
    Some(&owners.find(|it| it.controller == Some(true))?.uid)
}
