//! [`ProcessState`]: what the operator knows of a member's process. A decision that can discard
//! data matches on it, and so cannot take a member that does not answer for one that is empty.

use k8s_openapi::api::core::v1::Pod;
use quorate_wire::MemberStatus;

use super::observed_members::Member;
use crate::common::overrides::MEMBER;

/// What the operator knows of a member's process.
#[derive(Clone, Copy, Debug)]
pub enum ProcessState<'a> {
    /// It has reported this status recently.
    Responding(&'a MemberStatus),
    /// It gave no answer. It may be running, with any data in its memory.
    Silent {
        why: &'a str,
        /// Whether its pod still passes the readiness probe. An unready pod is not an empty one.
        is_ready: bool,
    },
    /// The kubelet reports that it has exited or has not started, so its memory holds nothing.
    NotRunning,
    /// Its pod is terminating or gone. It is no copy of anything, and waiting would save nothing.
    Deleted,
}

impl ProcessState<'_> {
    /// Whether clients and peers may still rely on a member that the operator cannot reach.
    pub fn is_silent_and_ready(self) -> bool {
        matches!(self, Self::Silent { is_ready: true, .. })
    }
}

impl<'a> Member<'a> {
    /// The state of its process, from its own answer or else from the kubelet.
    pub fn process(&self) -> ProcessState<'a> {
        match (self.status, self.pod) {
            (Some(status), _) => ProcessState::Responding(status),
            (None, Some(pod)) if !self.is_ready() && has_no_process(pod) => {
                ProcessState::NotRunning
            }
            (None, Some(_)) if !self.is_terminating() => ProcessState::Silent {
                why: self.status_error.unwrap_or("its status was not queried"),
                is_ready: self.is_ready(),
            },
            (None, _) => ProcessState::Deleted,
        }
    }
}

fn has_no_process(pod: &Pod) -> bool {
    let Some(status) = &pod.status else {
        return false;
    };
    let mut containers = status.container_statuses.iter().flatten();
    let own = containers.find(|container| container.name == MEMBER);
    match (
        status.phase.as_deref(),
        own.and_then(|it| it.state.as_ref()),
    ) {
        (Some("Failed" | "Succeeded"), _) => true,
        // A pod is also `Pending` while the member runs and a sidecar does not start.
        (_, Some(state)) => state.waiting.is_some() || state.terminated.is_some(),
        (phase, None) => phase == Some("Pending"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn container(name: &str, state: &str) -> Value {
        json!({
            "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0,
            "state": { state: { "exitCode": 1 } },
        })
    }

    #[test]
    fn only_the_kubelet_can_show_that_a_process_does_not_run() {
        let sidecar = container("proxy", "waiting");
        for (phase, containers, is_not_running) in [
            ("Pending", vec![], true),
            ("Pending", vec![container(MEMBER, "waiting")], true),
            ("Running", vec![container(MEMBER, "waiting")], true),
            ("Running", vec![container(MEMBER, "terminated")], true),
            ("Failed", vec![container(MEMBER, "running")], true),
            ("Running", vec![container(MEMBER, "running")], false),
            (
                "Pending",
                vec![sidecar, container(MEMBER, "running")],
                false,
            ),
            ("Running", vec![], false),
            ("Unknown", vec![], false),
        ] {
            let pod = json!({ "status": { "phase": phase, "containerStatuses": containers } });
            let pod = serde_json::from_value(pod).unwrap();
            let member = Member {
                pod: Some(&pod),
                ..Member::default()
            };
            match member.process() {
                ProcessState::NotRunning => assert!(is_not_running, "{pod:?}"),
                ProcessState::Silent { .. } => assert!(!is_not_running, "{pod:?}"),
                other => panic!("{other:?}"),
            }
        }
    }
}
