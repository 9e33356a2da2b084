//! Service semantics: which endpoints this node uses for each address and port of a Service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use ipnet::Ipv4Net;
use quorate_net_policy::{Endpoint, Name, Protocol};

use super::objects::{Node, Port, Service, Slice, SliceEndpoint};

/// How a Service is exposed. When two Services name one address and port, the earlier variant wins,
/// so `externalIPs` cannot capture a ClusterIP or a NodePort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exposure {
    ClusterIp,
    NodePort,
    LoadBalancer,
    ExternalIp,
}

/// One address and port of a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct Frontend {
    pub address: Endpoint,
    pub exposure: Exposure,
    pub target: Target,
    /// The target for clients outside this node, if `externalTrafficPolicy` is `Local`.
    pub external_target: Option<Target>,
    pub affinity: Option<Affinity>,
    pub source_ranges: Option<Vec<Ipv4Net>>,
    /// For UDP, the endpoints whose existing flows may continue.
    pub serving: Vec<SocketAddrV4>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Target {
    /// Sorted, and not empty.
    Endpoints(Vec<SocketAddrV4>),
    /// The Service has no endpoints.
    Reject,
    /// The traffic policy is `Local`, and only other nodes have endpoints.
    Drop,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Affinity {
    /// Names the Service's port. A client keeps its endpoint across all frontends of that port.
    pub scope: String,
    pub seconds: u32,
}

/// The node that the rules are for.
#[derive(Clone, Copy)]
pub struct LocalNode<'a> {
    pub name: &'a str,
    pub node: &'a Node,
}

impl LocalNode<'_> {
    fn hosts(self, endpoint: &SliceEndpoint) -> bool {
        endpoint.node.as_deref() == Some(self.name)
    }
}

/// An endpoint with the number of one of its ports.
type Candidate<'a> = (&'a SliceEndpoint, u16);

pub fn of_service(
    name: &Name,
    service: &Service,
    slices: &[&Slice],
    local: LocalNode<'_>,
) -> Vec<Frontend> {
    let cluster_ips = service.cluster_ips.iter().filter_map(|ip| match ip {
        IpAddr::V4(ip) => Some(*ip),
        IpAddr::V6(_) => None,
    });
    let cluster_ips: Vec<Ipv4Addr> = cluster_ips.collect();
    let mut frontends = Vec::new();
    for service_port in &service.ports {
        let port = &service_port.port;
        let candidates = candidates(port, slices);
        let (anywhere, on_node) = targets(&candidates, local);
        let is_serving = |it: &SliceEndpoint| it.is_ready || it.is_serving;
        let serving = addresses(&candidates, |it| {
            port.protocol == Protocol::Udp && is_serving(it)
        });
        let affinity = service.affinity_seconds.map(|seconds| Affinity {
            scope: format!("{name}/{}-{}", port.protocol, port.number),
            seconds,
        });
        let number = Some(port.number);
        for (exposure, addresses, number) in [
            (Exposure::ClusterIp, &cluster_ips, number),
            (
                Exposure::NodePort,
                &local.node.addresses,
                service_port.node_port,
            ),
            (Exposure::LoadBalancer, &service.load_balancer_ips, number),
            (Exposure::ExternalIp, &service.external_ips, number),
        ] {
            let Some(number) = number else { continue };
            let is_internal = exposure == Exposure::ClusterIp;
            let target = if is_internal && service.is_internally_local {
                &on_node
            } else {
                &anywhere
            };
            frontends.extend(addresses.iter().map(|&address| Frontend {
                address: Endpoint {
                    address,
                    protocol: port.protocol,
                    port: number,
                },
                exposure,
                target: target.clone(),
                external_target:
                    (!is_internal && service.is_externally_local).then(|| on_node.clone()),
                affinity: affinity.clone(),
                source_ranges:
                    (service.source_ranges.clone()).filter(|_| exposure == Exposure::LoadBalancer),
                serving: serving.clone(),
            }));
        }
    }
    frontends
}

/// The number of ready pods on this node, which load balancers ask for.
pub fn local_endpoints(slices: &[&Slice], local: LocalNode<'_>) -> usize {
    let endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
    let ready = endpoints.filter(|it| it.is_ready && local.hosts(it));
    ready.map(|it| it.address).collect::<BTreeSet<_>>().len()
}

/// A named target port may have another number in each slice.
fn candidates<'a>(port: &Port, slices: &[&'a Slice]) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for slice in slices {
        let mut ports = slice.ports.iter();
        if let Some(found) = ports.find(|it| it.name == port.name && it.protocol == port.protocol) {
            candidates.extend(slice.endpoints.iter().map(|it| (it, found.number)));
        }
    }
    candidates
}

/// The targets of the traffic policies `Cluster` and `Local`. Each falls back to endpoints that are
/// terminating but still serving, if it has no ready one.
fn targets(candidates: &[Candidate<'_>], local: LocalNode<'_>) -> (Target, Target) {
    let is_draining = |it: &SliceEndpoint| it.is_serving && it.is_terminating;
    let first_of = |preferences: &[&dyn Fn(&SliceEndpoint) -> bool]| {
        let mut lists = preferences.iter().map(|it| addresses(candidates, it));
        lists.find(|list| !list.is_empty()).map(Target::Endpoints)
    };
    // Hints count only if every ready endpoint has one. Otherwise they are being added or removed.
    let ready = || candidates.iter().map(|it| it.0).filter(|it| it.is_ready);
    let has_node_hints = ready().all(|it| !it.for_nodes.is_empty());
    let has_zone_hints = ready().all(|it| !it.for_zones.is_empty());
    let is_local_zone = |zone: &String| Some(zone) == local.node.zone.as_ref();
    let Some(anywhere) = first_of(&[
        &|it| it.is_ready && has_node_hints && it.for_nodes.iter().any(|it| it == local.name),
        &|it| it.is_ready && has_zone_hints && it.for_zones.iter().any(is_local_zone),
        &|it| it.is_ready,
        &is_draining,
    ]) else {
        return (Target::Reject, Target::Reject);
    };
    let is_ready_here = |it: &SliceEndpoint| local.hosts(it) && it.is_ready;
    let is_draining_here = |it: &SliceEndpoint| local.hosts(it) && is_draining(it);
    let on_node = first_of(&[&is_ready_here, &is_draining_here]);
    (anywhere, on_node.unwrap_or(Target::Drop))
}

/// An endpoint that moves between slices is briefly in both, and counts once.
fn addresses(
    candidates: &[Candidate<'_>],
    is_wanted: impl Fn(&SliceEndpoint) -> bool,
) -> Vec<SocketAddrV4> {
    let wanted = candidates.iter().filter(|(it, _)| is_wanted(it));
    let wanted = wanted.map(|(it, port)| SocketAddrV4::new(it.address, *port));
    wanted.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The frontends of all Services.
#[derive(Debug, Default)]
pub struct Frontends {
    claims: BTreeMap<(Endpoint, Exposure, Name), Frontend>,
    by_service: BTreeMap<Name, Vec<(Endpoint, Exposure)>>,
}

impl Frontends {
    /// Replaces a Service's frontends, and returns their addresses, both old and new.
    pub fn set(&mut self, service: &Name, frontends: Vec<Frontend>) -> BTreeSet<Endpoint> {
        let mut touched = BTreeSet::new();
        for (address, exposure) in self.by_service.remove(service).into_iter().flatten() {
            self.claims.remove(&(address, exposure, service.clone()));
            touched.insert(address);
        }
        for frontend in frontends {
            let (address, exposure) = (frontend.address, frontend.exposure);
            (self.by_service.entry(service.clone()).or_default()).push((address, exposure));
            (self.claims).insert((address, exposure, service.clone()), frontend);
            touched.insert(address);
        }
        touched
    }

    /// The frontend that gets the traffic to this address.
    pub fn get(&self, address: Endpoint) -> Option<&Frontend> {
        let first = (address, Exposure::ClusterIp, Name::new("", ""));
        let (_, frontend) = self.claims.range(first..).next()?;
        (frontend.address == address).then_some(frontend)
    }
}
