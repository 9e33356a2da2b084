//! Diagnoses pods that do not start, from the status of containers, the kubelet's events, volume claims and scheduling. The
//! operator reports the cause in a condition.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{ConditionType, condition};

use super::availability::is_removed;
use super::observed_members::{Member, waiting_reason};
use super::step::{Reason, ReasonMessage};
use super::view::View;
use crate::PodWarning;
use crate::common::claim_owner::annotation;

/// How long a pod may be unschedulable before that is reported.
const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(5);

/// How long Kubernetes may take to hand a claim to a provisioner. It never does if the storage class is missing.
const PROVISIONER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a provisioner may take to create a volume. Cloud disks often take a minute.
const PROVISIONING_TIMEOUT: Duration = Duration::from_mins(2);

/// How long a Secret or ConfigMap that a pod mounts may be missing. Another controller may be about to create it.
const MISSING_SOURCE_TIMEOUT: Duration = Duration::from_mins(1);

/// How long the kubelet may retry after any other warning, such as a volume that is not attached yet.
const WARNING_TIMEOUT: Duration = Duration::from_mins(3);

/// Restarts after which an init container counts as failing, even while it runs again.
const MAX_INIT_RESTARTS: i32 = 2;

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
    let mut members = view.members.values().filter(|it| !is_removed(view, it));
    let found = members.find_map(|member| {
        let pod = view.pod_name(member.ordinal);
        let container = start_failure(view, member)
            .map(|(reason, why)| (reason, format!("{pod} does not start: {why}")));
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

/// Why a container does not start.
pub fn not_starting(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    start_failure(view, member).map(|(_, why)| why)
}

/// Once reported, a crash holds until the member responds, because a crash-looping container runs between crashes.
fn start_failure(view: &View<'_>, member: &Member<'_>) -> Option<ReasonMessage> {
    let is_flapping = member.status.is_none() && was_reported_crashing(view, member);
    pod_failure(member.pod?, member.pod_warning, is_flapping, view.now)
}

/// Another cause, or the crashes of another pod, must not turn a single exit into a crash loop.
fn was_reported_crashing(view: &View<'_>, member: &Member<'_>) -> bool {
    let degraded = view
        .old_status
        .and_then(|old| condition(&old.conditions, ConditionType::Degraded));
    let pod = view.pod_name(member.ordinal);
    view.was_degraded_by(&[Reason::POD_NOT_STARTING, Reason::UPGRADE_STOPPED])
        && degraded.is_some_and(|it| {
            it.message.contains(CRASHED) && it.message.split([' ', ':']).any(|word| word == pod)
        })
}

/// Why a scheduled pod does not start. With `is_flapping`, an earlier exit of a container counts too.
pub fn pod_failure(
    pod: &Pod,
    warning: Option<&PodWarning>,
    is_flapping: bool,
    now: Timestamp,
) -> Option<ReasonMessage> {
    let status = pod.status.as_ref()?;
    let init = status.init_container_statuses.iter().flatten();
    // An init container that has completed is ready.
    let init = init.filter(|it| !it.ready).find_map(|container| {
        let is_flapping = is_flapping || container.restart_count >= MAX_INIT_RESTARTS;
        let why = container_failure(container, is_flapping)?;
        Some(format!("init container {}: {why}", container.name))
    });
    let mut containers = status.container_statuses.iter().flatten();
    match init.or_else(|| containers.find_map(|it| container_failure(it, is_flapping))) {
        Some(why) => Some((Reason::POD_NOT_STARTING, why)),
        None => lasting_warning(pod, warning?, now),
    }
}

/// Whether the kubelet is mounting volumes, pulling images or running init containers.
pub fn is_being_created(pod: &Pod) -> bool {
    let status = pod.status.iter();
    let mut containers = status.flat_map(|it| it.container_statuses.iter().flatten());
    containers.any(|it| {
        matches!(
            waiting_reason(it),
            Some("ContainerCreating" | "PodInitializing")
        )
    })
}

fn lasting_warning(pod: &Pod, warning: &PodWarning, now: Timestamp) -> Option<ReasonMessage> {
    let PodWarning { reason, message } = warning;
    let lacks_source = reason == "FailedMount"
        && (message.ends_with("\" not found") || message.contains("references non-existent"));
    let (cause, timeout) = if lacks_source {
        (Reason::DEPENDENCY_UNAVAILABLE, MISSING_SOURCE_TIMEOUT)
    } else {
        (Reason::POD_NOT_STARTING, WARNING_TIMEOUT)
    };
    let since = pod.status.as_ref()?.start_time.as_ref();
    (is_being_created(pod) && has_elapsed_at(now, since, timeout))
        .then(|| (cause, format!("{reason}: {message}")))
}

fn container_failure(container: &ContainerStatus, is_flapping: bool) -> Option<String> {
    let state = container.state.as_ref()?;
    let last = container.last_state.as_ref();
    let last = last.and_then(|last| last.terminated.as_ref());
    let ended = state.terminated.as_ref().or(last);
    let reason = match waiting_reason(container).filter(|it| !TRANSIENT_REASONS.contains(it)) {
        Some(reason) => reason,
        None if is_flapping && ended.is_some() => CRASHED,
        None => return None,
    };
    let ended = ended.filter(|_| reason == CRASHED);
    let after = ended.map_or_else(String::new, |ended| {
        let why = ended.reason.as_deref().unwrap_or("Error");
        format!(" after {why} (exit code {})", ended.exit_code)
    });
    let waiting = state.waiting.as_ref();
    let fatal_entry = ended.and_then(fatal_entry);
    let message = match ended.and_then(|ended| ended.reason.as_deref()) {
        _ if fatal_entry.is_some() => fatal_entry,
        // The last log line is unrelated to an OOM kill.
        Some("OOMKilled") => Some("raise its memory limit"),
        _ => ended
            .and_then(last_log_line)
            .or(waiting.and_then(|waiting| waiting.message.as_deref())),
    };
    let message = message.unwrap_or("see its log");
    Some(format!("{reason}{after}: {message}"))
}

/// A member's report of the log entry at which it keeps dying, from a text or JSON log.
fn fatal_entry(ended: &ContainerStateTerminated) -> Option<&str> {
    let log = ended.message.as_deref()?;
    let report = &log[log.rfind(quorate_wire::DIED_AT_ENTRY)?..];
    report.split(['"', '\n']).next()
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
    has_elapsed_at(view.now, since, timeout)
}

/// [`has_elapsed`] for a resource without pools.
pub fn has_elapsed_at(now: Timestamp, since: Option<&Time>, timeout: Duration) -> bool {
    since.is_none_or(|since| {
        let elapsed = now.duration_since(since.0);
        !elapsed.is_negative() && elapsed.unsigned_abs() >= timeout
    })
}
