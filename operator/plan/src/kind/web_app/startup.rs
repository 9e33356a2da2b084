//! The time that a WebApp's probes allow a pod to start. Every deadline is extended by it.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, Probe};
use quorate_api::web_app::WebAppSpec;

use super::validate::APP;
use crate::pool::Member;

/// How long a pod may be unready after the time that its probes allow.
const GRACE_SECONDS: i64 = 60;

/// The defaults of Kubernetes.
const PERIOD_SECONDS: i32 = 10;
const FAILURE_THRESHOLD: i32 = 3;

/// The seconds from the start of the container until the probes in `spec` must have passed.
pub(super) fn allowed_seconds(spec: &WebAppSpec) -> i64 {
    let startup = spec.startup_probe.as_ref();
    let startup = startup.map(|it| seconds(it, it.failure_threshold.unwrap_or(FAILURE_THRESHOLD)));
    let readiness = spec.readiness_probe.as_ref();
    let readiness = readiness.map(|it| seconds(it, it.success_threshold.unwrap_or(1)));
    // A deadline has 32 bits.
    (startup.unwrap_or(0) + readiness.unwrap_or(0)).min(i64::from(i32::MAX / 2))
}

/// The longest time until a probe has run this often.
fn seconds(probe: &Probe, runs: i32) -> i64 {
    let period = probe.period_seconds.unwrap_or(PERIOD_SECONDS);
    let period = period.max(probe.timeout_seconds.unwrap_or(1));
    let delay = probe.initial_delay_seconds.unwrap_or(0);
    i64::from(delay) + i64::from(runs) * i64::from(period)
}

/// Whether the pod is in its first start, and its probes still allow it to be unready.
pub(super) fn is_allowed_to_start(pod: &Pod, spec: &WebAppSpec, now: Timestamp) -> bool {
    let first_run = container(pod).filter(|it| it.restart_count == 0 && !has_served(pod));
    let age = first_run.and_then(|it| age_seconds(it, now));
    age.is_some_and(|age| age < allowed_seconds(spec))
}

/// Whether an unready pod has passed its startup probe, and has served or had its time to start.
pub(super) fn is_overdue(pod: &Pod, spec: &WebAppSpec, now: Timestamp) -> bool {
    let started = container(pod).filter(|it| it.started != Some(false));
    let age = started.and_then(|it| age_seconds(it, now));
    age.is_some_and(|age| has_served(pod) || age >= allowed_seconds(spec) + GRACE_SECONDS)
}

fn container(pod: &Pod) -> Option<&ContainerStatus> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    containers.iter().find(|it| it.name == APP)
}

/// `None` unless the container runs.
fn age_seconds(container: &ContainerStatus, now: Timestamp) -> Option<i64> {
    let running = container.state.as_ref()?.running.as_ref()?;
    Some(now.duration_since(running.started_at.as_ref()?.0).as_secs())
}

fn has_served(pod: &Pod) -> bool {
    let member = Member {
        pod: Some(pod),
        ..Member::default()
    };
    member.has_served()
}
