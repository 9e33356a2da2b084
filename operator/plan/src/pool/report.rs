//! Status fields that depend only on the observation and are common to all kinds.

use k8s_openapi::api::core::v1::Pod;
use quorate_api::{Endpoints, Status};

use super::census::{Census, is_ready};
use crate::pod::named_port;

/// Writes endpoints, replica counts and version. The first pool is the one that scales. `scheme` is the clients' URL scheme.
pub fn report(pools: &[&Census<'_>], scheme: &str, status: &mut Status) {
    let documents = || pools.iter().flat_map(|pool| pool.documents());
    let members = pools.iter().flat_map(|pool| pool.members.values());
    let pods = members.filter_map(|member| member.pod);
    status.endpoints = Endpoints {
        client: pods.filter_map(|pod| client_url(pod, scheme)).collect(),
    };
    if let Some(first) = pools.first() {
        // `kubectl get` shows both, so they come from one observation.
        status.replicas = first.count_pods(|_| true);
        status.ready_replicas = first.count_pods(is_ready);
    }
    status.current_version = documents()
        .map(|document| document.version.clone())
        .min_by_key(|version| numbers(version));
    status.insecure = documents().any(|document| document.insecure);
}

/// The URL of the client listener at the pod's IP address.
fn client_url(pod: &Pod, scheme: &str) -> Option<String> {
    let address = pod
        .status
        .as_ref()?
        .pod_ip
        .as_deref()
        .filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let port = named_port(pod, "client")?;
    let host = if address.contains(':') {
        format!("[{address}]")
    } else {
        address.to_owned()
    };
    Some(format!("{scheme}://{host}:{port}"))
}

/// The numbers in a version, to compare by.
fn numbers(version: &str) -> Vec<u64> {
    version
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
        .collect()
}
