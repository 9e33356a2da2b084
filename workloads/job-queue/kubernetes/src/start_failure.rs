//! Decides that a Pod will not start, however long Kubernetes tries.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;

use crate::pod_status::{condition, container_statuses};

/// The kubelet retries by itself for at least this long after the first failure.
const MIN_RETRY_TIME: Duration = Duration::from_secs(60);
/// The status shows the last failure during a slow pull, so failures are counted too.
const MAX_FAILED_PULLS: u32 = 3;
const MAX_RETRY_TIME: Duration = Duration::from_secs(900);

/// The failures that one Pod's status has shown.
#[derive(Default)]
pub(crate) struct StartMonitor {
    first_failure: Option<Instant>,
    failed_pulls: u32,
    last_reason: String,
}

impl StartMonitor {
    pub fn failure(&mut self, pod: &Pod, now: Instant) -> Option<String> {
        if let Some(message) =
            condition(pod, "PodScheduled", "False").and_then(|it| it.message.as_ref())
        {
            let is_missing =
                message.contains("persistentvolumeclaim") && message.contains("not found");
            return is_missing.then(|| message.clone());
        }
        let (reason, message) = container_statuses(pod).find_map(|container| {
            let waiting = container.state.as_ref()?.waiting.as_ref()?;
            let reason = waiting.reason.as_deref()?;
            let is_normal = matches!(reason, "PodInitializing" | "ContainerCreating");
            (!is_normal).then(|| (reason, waiting.message.as_deref().unwrap_or_default()))
        })?;
        let elapsed = now - *self.first_failure.get_or_insert(now);
        self.failed_pulls += u32::from(reason == "ErrImagePull" && self.last_reason != reason);
        self.last_reason = reason.into();
        let is_permanent = match reason {
            "InvalidImageName" | "ErrImageNeverPull" | "CreateContainerConfigError" => true,
            "ErrImagePull" | "ImagePullBackOff" if self.failed_pulls < MAX_FAILED_PULLS => {
                elapsed > MAX_RETRY_TIME
            }
            "ErrImagePull" | "ImagePullBackOff" | "CreateContainerError" => {
                elapsed > MIN_RETRY_TIME
            }
            _ => false,
        };
        is_permanent.then(|| format!("{reason}: {message}"))
    }
}
