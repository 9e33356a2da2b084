//! Reads from a pod the addresses at which the operator reaches it, and the DNS names that its certificate must cover.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::Pod;
use quorate_wire::CertificateNames;
use serde_json::Value;

use crate::AnyKind;
use crate::common::names::{CLIENT, PEERS, ordinal};
use crate::common::overrides::MEMBER;

/// Where a pod's health listener is, once the pod has an address.
pub fn health_address(pod: &Pod) -> Option<SocketAddr> {
    let address: IpAddr = pod.status.as_ref()?.pod_ip.as_deref()?.parse().ok()?;
    Some(SocketAddr::new(address, named_port(pod, "health")?))
}

/// The name and health address of each pod that has one.
pub fn health_addresses(pods: &BTreeMap<String, Pod>) -> Vec<(String, String)> {
    pods.iter()
        .filter_map(|(name, pod)| Some((name.clone(), health_address(pod)?.to_string())))
        .collect()
}

/// The member's port of this name. An injected sidecar may be the first container, and may use the same port names.
pub(crate) fn named_port(pod: &Pod, name: &str) -> Option<u16> {
    let mut containers = pod.spec.as_ref()?.containers.iter();
    let member = containers.find(|container| container.name == MEMBER)?;
    let ports = member.ports.as_deref()?;
    let port = ports
        .iter()
        .find(|port| port.name.as_deref() == Some(name))?;
    u16::try_from(port.container_port).ok()
}

/// The DNS names that the members' certificate must cover: those of all pods, or of each pool's first pod if none exists yet.
pub fn certificate_names(
    kind: &dyn AnyKind,
    resource: &Value,
    pods: &BTreeMap<String, Pod>,
    cluster_domain: &str,
) -> CertificateNames {
    let mut sets = kind.set_names_of(resource);
    sets.truncate(kind.serving_pools());
    let namespace = resource["metadata"]["namespace"]
        .as_str()
        .unwrap_or_default();
    let is_member = |name: &str| sets.iter().any(|set| ordinal(set, name).is_some());
    let pods = pods.iter().filter(|(name, _)| is_member(name));
    let pods = pods.filter_map(|(_, pod)| admin_address(pod, cluster_domain));
    let mut members: Vec<_> = pods
        .filter_map(|address| Some(address.rsplit_once(':')?.0.to_owned()))
        .collect();
    if members.is_empty() {
        let first = |set: &String| format!("{set}-0.{set}{PEERS}.{namespace}.svc.{cluster_domain}");
        members.extend(sets.iter().map(first));
    }
    let clients = sets
        .iter()
        .map(|set| format!("{set}{CLIENT}.{namespace}.svc"));
    CertificateNames {
        members,
        clients: clients.collect(),
    }
}

/// The HOST:PORT of a pod's admin listener, with the DNS name that its certificate covers.
pub fn admin_address(pod: &Pod, cluster_domain: &str) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let (host, service) = (spec.hostname.as_deref()?, spec.subdomain.as_deref()?);
    let namespace = pod.metadata.namespace.as_deref()?;
    let port = named_port(pod, "admin")?;
    Some(format!(
        "{host}.{service}.{namespace}.svc.{cluster_domain}:{port}"
    ))
}
