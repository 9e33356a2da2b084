//! The IP addresses of the Kubernetes test cluster. 198.18.0.0/15 and 2001:2::/48 are reserved for
//! test networks (RFC 2544 and RFC 5180).

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The bridge that connects the nodes. The control plane and DNS listen on its address.
pub const BRIDGE: &str = "qnodes";
pub const API_PORT: u16 = 6443;

/// The number of the bridge's subnet. A node's pods have the subnet with the node's number.
const BRIDGE_SUBNET: u8 = 255;

/// The only IP family of the cluster's nodes, pods and Services.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub enum IpFamily {
    #[default]
    Ipv4,
    Ipv6,
}

impl IpFamily {
    /// The whole range. It is routed as unreachable by default, so no packet leaves this machine.
    pub fn range(self) -> &'static str {
        match self {
            Self::Ipv4 => "198.18.0.0/15",
            Self::Ipv6 => "2001:2::/48",
        }
    }

    /// The destination of a default route.
    pub fn everywhere(self) -> &'static str {
        match self {
            Self::Ipv4 => "0.0.0.0/0",
            Self::Ipv6 => "::/0",
        }
    }

    /// The range of the Services.
    pub fn services(self) -> &'static str {
        match self {
            Self::Ipv4 => "198.19.0.0/24",
            Self::Ipv6 => "2001:2:0:1000::/112",
        }
    }

    /// The API server's Service address: the first of the range.
    pub fn api_service(self) -> IpAddr {
        match self {
            Self::Ipv4 => Ipv4Addr::new(198, 19, 0, 1).into(),
            Self::Ipv6 => Ipv6Addr::new(0x2001, 2, 0, 0x1000, 0, 0, 0, 1).into(),
        }
    }

    /// The host's address on the bridge.
    pub fn host(self) -> IpAddr {
        self.address(BRIDGE_SUBNET, 1)
    }

    /// The URL of a server on the host.
    pub fn host_url(self, scheme: &str, port: u16) -> String {
        format!("{scheme}://{}", SocketAddr::new(self.host(), port))
    }

    /// The prefix length of the bridge's subnet and of each node's pod CIDR.
    pub fn prefix_length(self) -> u8 {
        match self {
            Self::Ipv4 => 24,
            Self::Ipv6 => 64,
        }
    }

    fn address(self, subnet: u8, host: u8) -> IpAddr {
        match self {
            Self::Ipv4 => Ipv4Addr::new(198, 18, subnet, host).into(),
            Self::Ipv6 => Ipv6Addr::new(0x2001, 2, 0, subnet.into(), 0, 0, 0, host.into()).into(),
        }
    }
}

/// One of the three nodes, each in its own zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Node(u8);

impl Node {
    pub const ALL: [Self; 3] = [Self(1), Self(2), Self(3)];

    pub fn zone(self) -> String {
        format!("z{}", self.0)
    }

    pub fn address(self, family: IpFamily) -> IpAddr {
        family.address(BRIDGE_SUBNET, 10 + self.0)
    }

    /// Its pod CIDR.
    pub fn pods(self, family: IpFamily) -> String {
        format!("{}/{}", family.address(self.0, 0), family.prefix_length())
    }

    /// The host end of its veth pair.
    pub fn link(self) -> String {
        format!("qlink{}", self.0)
    }

    /// Its network namespace, and its folder among the cgroups.
    pub fn machine(self) -> String {
        format!("quorate-node{}", self.0)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node{}", self.0)
    }
}

impl FromStr for Node {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|node| node.to_string() == name);
        found.ok_or_else(|| "the node must be node1, node2 or node3".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_a_name_a_zone_and_ranges_of_its_own() {
        let two: Node = "node2".parse().unwrap();
        assert_eq!(two, Node::ALL[1]);
        assert_eq!(two.zone(), "z2");
        assert_eq!(two.address(IpFamily::Ipv4).to_string(), "198.18.255.12");
        assert_eq!(two.pods(IpFamily::Ipv4), "198.18.2.0/24");
        assert_eq!(two.address(IpFamily::Ipv6).to_string(), "2001:2:0:ff::c");
        assert_eq!(two.pods(IpFamily::Ipv6), "2001:2:0:2::/64");
    }

    #[test]
    fn an_unknown_node_name_lists_the_valid_ones() {
        assert!("node4".parse::<Node>().unwrap_err().contains("node3"));
    }

    #[test]
    fn link_names_fit_the_kernel_limit() {
        assert!(Node::ALL.iter().all(|node| node.link().len() < 16));
    }
}
