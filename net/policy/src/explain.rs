//! Decides one connection directly from the policies, and records the reason.

use std::net::IpAddr;

use crate::cluster::Cluster;
use crate::pod::{Name, Pod, Protocol};
use crate::policy::{Direction, Peer, Port};

/// One end of a connection.
#[derive(Clone, Copy, Debug)]
pub enum Host<'a> {
    /// A pod, which need not be in [`Cluster::pods`] and need not have an address.
    Pod(&'a Name, &'a Pod),
    /// An address that belongs to no pod.
    Address(IpAddr),
}

/// The decisions at both ends of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// Whether the source may open it.
    pub egress: Decision,
    /// Whether the destination accepts it.
    pub ingress: Decision,
}

/// The decision at one end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// This end is an address or a host-network pod, to which no policy applies.
    OutsidePodNetwork,
    /// A pod always reaches itself.
    SamePod,
    /// A node always reaches its own pods.
    FromOwnNode,
    /// No policy selects the pod in this direction.
    NotIsolated,
    /// These rules allow it; there is at least one.
    Allowed(Vec<RuleRef>),
    /// Policies select the pod, and none of their rules matches.
    Denied {
        /// The policies that isolate the pod.
        isolating: Vec<Name>,
        /// The rules that match the peer, but not the port.
        other_ports: Vec<RuleRef>,
        /// The rules that match the port, with an `ipBlock` that may contain the peer. The peer has
        /// no address yet.
        address_dependent: Vec<RuleRef>,
    },
}

/// An entry of a policy's `ingress` or `egress` list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleRef {
    /// The NetworkPolicy.
    pub policy: Name,
    /// The position in the list, from 0.
    pub index: usize,
}

impl Explanation {
    /// Whether both ends allow the connection.
    pub fn is_allowed(&self) -> bool {
        let denies = |decision: &Decision| matches!(decision, Decision::Denied { .. });
        !denies(&self.egress) && !denies(&self.ingress)
    }
}

/// Decides a new connection from `source` to a port of `destination`.
pub fn explain(
    cluster: &Cluster,
    source: Host<'_>,
    destination: Host<'_>,
    protocol: Protocol,
    port: u16,
) -> Explanation {
    let connection = Connection {
        cluster,
        source,
        destination,
        protocol,
        port,
    };
    Explanation {
        egress: connection.decide(Direction::Egress),
        ingress: connection.decide(Direction::Ingress),
    }
}

impl Host<'_> {
    fn addresses(&self) -> &[IpAddr] {
        match self {
            Self::Pod(_, pod) if pod.finished => &[],
            Self::Pod(_, pod) => &pod.addresses,
            Self::Address(address) => std::slice::from_ref(address),
        }
    }
}

struct Connection<'a> {
    cluster: &'a Cluster,
    source: Host<'a>,
    destination: Host<'a>,
    protocol: Protocol,
    port: u16,
}

/// Whether a rule matches the peer. Of several answers the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PeerMatch {
    No,
    DependsOnAddress,
    Yes,
}

impl Connection<'_> {
    fn decide(&self, direction: Direction) -> Decision {
        let (subject, peer) = match direction {
            Direction::Ingress => (self.destination, self.source),
            Direction::Egress => (self.source, self.destination),
        };
        let (name, pod) = match subject {
            Host::Pod(name, pod) if !pod.host_network => (name, pod),
            _ => return Decision::OutsidePodNetwork,
        };
        let is_own_node = match peer {
            Host::Pod(peer_name, _) if peer_name == name => return Decision::SamePod,
            Host::Pod(_, peer) => peer.host_network && pod.node.is_some() && pod.node == peer.node,
            Host::Address(address) => pod.node_address == Some(address),
        };
        if is_own_node && direction == Direction::Ingress {
            return Decision::FromOwnNode;
        }

        let (mut isolating, mut allowing) = (Vec::new(), Vec::new());
        let (mut other_ports, mut address_dependent) = (Vec::new(), Vec::new());
        for (policy_name, policy) in self.cluster.isolating(name, pod, direction) {
            isolating.push(policy_name.clone());
            for (index, rule) in policy.rules(direction).iter().enumerate() {
                let peer_match = self.match_peers(rule.peers.as_deref(), &name.namespace, peer);
                let list = match (peer_match, self.matches_ports(rule.ports.as_deref())) {
                    (PeerMatch::Yes, true) => &mut allowing,
                    (PeerMatch::Yes, false) => &mut other_ports,
                    (PeerMatch::DependsOnAddress, true) => &mut address_dependent,
                    _ => continue,
                };
                let policy = policy_name.clone();
                list.push(RuleRef { policy, index });
            }
        }
        if isolating.is_empty() {
            Decision::NotIsolated
        } else if allowing.is_empty() {
            Decision::Denied {
                isolating,
                other_ports,
                address_dependent,
            }
        } else {
            Decision::Allowed(allowing)
        }
    }

    fn match_peers(&self, peers: Option<&[Peer]>, namespace: &str, host: Host<'_>) -> PeerMatch {
        let Some(peers) = peers else {
            return PeerMatch::Yes;
        };
        let is_ipv4 = self.is_ipv4();
        let address = (host.addresses().iter()).find(|address| address.is_ipv4() == is_ipv4);
        let match_one = |peer: &Peer| {
            let matches = match (peer, host, address) {
                (Peer::Pods(peer), Host::Pod(name, pod), _) => {
                    peer.selects(&self.cluster.namespaces, namespace, name, pod)
                }
                (Peer::Pods(_), Host::Address(_), _) => false,
                (Peer::Block(block), _, Some(&address)) => block.contains(address),
                (Peer::Block(block), _, None) if block.cidr.addr().is_ipv4() != is_ipv4 => false,
                (Peer::Block(block), _, None) => {
                    if block.cidr.prefix_len() > 0 || !block.except.is_empty() {
                        return PeerMatch::DependsOnAddress;
                    }
                    true
                }
            };
            if matches {
                PeerMatch::Yes
            } else {
                PeerMatch::No
            }
        };
        peers.iter().map(match_one).max().unwrap_or(PeerMatch::No)
    }

    /// The connection's address family: that of an explicit source address, or else of the first
    /// address that the destination or the source has.
    fn is_ipv4(&self) -> bool {
        if let Host::Address(address) = self.source {
            return address.is_ipv4();
        }
        let mut addresses = (self.destination.addresses().iter()).chain(self.source.addresses());
        addresses.next().is_none_or(IpAddr::is_ipv4)
    }

    fn matches_ports(&self, ports: Option<&[Port]>) -> bool {
        let matches = |port: &Port| match (port, self.destination) {
            (Port::Range(protocol, range), _) => {
                *protocol == self.protocol && range.contains(&self.port)
            }
            (Port::Named(protocol, name), Host::Pod(_, pod)) if !pod.host_network => {
                *protocol == self.protocol
                    && pod.resolve(name, *protocol).any(|port| port == self.port)
            }
            (Port::Named(..), _) => false,
        };
        ports.is_none_or(|ports| ports.iter().any(matches))
    }
}
