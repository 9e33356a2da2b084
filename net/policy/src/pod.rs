//! A pod and its name, reduced to the fields that policies depend on.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

/// An object's labels.
pub type Labels = BTreeMap<String, String>;

/// The namespace and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// `metadata.namespace`
    pub namespace: String,
    /// `metadata.name`
    pub name: String,
}

impl Name {
    /// A name from its parts.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// The name of an object. Without a namespace it is in `default`.
    pub fn of(metadata: &ObjectMeta) -> Self {
        Self::new(
            metadata.namespace.as_deref().unwrap_or("default"),
            metadata.name.as_deref().unwrap_or_default(),
        )
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A transport protocol that a policy can name.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::EnumString,
)]
#[strum(serialize_all = "UPPERCASE")]
pub enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

impl Protocol {
    /// Reads a `protocol` field, whose default is TCP. `None` for an unknown protocol.
    pub fn of(field: Option<&str>) -> Option<Self> {
        field.map_or(Some(Self::Tcp), |name| name.parse().ok())
    }
}

/// A container port that has a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPort {
    pub name: String,
    pub protocol: Protocol,
    pub port: u16,
}

/// A pod. Most status updates leave this value equal, so they need no new rules.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pod {
    /// `metadata.uid`
    pub uid: Option<String>,
    /// `metadata.creationTimestamp`
    pub created: Option<Time>,
    /// `metadata.labels`
    pub labels: Labels,
    /// `spec.nodeName`
    pub node: Option<String>,
    /// `status.hostIP`
    pub node_address: Option<IpAddr>,
    /// `spec.hostNetwork`
    pub host_network: bool,
    /// Whether it has succeeded or failed. Its status then shows an address that it has given up.
    pub finished: bool,
    /// Whether it is being deleted. It keeps its address until its containers have stopped.
    pub terminating: bool,
    /// `status.podIPs`
    pub addresses: Vec<IpAddr>,
    /// The named ports of its containers and sidecars.
    pub ports: Vec<NamedPort>,
}

impl Pod {
    /// The numbers of the ports with this name. Each container may use the name once.
    pub fn resolve(&self, name: &str, protocol: Protocol) -> impl Iterator<Item = u16> {
        self.ports
            .iter()
            .filter(move |port| port.name == name && port.protocol == protocol)
            .map(|port| port.port)
    }
}

impl From<&core::Pod> for Pod {
    fn from(pod: &core::Pod) -> Self {
        let (spec, status) = (pod.spec.as_ref(), pod.status.as_ref());
        let phase = status.and_then(|status| status.phase.as_deref());
        Self {
            uid: pod.metadata.uid.clone(),
            created: pod.metadata.creation_timestamp.clone(),
            labels: pod.metadata.labels.clone().unwrap_or_default(),
            node: spec.and_then(|spec| spec.node_name.clone()),
            node_address: status.and_then(|status| status.host_ip.as_ref()?.parse().ok()),
            host_network: spec.is_some_and(|spec| spec.host_network == Some(true)),
            finished: matches!(phase, Some("Succeeded" | "Failed")),
            terminating: pod.metadata.deletion_timestamp.is_some(),
            addresses: status.map(addresses).unwrap_or_default(),
            ports: spec.map(named_ports).unwrap_or_default(),
        }
    }
}

fn addresses(status: &core::PodStatus) -> Vec<IpAddr> {
    let listed = status.pod_ips.iter().flatten().map(|entry| &entry.ip);
    let all = status.pod_ip.iter().chain(listed);
    let mut addresses: Vec<IpAddr> = all.filter_map(|text| text.parse().ok()).collect();
    // `podIP` repeats the first of `podIPs`.
    addresses.dedup();
    addresses
}

fn named_ports(spec: &core::PodSpec) -> Vec<NamedPort> {
    let init = spec.init_containers.iter().flatten();
    let sidecars = init.filter(|container| container.restart_policy.as_deref() == Some("Always"));
    let named = |port: &core::ContainerPort| {
        Some(NamedPort {
            name: port.name.clone()?,
            protocol: Protocol::of(port.protocol.as_deref())?,
            port: port.container_port.try_into().ok()?,
        })
    };
    (spec.containers.iter().chain(sidecars))
        .flat_map(|container| container.ports.iter().flatten())
        .filter_map(named)
        .collect()
}
