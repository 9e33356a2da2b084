//! Helpers for the dry runs of `quorate plan`: fake pod status, and an executor for futures that never block.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use k8s_openapi::api::core::v1::{Pod, PodCondition, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;

/// The version that a pod's binary reports.
#[must_use]
pub fn version(pod: &Pod) -> String {
    let labels = pod.metadata.labels.as_ref();
    labels
        .and_then(|labels| labels.get("app.kubernetes.io/version"))
        .cloned()
        .unwrap_or_default()
}

/// The status of a running pod with this readiness.
#[must_use]
pub fn pod_status(pod: &Pod, ready: bool, now: Timestamp) -> PodStatus {
    let fresh = PodCondition {
        type_: "Ready".into(),
        status: if ready { "True" } else { "False" }.into(),
        last_transition_time: Some(Time(now)),
        ..PodCondition::default()
    };
    let before = pod.status.iter().flat_map(|status| &status.conditions);
    let mut before = before.flatten();
    let same = before.find(|old| old.type_ == fresh.type_ && old.status == fresh.status);
    let condition = same.cloned().unwrap_or(fresh);
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    let octet = name.bytes().last().unwrap_or(b'0');
    PodStatus {
        phase: Some("Running".into()),
        pod_ip: Some(format!("127.0.1.{octet}")),
        conditions: Some(vec![condition]),
        ..PodStatus::default()
    }
}

/// Polls a future until it completes. It must not depend on a waker.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(done) = future.as_mut().poll(&mut context) {
            return done;
        }
    }
}
