//! Compiles the cluster's policies into the rules of one node, for IPv4.
//!
//! A pod refers to its policies, and a rule to a set of peers that equal rules share. The result
//! therefore grows with the sum of pods and peers, and not with their product.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use ipnet::IpNet;

use crate::cluster::Cluster;
use crate::intervals::{self, Interval};
use crate::pod::{Name, Pod, Protocol};
use crate::policy::{Direction, Peer, Port, Rule};

/// What one node must enforce on the first packet of a connection.
///
/// The caller also allows replies, connections from a pod to itself, and connections from the node
/// to its pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeRules {
    pub pods: BTreeMap<Ipv4Addr, LocalPod>,
    /// The rules of every policy that a pod refers to. A packet is allowed if any rule matches.
    pub policies: BTreeMap<(Direction, Name), Vec<AllowRule>>,
    /// Sets of peers, as sorted ranges that neither overlap nor touch. A set may be empty.
    pub address_sets: Vec<Vec<RangeInclusive<Ipv4Addr>>>,
}

/// An index into [`NodeRules::address_sets`].
pub type SetId = usize;

/// The isolation of one pod. `None` allows everything. Otherwise one of the listed policies must
/// allow the packet, so an empty list denies everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalPod {
    pub name: Name,
    pub ingress: Option<Vec<Name>>,
    pub egress: Option<Vec<Name>>,
}

/// Allows the packets that match both fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowRule {
    /// The source for ingress, the destination for egress. `None` matches every address.
    pub peers: Option<SetId>,
    /// The destination port.
    pub ports: Ports,
}

/// The destination ports of a rule. Neither list is ever empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ports {
    /// Every port and every protocol, including ICMP.
    Any,
    /// Sorted ranges that neither overlap nor touch.
    Numbered(Vec<PortRange>),
    /// Named ports, resolved on each destination pod.
    Named(BTreeSet<Endpoint>),
}

/// An inclusive range of ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortRange {
    pub protocol: Protocol,
    pub first: u16,
    pub last: u16,
}

/// A packet's destination address, protocol and port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    pub address: Ipv4Addr,
    pub protocol: Protocol,
    pub port: u16,
}

impl NodeRules {
    /// Evaluates the rules as the kernel must, for a packet that passes this node.
    pub fn allows(&self, source: Ipv4Addr, destination: Endpoint) -> bool {
        let passes = |direction, policies: Option<&Vec<Name>>, peer: Ipv4Addr| {
            let Some(policies) = policies else {
                return true;
            };
            let mut rules =
                (policies.iter()).flat_map(|name| &self.policies[&(direction, name.clone())]);
            rules.any(|rule| {
                let contains = |set: SetId| {
                    self.address_sets[set]
                        .iter()
                        .any(|range| range.contains(&peer))
                };
                rule.peers.is_none_or(contains) && rule.ports.contains(destination)
            })
        };
        let egress = self.pods.get(&source).and_then(|pod| pod.egress.as_ref());
        let ingress = (self.pods.get(&destination.address)).and_then(|pod| pod.ingress.as_ref());
        source == destination.address
            || passes(Direction::Egress, egress, destination.address)
                && passes(Direction::Ingress, ingress, source)
    }
}

impl Ports {
    fn contains(&self, endpoint: Endpoint) -> bool {
        match self {
            Self::Any => true,
            Self::Numbered(ranges) => ranges.iter().any(|range| {
                range.protocol == endpoint.protocol
                    && (range.first..=range.last).contains(&endpoint.port)
            }),
            Self::Named(endpoints) => endpoints.contains(&endpoint),
        }
    }
}

/// The rules of `node`.
///
/// `attached` holds the addresses that the CNI plugin has set up on this node. They take precedence
/// over `status.podIPs`, which the kubelet writes only after the pod has started. An attached pod
/// that `cluster` lacks is isolated in both directions.
pub fn compile(cluster: &Cluster, node: &str, attached: &BTreeMap<Ipv4Addr, Name>) -> NodeRules {
    let mut compiler = Compiler {
        cluster,
        owners: owners(cluster, attached),
        set_ids: BTreeMap::new(),
    };
    let mut pods = BTreeMap::new();
    let mut selected: BTreeMap<(Direction, &Name), Vec<Owner<'_>>> = BTreeMap::new();
    for &owner in &compiler.owners {
        if owner.pod.node.as_deref() != Some(node) && !attached.contains_key(&owner.address) {
            continue;
        }
        let [ingress, egress] = [Direction::Ingress, Direction::Egress].map(|direction| {
            let mut policies = Vec::new();
            for (policy, _) in cluster.isolating(owner.name, owner.pod, direction) {
                selected.entry((direction, policy)).or_default().push(owner);
                policies.push(policy.clone());
            }
            (!policies.is_empty()).then_some(policies)
        });
        let name = owner.name.clone();
        pods.insert(
            owner.address,
            LocalPod {
                name,
                ingress,
                egress,
            },
        );
    }
    for (&address, name) in attached {
        pods.entry(address).or_insert_with(|| LocalPod {
            name: name.clone(),
            ingress: Some(Vec::new()),
            egress: Some(Vec::new()),
        });
    }

    let mut policies = BTreeMap::new();
    for ((direction, name), selected) in selected {
        let rules = cluster.policies[name].rules(direction).iter();
        let rules =
            rules.flat_map(|rule| compiler.rule(rule, &name.namespace, direction, &selected));
        policies.insert((direction, name.clone()), rules.collect());
    }
    NodeRules {
        pods,
        policies,
        address_sets: compiler.into_address_sets(),
    }
}

/// A pod with the address that it holds.
#[derive(Clone, Copy)]
struct Owner<'a> {
    address: Ipv4Addr,
    name: &'a Name,
    pod: &'a Pod,
}

/// The one pod that holds each address.
fn owners<'a>(cluster: &'a Cluster, attached: &'a BTreeMap<Ipv4Addr, Name>) -> Vec<Owner<'a>> {
    let mut running: Vec<(&Name, &Pod)> = (cluster.pods.iter())
        .filter(|(_, pod)| !pod.host_network && !pod.finished)
        .collect();
    // An address can be reused while the status of its previous pod still shows it. The new pod
    // must not inherit that pod's access, so it is inserted last.
    running.sort_by_key(|&(_, pod)| (!pod.terminating, &pod.created));
    let mut owners = BTreeMap::new();
    for (name, pod) in running {
        for address in &pod.addresses {
            if let IpAddr::V4(address) = *address {
                owners.insert(address, Owner { address, name, pod });
            }
        }
    }
    for (&address, name) in attached {
        match cluster.pods.get(name) {
            Some(pod) => owners.insert(address, Owner { address, name, pod }),
            None => owners.remove(&address),
        };
    }
    owners.into_values().collect()
}

struct Compiler<'a> {
    cluster: &'a Cluster,
    owners: Vec<Owner<'a>>,
    set_ids: BTreeMap<Vec<Interval>, SetId>,
}

impl Compiler<'_> {
    /// One rule for the numbered ports and one for the named ports, as far as they exist.
    fn rule(
        &mut self,
        rule: &Rule,
        namespace: &str,
        direction: Direction,
        selected: &[Owner<'_>],
    ) -> Vec<AllowRule> {
        let addresses = (rule.peers.as_ref()).map(|peers| self.addresses(peers, namespace));
        let mut matches = Vec::new();
        match &rule.ports {
            None => matches.push(Ports::Any),
            Some(ports) => {
                let numbered = numbered(ports);
                let named = match direction {
                    Direction::Ingress => named(ports, selected, None),
                    Direction::Egress => named(ports, &self.owners, addresses.as_deref()),
                };
                matches.extend((!numbered.is_empty()).then_some(Ports::Numbered(numbered)));
                matches.extend((!named.is_empty()).then_some(Ports::Named(named)));
            }
        }
        let next_id = self.set_ids.len();
        let peers = addresses.map(|set| *self.set_ids.entry(set).or_insert(next_id));
        (matches.into_iter().map(|ports| AllowRule { peers, ports })).collect()
    }

    fn addresses(&self, peers: &[Peer], namespace: &str) -> Vec<Interval> {
        let mut addresses = Vec::new();
        for peer in peers {
            match peer {
                Peer::Pods(peer) => addresses.extend(
                    (self.owners.iter())
                        .filter(|owner| {
                            peer.selects(&self.cluster.namespaces, namespace, owner.name, owner.pod)
                        })
                        .map(|owner| (owner.address.to_bits(), owner.address.to_bits())),
                ),
                Peer::Block(block) => {
                    let Some(whole) = interval(&block.cidr) else {
                        continue;
                    };
                    let holes = block.except.iter().filter_map(interval).collect();
                    addresses.extend(intervals::subtract(whole, holes));
                }
            }
        }
        intervals::merge(addresses)
    }

    fn into_address_sets(self) -> Vec<Vec<RangeInclusive<Ipv4Addr>>> {
        let mut sets = vec![Vec::new(); self.set_ids.len()];
        for (intervals, id) in self.set_ids {
            let range = |(first, last)| Ipv4Addr::from_bits(first)..=Ipv4Addr::from_bits(last);
            sets[id] = intervals.into_iter().map(range).collect();
        }
        sets
    }
}

/// `None` for an IPv6 network, which no IPv4 packet matches.
fn interval(network: &IpNet) -> Option<Interval> {
    match network {
        IpNet::V4(network) => Some((network.network().to_bits(), network.broadcast().to_bits())),
        IpNet::V6(_) => None,
    }
}

fn numbered(ports: &[Port]) -> Vec<PortRange> {
    let mut by_protocol: BTreeMap<Protocol, Vec<Interval>> = BTreeMap::new();
    for port in ports {
        if let Port::Range(protocol, range) = port {
            let interval = ((*range.start()).into(), (*range.end()).into());
            by_protocol.entry(*protocol).or_default().push(interval);
        }
    }
    let port = |bound: u32| u16::try_from(bound).expect("merging adds no new bounds");
    let mut ranges = Vec::new();
    for (protocol, intervals) in by_protocol {
        for (first, last) in intervals::merge(intervals) {
            let (first, last) = (port(first), port(last));
            ranges.push(PortRange {
                protocol,
                first,
                last,
            });
        }
    }
    ranges
}

/// Resolves the named ports on those `destinations` that lie `within` the given addresses.
fn named(
    ports: &[Port],
    destinations: &[Owner<'_>],
    within: Option<&[Interval]>,
) -> BTreeSet<Endpoint> {
    let mut endpoints = BTreeSet::new();
    for port in ports {
        let &Port::Named(protocol, ref name) = port else {
            continue;
        };
        for &Owner { address, pod, .. } in destinations {
            if within.is_none_or(|set| intervals::contains(set, address.to_bits())) {
                let resolved = pod.resolve(name, protocol);
                endpoints.extend(resolved.map(|port| Endpoint {
                    address,
                    protocol,
                    port,
                }));
            }
        }
    }
    endpoints
}
