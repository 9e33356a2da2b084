//! What a node's kernel must hold, as a function of the cluster's objects and the node's
//! attachments. There is no I/O here.
//!
//! [`State`] recomputes only what an update affects. The result does not depend on the order of
//! the updates.

mod filter;
mod frontends;
mod nat;
pub mod objects;
mod stale;
mod state;
pub mod table;
#[cfg(test)]
mod tests;

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use quorate_net_policy::Endpoint;

pub use stale::Flow;
pub use state::{Event, HealthCheck, Mode, State, Update};
use table::{Data, Field, Type};

/// The start of the name of every pod's link on the node.
pub const LINK_PREFIX: &str = "qpod";

/// The set that pairs each local pod's address with itself.
const HAIRPIN: &str = "hairpin";

/// A packet's destination, as the key of a set.
const DESTINATION: &[Field] = &[Field::Destination, Field::Protocol, Field::Port];
const DESTINATION_TYPE: &[Type] = &[Type::Address, Type::Protocol, Type::Port];

fn destination_key(destination: Endpoint) -> Data {
    let key = Data::default().address(destination.address);
    key.protocol(destination.protocol).port(destination.port)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    pub to: Ipv4Net,
    pub next_hop: NextHop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NextHop {
    Gateway(Ipv4Addr),
    /// Directly on the link with this index.
    Link(u32),
    Unreachable,
}
