//! Nodes, Services and EndpointSlices, reduced to the fields that the rules depend on. Most updates
//! leave these values equal, and so cause no work.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::{IpNet, Ipv4Net};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::discovery::v1 as discovery;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_net_policy::{Pod, Protocol};
use serde::Deserialize;

/// The pod condition whose message is the address, which counts until the kubelet reports one.
pub const ADDRESS_CONDITION: &str = "quorate.dev/AddressAssigned";
const DEFAULT_AFFINITY_SECONDS: u32 = 10_800;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Node {
    pub pod_cidrs: Vec<IpNet>,
    /// Its InternalIPs, then its ExternalIPs. Other nodes route to the first.
    pub addresses: Vec<Ipv4Addr>,
    pub zone: Option<String>,
}

impl Node {
    pub fn of(node: &core::Node) -> Self {
        let spec = node.spec.as_ref();
        let listed = spec.and_then(|spec| spec.pod_cidrs.as_ref());
        let first = spec.and_then(|spec| spec.pod_cidr.as_ref());
        let addresses = |kind: &'static str| {
            let all = node.status.iter().flat_map(|it| &it.addresses).flatten();
            all.filter(move |it| it.type_ == kind).map(|it| &it.address)
        };
        Self {
            pod_cidrs: parse_all(first.into_iter().chain(listed.into_iter().flatten())),
            addresses: parse_all(addresses("InternalIP").chain(addresses("ExternalIP"))),
            zone: label(&node.metadata, "topology.kubernetes.io/zone").map(str::to_owned),
        }
    }

    pub fn pod_cidr(&self) -> Option<Ipv4Net> {
        self.pod_cidrs.iter().find_map(|cidr| match cidr {
            IpNet::V4(cidr) => Some(cidr.trunc()),
            IpNet::V6(_) => None,
        })
    }
}

/// A Service as the API serves it, without `status.conditions`. The API server accepts a condition
/// without a time, which `core::Service` cannot decode, and one such Service would stop the watch.
#[derive(Clone, Debug, Deserialize, kube::Resource)]
#[resource(inherit = core::Service)]
pub struct ServiceObject {
    metadata: ObjectMeta,
    spec: Option<core::ServiceSpec>,
    status: Option<ServiceStatus>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceStatus {
    load_balancer: Option<core::LoadBalancerStatus>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    pub cluster_ips: Vec<IpAddr>,
    pub ports: Vec<ServicePort>,
    pub external_ips: Vec<Ipv4Addr>,
    pub load_balancer_ips: Vec<Ipv4Addr>,
    /// The clients that may use the load balancer's addresses. `None` allows all.
    pub source_ranges: Option<Vec<Ipv4Net>>,
    pub is_internally_local: bool,
    pub is_externally_local: bool,
    pub affinity_seconds: Option<u32>,
    pub health_check_port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ServicePort {
    pub port: Port,
    pub node_port: Option<u16>,
}

/// A port of a Service or an EndpointSlice. The two are matched by name and protocol.
#[derive(Clone, Debug, PartialEq)]
pub struct Port {
    pub name: String,
    pub protocol: Protocol,
    pub number: u16,
}

impl Service {
    /// `None` if it is headless, an ExternalName, or meant for another proxy.
    pub fn of(service: &ServiceObject) -> Option<Self> {
        let spec = service.spec.as_ref()?;
        let cluster_ips = spec.cluster_ip.iter();
        let cluster_ips = parse_all(cluster_ips.chain(spec.cluster_ips.iter().flatten()));
        let proxy = label(
            &service.metadata,
            "service.kubernetes.io/service-proxy-name",
        );
        if cluster_ips.is_empty() || proxy.is_some() {
            return None;
        }
        let ports = spec.ports.iter().flatten().filter_map(|it| {
            Some(ServicePort {
                port: port(&it.name, &it.protocol, it.port)?,
                node_port: it.node_port.and_then(port_number),
            })
        });
        let balancer = service.status.iter().flat_map(|it| &it.load_balancer);
        // A load balancer in `Proxy` mode must see the traffic, so it is not bypassed.
        let ingress = (balancer.flat_map(|it| &it.ingress).flatten())
            .filter(|it| it.ip_mode.as_deref() != Some("Proxy"));
        let ranges = spec.load_balancer_source_ranges.as_ref();
        let affinity = spec.session_affinity_config.as_ref();
        let timeout = affinity.and_then(|it| it.client_ip.as_ref()?.timeout_seconds);
        let timeout = timeout.map_or(DEFAULT_AFFINITY_SECONDS, i32::unsigned_abs);
        Some(Self {
            cluster_ips,
            ports: ports.collect(),
            external_ips: parse_all(spec.external_ips.iter().flatten()),
            load_balancer_ips: parse_all(ingress.flat_map(|it| &it.ip)),
            source_ranges: ranges.filter(|it| !it.is_empty()).map(parse_all),
            is_internally_local: spec.internal_traffic_policy.as_deref() == Some("Local"),
            is_externally_local: spec.external_traffic_policy.as_deref() == Some("Local"),
            affinity_seconds: (spec.session_affinity.as_deref() == Some("ClientIP"))
                .then_some(timeout),
            health_check_port: spec.health_check_node_port.and_then(port_number),
        })
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Slice {
    /// The name of its Service, in the same namespace.
    pub service: String,
    pub ports: Vec<Port>,
    pub endpoints: Vec<SliceEndpoint>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SliceEndpoint {
    pub address: Ipv4Addr,
    pub node: Option<String>,
    pub is_ready: bool,
    pub is_serving: bool,
    pub is_terminating: bool,
    /// Topology hints: the nodes and zones whose clients should use it.
    pub for_nodes: Vec<String>,
    pub for_zones: Vec<String>,
}

impl Slice {
    /// `None` unless it lists the IPv4 endpoints of a Service.
    pub fn of(slice: &discovery::EndpointSlice) -> Option<Self> {
        let service = label(&slice.metadata, "kubernetes.io/service-name")?;
        let ports = slice.ports.iter().flatten();
        let ports = ports.filter_map(|it| port(&it.name, &it.protocol, it.port?));
        (slice.address_type == "IPv4").then(|| Self {
            service: service.into(),
            ports: ports.collect(),
            endpoints: slice.endpoints.iter().filter_map(endpoint).collect(),
        })
    }
}

fn endpoint(endpoint: &discovery::Endpoint) -> Option<SliceEndpoint> {
    let conditions = endpoint.conditions.clone().unwrap_or_default();
    let hints = endpoint.hints.clone().unwrap_or_default();
    let (nodes, zones) = (hints.for_nodes.into_iter(), hints.for_zones.into_iter());
    Some(SliceEndpoint {
        // The API gives no meaning to further addresses.
        address: endpoint.addresses.first()?.parse().ok()?,
        node: endpoint.node_name.clone(),
        is_ready: conditions.ready.unwrap_or(true),
        is_serving: conditions.serving.unwrap_or(true),
        is_terminating: conditions.terminating.unwrap_or(false),
        for_nodes: nodes.flatten().map(|it| it.name).collect(),
        for_zones: zones.flatten().map(|it| it.name).collect(),
    })
}

/// A pod, with the UID that the kubelet gives to the plugin. For a static pod that is not the UID
/// of its mirror in the API.
pub fn pod(pod: &core::Pod) -> Pod {
    let annotations = pod.metadata.annotations.as_ref();
    let mirrored = annotations.and_then(|all| all.get("kubernetes.io/config.mirror"));
    let mut reduced = Pod {
        uid: mirrored.or(pod.metadata.uid.as_ref()).cloned(),
        ..Pod::from(pod)
    };
    if reduced.addresses.is_empty() {
        let conditions = pod.status.iter().flat_map(|it| &it.conditions).flatten();
        let published = conditions.filter(|it| it.type_ == ADDRESS_CONDITION);
        reduced.addresses = parse_all(published.flat_map(|it| &it.message));
    }
    reduced
}

fn port(name: &Option<String>, protocol: &Option<String>, number: i32) -> Option<Port> {
    Some(Port {
        name: name.clone().unwrap_or_default(),
        protocol: Protocol::of(protocol.as_deref())?,
        number: port_number(number)?,
    })
}

fn port_number(number: i32) -> Option<u16> {
    number.try_into().ok().filter(|number| *number != 0)
}

fn label<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(key).map(String::as_str)
}

/// Skips repetitions and other families. The API server allows spaces around a source range.
fn parse_all<'a, T: std::str::FromStr + PartialEq>(
    texts: impl IntoIterator<Item = &'a String>,
) -> Vec<T> {
    let values = texts.into_iter().filter_map(|it| it.trim().parse().ok());
    let mut values: Vec<T> = values.collect();
    values.dedup();
    values
}
