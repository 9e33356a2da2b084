//! The peer transport: one gRPC stream per ordered pair of members, on its own connection, shared by all groups.
//! `proto/peer.proto` defines the protocol.

pub(crate) mod courier;
pub(crate) mod door;
mod guard;
pub(crate) mod outbox;
pub(crate) mod peers;
pub(crate) mod proto;
#[cfg(test)]
mod tests;
