//! Links, addresses and routes.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;

use ipnet::Ipv4Net;
use netlink_bindings::rt_addr::{self, Ifaddrmsg};
use netlink_bindings::rt_link::{self, Ifinfomsg, IterableLinkAttrs, PushLinkAttrs};
use netlink_bindings::rt_route::{self, PushRouteAttrs, Rtmsg};
use netlink_bindings::traits::Pusher;

use super::netlink::{Socket, attribute, if_exists};
use crate::rules::{NextHop, Route};

/// The `proto` of the routes that the agent owns. No routing daemon has this number.
pub const AGENT_PROTOCOL: u8 = 113;
/// The agent's routes have a metric of their own, so that they replace no other route.
const AGENT_METRIC: u32 = 50;
const VETH_INFO_PEER: u16 = 1;

#[derive(Debug)]
pub struct Link {
    pub index: u32,
    pub name: String,
    pub mac: String,
    pub mtu: u32,
    pub is_up: bool,
    /// Whether it is a port of a bridge.
    pub has_master: bool,
}

/// A route netlink socket.
pub struct Routing(Socket);

impl Routing {
    pub fn open() -> io::Result<Self> {
        Socket::route().map(Self)
    }

    pub fn link(&mut self, name: &str) -> io::Result<Option<Link>> {
        let mut request = rt_link::Request::new().op_getlink_do(&Ifinfomsg::new());
        request.encode().push_ifname_bytes(name.as_bytes());
        let found = if_exists(self.0.query(&request, link))?;
        Ok(found.and_then(|mut links| links.pop()))
    }

    pub fn links(&mut self) -> io::Result<Vec<Link>> {
        let mut request = rt_link::Request::new().op_getlink_dump(&Ifinfomsg::new());
        // With a mask the kernel sizes its datagrams for the largest link.
        (request.encode()).push_ext_mask(libc::RTEXT_FILTER_SKIP_STATS as u32);
        self.0.query(&request, link)
    }

    /// Creates a veth pair whose peer is in another namespace. Both ends are down.
    pub fn create_veth(
        &mut self,
        (name, mac): (&str, [u8; 6]),
        (peer, namespace): (&str, &File),
        mtu: u32,
    ) -> io::Result<()> {
        let mut peer_info = Ifinfomsg::new().as_slice().to_vec();
        PushLinkAttrs::new(&mut peer_info)
            .push_ifname_bytes(peer.as_bytes())
            .push_mtu(mtu)
            .push_num_tx_queues(1)
            .push_num_rx_queues(1)
            .push_net_ns_fd(namespace.as_raw_fd() as u32);
        let mut data = Vec::new();
        attribute(&mut data, VETH_INFO_PEER, &peer_info);

        let request = rt_link::Request::new().set_create().set_excl();
        let mut request = request.op_newlink_do(&Ifinfomsg::new());
        let mut info = (request.encode())
            .push_ifname_bytes(name.as_bytes())
            .push_address(&mac)
            .push_mtu(mtu)
            .push_num_tx_queues(1)
            .push_num_rx_queues(1)
            .nested_linkinfo()
            .push_kind(c"veth");
        attribute(&mut info, libc::IFLA_INFO_DATA, &data);
        drop(info);
        self.0.execute(&request)
    }

    pub fn set_up(&mut self, index: u32) -> io::Result<()> {
        let header = Ifinfomsg {
            ifi_flags: libc::IFF_UP as u32,
            ifi_change: libc::IFF_UP as u32,
            ..link_header(index)
        };
        (self.0).execute(&rt_link::Request::new().op_setlink_do(&header))
    }

    /// Deletes a link, if it exists, with its peer, addresses and routes.
    pub fn delete_link(&mut self, index: u32) -> io::Result<()> {
        let request = rt_link::Request::new().op_dellink_do(&link_header(index));
        if_exists(self.0.execute(&request)).map(drop)
    }

    /// Gives a link a /32 address.
    pub fn add_address(&mut self, index: u32, address: Ipv4Addr) -> io::Result<()> {
        let header = Ifaddrmsg {
            ifa_family: libc::AF_INET as u8,
            ifa_prefixlen: 32,
            ifa_index: index,
            ..Ifaddrmsg::new()
        };
        let mut request = rt_addr::Request::new().set_create().op_newaddr_do(&header);
        request.encode().push_local(address.into());
        self.0.execute(&request)
    }

    /// The index of a link that has this address.
    pub fn link_with(&mut self, address: Ipv4Addr) -> io::Result<Option<u32>> {
        let header = Ifaddrmsg {
            ifa_family: libc::AF_INET as u8,
            ..Ifaddrmsg::new()
        };
        let request = rt_addr::Request::new().op_getaddr_dump(&header);
        let mut found = self.0.query(&request, |(header, attributes)| {
            (attributes.get_local().ok()? == address).then_some(header.ifa_index)
        })?;
        Ok(found.pop())
    }

    /// Adds a route of the main table.
    pub fn add_route(&mut self, route: Route, protocol: u8) -> io::Result<()> {
        // A second interface of a pod adds a second default route, and the first stays in use.
        let request = rt_route::Request::new().set_create().set_append();
        let mut request = request.op_newroute_do(&route_header(route, protocol));
        encode_route(request.encode(), route, protocol);
        self.0.execute(&request)
    }

    pub fn delete_route(&mut self, route: Route, protocol: u8) -> io::Result<()> {
        let mut request = rt_route::Request::new().op_delroute_do(&route_header(route, protocol));
        encode_route(request.encode(), route, protocol);
        if_exists(self.0.execute(&request)).map(drop)
    }

    /// The routes of the main table that have this `proto`.
    pub fn routes(&mut self, protocol: u8) -> io::Result<Vec<Route>> {
        let header = Rtmsg {
            rtm_family: libc::AF_INET as u8,
            ..Rtmsg::new()
        };
        let request = rt_route::Request::new().op_getroute_dump(&header);
        self.0.query(&request, |(header, attributes)| {
            if header.rtm_protocol != protocol || header.rtm_table != libc::RT_TABLE_MAIN {
                return None;
            }
            let network = match attributes.get_dst() {
                Ok(IpAddr::V4(network)) => network,
                _ => Ipv4Addr::UNSPECIFIED,
            };
            let next_hop = match (attributes.get_gateway(), attributes.get_oif()) {
                (Ok(IpAddr::V4(gateway)), _) => NextHop::Gateway(gateway),
                (_, Ok(index)) if header.rtm_type == libc::RTN_UNICAST => NextHop::Link(index),
                _ => NextHop::Unreachable,
            };
            let to = Ipv4Net::new(network, header.rtm_dst_len).ok()?;
            Some(Route { to, next_hop })
        })
    }
}

fn link_header(index: u32) -> Ifinfomsg {
    Ifinfomsg {
        ifi_index: index as i32,
        ..Ifinfomsg::new()
    }
}

fn link((header, attributes): (Ifinfomsg, IterableLinkAttrs<'_>)) -> Option<Link> {
    let mac = attributes.get_address().unwrap_or_default().iter();
    let mac: Vec<String> = mac.map(|byte| format!("{byte:02x}")).collect();
    Some(Link {
        index: header.ifi_index as u32,
        name: attributes.get_ifname().ok()?.to_string_lossy().into(),
        mac: mac.join(":"),
        mtu: attributes.get_mtu().ok()?,
        is_up: header.ifi_flags & libc::IFF_UP as u32 != 0,
        has_master: attributes.get_master().is_ok(),
    })
}

fn route_header(route: Route, protocol: u8) -> Rtmsg {
    let (kind, scope) = match route.next_hop {
        NextHop::Gateway(_) => (libc::RTN_UNICAST, libc::RT_SCOPE_UNIVERSE),
        NextHop::Link(_) => (libc::RTN_UNICAST, libc::RT_SCOPE_LINK),
        NextHop::Unreachable => (libc::RTN_UNREACHABLE, libc::RT_SCOPE_UNIVERSE),
    };
    Rtmsg {
        rtm_family: libc::AF_INET as u8,
        rtm_dst_len: route.to.prefix_len(),
        rtm_table: libc::RT_TABLE_MAIN,
        rtm_protocol: protocol,
        rtm_scope: scope,
        rtm_type: kind,
        ..Rtmsg::new()
    }
}

fn encode_route(attributes: PushRouteAttrs<impl Pusher>, route: Route, protocol: u8) {
    let mut attributes = attributes.push_dst(route.to.network().into());
    if protocol == AGENT_PROTOCOL {
        attributes = attributes.push_priority(AGENT_METRIC);
    }
    match route.next_hop {
        NextHop::Gateway(gateway) => attributes.push_gateway(gateway.into()),
        NextHop::Link(index) => attributes.push_oif(index),
        NextHop::Unreachable => attributes,
    };
}
