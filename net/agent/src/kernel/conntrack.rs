//! Deletes connection tracking entries.

use std::io;
use std::net::SocketAddrV4;

use netlink_bindings::conntrack::{IterableTupleAttrs, Nfgenmsg, Request};
use netlink_bindings::utils::NLA_F_NESTED;

use super::netlink::{Socket, attribute, if_exists};
use crate::rules::Flow;

/// `IPCTNL_MSG_CT_DELETE`, which the bindings lack.
const DELETE: u16 = (libc::NFNL_SUBSYS_CTNETLINK as u16) << 8 | 2;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_ZONE: u16 = 18;

/// A netfilter netlink socket. It is kept open, because closing one waits for nftables' cleanup.
pub struct Conntrack(Socket);

impl Conntrack {
    pub fn open() -> io::Result<Self> {
        Socket::netfilter().map(Self)
    }

    /// Deletes the IPv4 entries that are stale, and returns their number.
    pub fn delete(&mut self, is_stale: impl Fn(&Flow) -> bool) -> io::Result<usize> {
        let header = Nfgenmsg {
            nfgen_family: libc::AF_INET as u8,
            ..Nfgenmsg::new()
        };
        let dump = Request::new().op_get_dump(&header);
        let deletions = self.0.query(&dump, |(_, entry)| {
            let original = entry.get_tuple_orig().ok()?;
            let (source, destination) = ends(&original)?;
            let flow = Flow {
                protocol: original.get_tuple_proto().ok()?.get_proto_num().ok()?,
                source,
                destination,
                responder: ends(&entry.get_tuple_reply().ok()?)?.0,
            };
            if !is_stale(&flow) {
                return None;
            }
            let mut request = header.as_slice().to_vec();
            let tuple = original.get_buf();
            attribute(&mut request, CTA_TUPLE_ORIG | NLA_F_NESTED, tuple);
            if let Ok(zone) = entry.get_zone() {
                attribute(&mut request, CTA_ZONE, &zone.to_be_bytes());
            }
            Some(request)
        })?;
        for request in &deletions {
            if_exists(self.0.exchange(DELETE, 0, request, |_| ()))?;
        }
        Ok(deletions.len())
    }
}

/// A tuple's source and destination. ICMP has no ports, which then read as 0.
fn ends(tuple: &IterableTupleAttrs<'_>) -> Option<(SocketAddrV4, SocketAddrV4)> {
    let (ip, ports) = (tuple.get_tuple_ip().ok()?, tuple.get_tuple_proto().ok()?);
    let source_port = ports.get_proto_src_port().unwrap_or(0);
    let destination_port = ports.get_proto_dst_port().unwrap_or(0);
    Some((
        SocketAddrV4::new(ip.get_ip_v4_src().ok()?, source_port),
        SocketAddrV4::new(ip.get_ip_v4_dst().ok()?, destination_port),
    ))
}
