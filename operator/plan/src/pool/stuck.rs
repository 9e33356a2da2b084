//! Diagnoses pods that do not start, from the status of containers, volume claims and scheduling. The operator reports the cause
//! in a condition.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::observed_members::Member;
use super::step::{Reason, ReasonMessage};
use super::view::View;
use crate::common::claim_owner::annotation;

/// How long a pod may be unschedulable before that is reported.
const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(5);

/// How long Kubernetes may take to hand a claim to a provisioner. It never does if the storage class is missing.
const PROVISIONER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a provisioner may take to create a volume. Cloud disks often take a minute.
const PROVISIONING_TIMEOUT: Duration = Duration::from_mins(2);

/// Annotation of a claim: the provisioner that Kubernetes asked for its volume.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

/// Part of the scheduler's message for a pod that waits for a volume. It outlasts the binding until the scheduler retries.
const WAITS_FOR_VOLUME: &str = "unbound immediate PersistentVolumeClaims";

/// The longest container log line that a message quotes.
const MAX_LOG_LINE_CHARS: usize = 500;

/// The waiting reason of a container that crashes repeatedly.
const CRASHED: &str = "CrashLoopBackOff";

/// Waiting reasons that are not failures.
const TRANSIENT_REASONS: [&str; 4] = [
    "ContainerCreating",
    "PodInitializing",
    "Restarting",
    "Stopped",
];

/// The first cause that keeps a pod from running: container, claim, scheduling, or denied pod creation.
pub fn reason(view: &View<'_>) -> Option<ReasonMessage> {
    let mut members = view.members.values();
    let found = members.find_map(|member| {
        let pod = view.pod_name(member.ordinal);
        let container = not_starting(view, member).map(|why| {
            (
                Reason::POD_NOT_STARTING,
                format!("{pod} does not start: {why}"),
            )
        });
        container.or_else(|| unbound(view, member)).or_else(|| {
            let why = unschedulable(view, member)?;
            Some((
                Reason::POD_UNSCHEDULABLE,
                format!("{pod} cannot be scheduled: {why}"),
            ))
        })
    });
    found.or_else(|| {
        let denial = view.denial?;
        let text = format!("a pod cannot be created: {denial}");
        Some((Reason::POD_DENIED, text))
    })
}

/// Why a container does not start. Once reported, this holds until the member responds, because a crash-looping container
/// runs between crashes.
pub fn not_starting(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let is_flapping = member.status.is_none()
        && view.was_degraded_by(&[Reason::POD_NOT_STARTING, Reason::UPGRADE_STOPPED]);
    container_failure(member.pod?, is_flapping)
}

/// Why a container of the pod does not start. With `is_flapping`, an earlier exit counts too.
pub fn container_failure(pod: &Pod, is_flapping: bool) -> Option<String> {
    let status = pod.status.as_ref()?;
    let mut containers = status.container_statuses.iter().flatten();
    containers.find_map(|container| {
        let state = container.state.as_ref()?;
        let last = container.last_state.as_ref();
        let last = last.and_then(|last| last.terminated.as_ref());
        let ended = state.terminated.as_ref().or(last);
        let waiting = state.waiting.as_ref();
        let reason = waiting.and_then(|waiting| waiting.reason.as_deref());
        let reason = match reason.filter(|reason| !TRANSIENT_REASONS.contains(reason)) {
            Some(reason) => reason,
            None if is_flapping && ended.is_some() => CRASHED,
            None => return None,
        };
        let ended = ended.filter(|_| reason == CRASHED);
        let after = ended.map_or_else(String::new, |ended| {
            let why = ended.reason.as_deref().unwrap_or("Error");
            format!(" after {why} (exit code {})", ended.exit_code)
        });
        let message = match ended.and_then(|ended| ended.reason.as_deref()) {
            // The last log line is unrelated to an OOM kill.
            Some("OOMKilled") => Some("raise its memory limit"),
            _ => ended
                .and_then(last_log_line)
                .or(waiting.and_then(|waiting| waiting.message.as_deref())),
        };
        let message = message.unwrap_or("see its log");
        Some(format!("{reason}{after}: {message}"))
    })
}

/// The last line of a container's termination message, which usually gives the cause.
fn last_log_line(ended: &ContainerStateTerminated) -> Option<&str> {
    let mut lines = ended.message.as_deref()?.lines().map(str::trim);
    let last = lines.rfind(|line| !line.is_empty())?;
    let end = last
        .char_indices()
        .nth(MAX_LOG_LINE_CHARS)
        .map_or(last.len(), |(at, _)| at);
    last.get(..end)
}

/// The scheduler's condition on a pod that it cannot place.
pub fn scheduling_failure(pod: &Pod) -> Option<&PodCondition> {
    let status = pod.status.as_ref()?;
    let mut conditions = status.conditions.iter().flatten();
    conditions.find(|condition| {
        condition.type_ == "PodScheduled"
            && condition.status == "False"
            && condition.reason.as_deref() == Some("Unschedulable")
    })
}

fn waits_for_volume(failure: &PodCondition) -> bool {
    let message = failure.message.as_deref();
    message.is_some_and(|message| message.contains(WAITS_FOR_VOLUME))
}

fn unschedulable<'a>(view: &View<'_>, member: &Member<'a>) -> Option<&'a str> {
    let failure = scheduling_failure(member.pod?)?;
    let timeout = match waits_for_volume(failure) {
        true => PROVISIONING_TIMEOUT,
        false => SCHEDULING_TIMEOUT,
    };
    has_elapsed(view, failure.last_transition_time.as_ref(), timeout)
        .then(|| failure.message.as_deref().unwrap_or("see its events"))
}

fn unbound(view: &View<'_>, member: &Member<'_>) -> Option<ReasonMessage> {
    let (claim, pod) = member.claim.zip(member.pod)?;
    let timeout = match (annotation(claim, PROVISIONER), scheduling_failure(pod)) {
        (None, Some(failure)) if waits_for_volume(failure) => PROVISIONER_TIMEOUT,
        // With `WaitForFirstConsumer` the claim waits for the pod's node, so the pod is the cause.
        (None, Some(_)) => return None,
        _ => PROVISIONING_TIMEOUT,
    };
    // Provisioning may begin only when the scheduler has seen the pod.
    let conditions = pod
        .status
        .iter()
        .flat_map(|it| it.conditions.iter().flatten());
    let scheduled = conditions.filter(|condition| condition.type_ == "PodScheduled");
    let scheduled = scheduled.map(|condition| &condition.last_transition_time);
    let created = [&claim.metadata, &pod.metadata].map(|it| &it.creation_timestamp);
    let since = scheduled.chain(created).flatten().max();
    let is_pending = claim.status.as_ref()?.phase.as_deref() == Some("Pending");
    let name = claim.metadata.name.as_deref();
    let name = name.filter(|_| is_pending && has_elapsed(view, since, timeout))?;
    let spec = claim.spec.as_ref();
    let class = spec.and_then(|spec| spec.storage_class_name.as_deref());
    let class = class.map_or("no storage class".to_owned(), |class| {
        format!("the storage class {class}")
    });
    let text = format!(
        "the claim {name} ({class}) is not bound yet. Check its events, and that the class and its provisioner exist"
    );
    Some((Reason::CLAIM_UNBOUND, text))
}

/// Whether `timeout` has passed since a time. An unknown time counts as long ago.
pub(super) fn has_elapsed(view: &View<'_>, since: Option<&Time>, timeout: Duration) -> bool {
    since.is_none_or(|since| {
        let elapsed = view.now.duration_since(since.0);
        !elapsed.is_negative() && elapsed.unsigned_abs() >= timeout
    })
}
