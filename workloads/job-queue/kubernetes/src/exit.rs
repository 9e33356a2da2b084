//! Reads from a Pod's status whether, and how, its rank has ended.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;
use quorate_job_queue_core::proto::{Cause, Exit};

use crate::names::{CONTAINER, EXIT_CODE_LABEL, STAGE_IN, STAGE_OUT};
use crate::pod_status::{condition, container_state, container_statuses, is_terminal, phase};
use crate::rights::Right;
use crate::staging::{EXIT_TEMPORARY, OUTPUT_IN_LOG};

/// The kubelet silently cuts termination messages to these sizes.
const MAX_MESSAGE_BYTES: usize = 4096;
const MAX_POD_MESSAGE_BYTES: usize = 12 << 10;

fn terminated<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStateTerminated> {
    let container = container_statuses(pod).find(|it| it.name == name)?;
    container.state.as_ref()?.terminated.as_ref()
}

fn message(terminated: &ContainerStateTerminated) -> &str {
    terminated.message.as_deref().unwrap_or_default()
}

fn awaits_stage_out(pod: &Pod) -> bool {
    container_statuses(pod).any(|it| it.name == STAGE_OUT) && terminated(pod, STAGE_OUT).is_none()
}

/// The command's exit code, if the stage-out container has yet to be told.
pub(crate) fn unsignalled_exit_code(pod: &Pod) -> Option<i32> {
    let is_due = awaits_stage_out(pod) && !pod.labels().contains_key(EXIT_CODE_LABEL);
    terminated(pod, CONTAINER)
        .filter(|_| is_due)
        .map(|it| it.exit_code)
}

pub(crate) fn has_output_in_log(pod: &Pod) -> bool {
    terminated(pod, STAGE_OUT).is_some_and(|it| message(it) == OUTPUT_IN_LOG)
}

/// Whether only injected sidecars keep a Pod of ours running.
fn has_only_sidecars_left(pod: &Pod) -> bool {
    terminated(pod, CONTAINER).is_some()
        && !awaits_stage_out(pod)
        && pod.metadata.deletion_timestamp.is_none()
        && container_statuses(pod).any(|it| terminated(pod, &it.name).is_none())
}

/// The output is the termination message. `may_patch` is whether [`Right::PatchPods`] is granted.
pub(crate) fn exit(pod: &Pod, is_own: bool, may_patch: bool) -> Option<Exit> {
    if !(is_terminal(pod) || is_own && has_only_sidecars_left(pod)) {
        return None;
    }
    let command = container_state(pod).and_then(|state| state.terminated.as_ref());
    let mut exit = command.map(command_exit).unwrap_or_default();
    let limit =
        MAX_MESSAGE_BYTES.min(MAX_POD_MESSAGE_BYTES / container_statuses(pod).count().max(1));
    let is_cut = is_own && command.is_some_and(|it| message(it).len() >= limit);
    if is_cut {
        exit.output.clear();
    }
    if let Some((cause, error)) = disruption(pod) {
        (exit.cause, exit.error) = (cause.into(), error);
    } else if exit.code.is_some_and(|code| code != 0) || !exit.error.is_empty() {
        // The command's own failure is the best explanation.
    } else if let Some((cause, error)) = staging_failure(pod).filter(|_| is_own) {
        // The message is the command's output, which must not become a checkpoint token.
        (exit.cause, exit.error, exit.output) = (cause.into(), error, String::new());
    } else if is_cut {
        exit.error = format!("the output of a Pod must be shorter than {limit} bytes");
        if !may_patch {
            exit.error += &format!("; {}", Right::PatchPods.missing());
        }
    } else if phase(pod) == "Failed" && !(is_own && exit.code == Some(0)) {
        exit.error = "a container of its Pod failed".into();
    }
    Some(exit)
}

fn command_exit(terminated: &ContainerStateTerminated) -> Exit {
    let message = message(terminated).trim_end_matches('\n');
    let (error, output) = match terminated.reason.as_deref().unwrap_or("Error") {
        "Completed" | "Error" => (String::new(), message),
        "OOMKilled" => ("it exceeded its memory limit".into(), message),
        reason => (format!("{reason}: {message}"), ""),
    };
    Exit {
        code: Some(terminated.exit_code),
        error,
        output: output.into(),
        ..Exit::default()
    }
}

/// Why the Pod was rejected, evicted or deleted.
fn disruption(pod: &Pod) -> Option<(Cause, String)> {
    let status = pod.status.as_ref()?;
    let Some(reason) = status.reason.as_deref() else {
        pod.metadata.deletion_timestamp.as_ref()?;
        return Some((Cause::Interrupted, "its Pod was deleted".into()));
    };
    let message = status.message.as_deref().unwrap_or_default();
    // The kubelet sets the condition for node pressure, but not if the Pod exceeds its own limit.
    // A rejection under node pressure has the reason `Evicted` too.
    let is_own_fault = matches!(reason, "Evicted" | "DeadlineExceeded")
        && condition(pod, "DisruptionTarget", "True").is_none()
        && !message.starts_with("Pod was rejected");
    let cause = if is_own_fault {
        Cause::Exited
    } else {
        Cause::Interrupted
    };
    Some((cause, format!("{reason}: {message}")))
}

fn staging_failure(pod: &Pod) -> Option<(Cause, String)> {
    [STAGE_IN, STAGE_OUT].into_iter().find_map(|name| {
        let failed = terminated(pod, name).filter(|it| it.exit_code != 0)?;
        let cause = if failed.exit_code == i32::from(EXIT_TEMPORARY) {
            Cause::Interrupted
        } else {
            Cause::Exited
        };
        let text = failed.message.as_ref().or(failed.reason.as_ref());
        Some((
            cause,
            format!("{name}: {}", text.map_or("", |it| it.trim_end())),
        ))
    })
}
