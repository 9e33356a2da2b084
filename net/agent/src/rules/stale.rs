//! Decides which conntrack entries must go. Rules see only a flow's first packet, so an entry keeps
//! an old decision alive for as long as packets refresh it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};

use quorate_net_policy::Protocol;

use super::table::protocol_number;

/// A conntrack entry.
#[derive(Clone, Copy, Debug)]
pub struct Flow {
    pub protocol: u8,
    pub source: SocketAddrV4,
    pub destination: SocketAddrV4,
    /// The destination after DNAT.
    pub responder: SocketAddrV4,
}

#[derive(Debug, Default)]
pub struct StaleFlows {
    /// The UDP frontends that changed, with the endpoints that may keep their flows. A TCP client
    /// notices a lost endpoint and connects again, but a UDP client keeps sending.
    pub udp: BTreeMap<SocketAddrV4, Vec<SocketAddrV4>>,
    /// Addresses whose pod is gone. The next pod there must not inherit its connections.
    pub released: BTreeSet<Ipv4Addr>,
}

impl StaleFlows {
    pub fn is_empty(&self) -> bool {
        self.udp.is_empty() && self.released.is_empty()
    }

    pub fn contains(&self, flow: &Flow) -> bool {
        let is_released = |end: SocketAddrV4| self.released.contains(end.ip());
        // This includes flows from before the Service existed, which were never translated.
        let has_lost_endpoint = flow.protocol == protocol_number(Protocol::Udp)
            && (self.udp.get(&flow.destination)).is_some_and(|it| !it.contains(&flow.responder));
        has_lost_endpoint || is_released(flow.source) || is_released(flow.responder)
    }
}
