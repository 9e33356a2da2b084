//! A pod's veth pair. There is no bridge: the node routes every packet, so that each passes its
//! rules. The node's end of every pair has the gateway's address.

use std::fs::File;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use ipnet::Ipv4Net;
use serde_json::{Value, json};

use super::error::{Code, Result, WithCode};
use crate::kernel::routing::{Link, Routing};
use crate::kernel::{enable_forwarding, in_namespace};
use crate::rules::{LINK_PREFIX, NextHop, Route};

const PROTOCOL: u8 = libc::RTPROT_STATIC;

/// The name of the node's end. It follows from the address, so DEL and GC need no other record.
pub fn link_name(address: Ipv4Addr) -> String {
    format!("{LINK_PREFIX}{:08x}", address.to_bits())
}

/// One interface in a pod's network namespace.
pub struct Sandbox<'a> {
    path: &'a Path,
    interface: &'a str,
    namespace: File,
    routing: Routing,
}

impl<'a> Sandbox<'a> {
    pub fn open(path: &'a Path, interface: &'a str) -> Result<Self> {
        let namespace = File::open(path)
            .with_context(|| format!("cannot open CNI_NETNS {}", path.display()))
            .with_code(Code::UnknownContainer)?;
        let enter = || {
            let (own, given) = (
                std::fs::metadata("/proc/self/ns/net")?,
                namespace.metadata()?,
            );
            let is_own = (own.dev(), own.ino()) == (given.dev(), given.ino());
            ensure!(!is_own, "CNI_NETNS is the node's own network namespace");
            in_namespace(&namespace, Routing::open)
                .with_context(|| format!("cannot enter CNI_NETNS {}", path.display()))
        };
        Ok(Self {
            path,
            interface,
            routing: enter().with_code(Code::InvalidVariable)?,
            namespace,
        })
    }

    pub fn require_unused_name(&mut self) -> Result<()> {
        let (interface, existing) = (self.interface, self.routing.link(self.interface)?);
        (existing.is_none().then_some(()))
            .with_context(|| format!("CNI_IFNAME {interface} already exists in the container"))
            .with_code(Code::InvalidVariable)
    }

    /// Creates the pair, and returns the node's end and the pod's as entries of a CNI result.
    pub fn connect(
        &mut self,
        node: &mut Routing,
        address: Ipv4Addr,
        gateway: Ipv4Addr,
        mtu: u32,
    ) -> anyhow::Result<[Value; 2]> {
        enable_forwarding()?;
        let name = link_name(address);
        // udev replaces a random MAC address, which would outdate the pod's ARP entry.
        let [a, b, c, d] = address.octets();
        let mac = [0x0a, 0x71, a, b, c, d];
        node.create_veth((&name, mac), (self.interface, &self.namespace), mtu)
            .with_context(|| format!("cannot create the veth pair {name}"))?;
        disable_ipv6(&name)?;
        let outer = configure(node, &name, gateway, address)?;
        let inner = configure(&mut self.routing, self.interface, address, gateway)?;
        let default = Route {
            to: Ipv4Net::default(),
            next_hop: NextHop::Gateway(gateway),
        };
        (self.routing.add_route(default, PROTOCOL)).context("cannot add the default route")?;
        Ok([
            json!({ "name": outer.name, "mac": outer.mac }),
            json!({ "name": inner.name, "mac": inner.mac, "sandbox": self.path }),
        ])
    }

    /// Checks what [`Self::connect`] set up. A later plugin may have changed the pod's routes.
    pub fn check(&mut self, address: Ipv4Addr) -> anyhow::Result<()> {
        let mut node = Routing::open()?;
        let outer = find(&mut node, &link_name(address))?;
        let inner = find(&mut self.routing, self.interface)?;
        for link in [&outer, &inner] {
            ensure!(link.is_up, "{} is down", link.name);
        }
        ensure!(
            self.routing.link_with(address)? == Some(inner.index),
            "{} does not have the address {address}",
            inner.name
        );
        ensure!(
            node.routes(PROTOCOL)?.contains(&route_to(address, &outer)),
            "the node has no route to {address}"
        );
        Ok(())
    }
}

/// Brings one end up, with its address and a route to the other end.
fn configure(
    routing: &mut Routing,
    name: &str,
    own: Ipv4Addr,
    peer: Ipv4Addr,
) -> anyhow::Result<Link> {
    let link = find(routing, name)?;
    (routing.add_address(link.index, own))
        .and_then(|()| routing.set_up(link.index))
        .and_then(|()| routing.add_route(route_to(peer, &link), PROTOCOL))
        .with_context(|| format!("cannot configure {name}"))?;
    Ok(link)
}

fn route_to(peer: Ipv4Addr, link: &Link) -> Route {
    Route {
        to: peer.into(),
        next_hop: NextHop::Link(link.index),
    }
}

fn find(routing: &mut Routing, name: &str) -> anyhow::Result<Link> {
    (routing.link(name)?).with_context(|| format!("the link {name} does not exist"))
}

/// A pod could otherwise reach its node at a link-local address, which no policy covers.
fn disable_ipv6(link: &str) -> anyhow::Result<()> {
    match std::fs::write(format!("/proc/sys/net/ipv6/conf/{link}/disable_ipv6"), "1") {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("cannot disable IPv6 on {link}")),
    }
}

/// Fails if an earlier plugin has put the pod on a bridge whose traffic bypasses nftables.
pub fn require_filtered_bridge(previous_result: &Value) -> Result<()> {
    let check = || {
        let setting = std::fs::read_to_string("/proc/sys/net/bridge/bridge-nf-call-iptables");
        if setting.is_ok_and(|value| value.trim() == "1") {
            return Ok(());
        }
        let mut node = Routing::open()?;
        let interfaces = previous_result["interfaces"].as_array().into_iter();
        let on_node = (interfaces.flatten())
            .filter(|it| it["sandbox"].as_str().is_none_or(str::is_empty))
            .filter_map(|it| it["name"].as_str());
        for name in on_node {
            if node.link(name)?.is_some_and(|link| link.has_master) {
                bail!(
                    "{name} is on a bridge, where policies would not apply: load br_netfilter and \
                     set net.bridge.bridge-nf-call-iptables=1"
                );
            }
        }
        Ok(())
    };
    check().with_code(Code::InvalidConfig)
}
