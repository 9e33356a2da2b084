//! The Raft peer transport: one gRPC stream per ordered pair of members, on its own connection, shared by all groups.
//! `proto/peer.proto` defines the protocol.

mod guard;
pub(crate) mod listener;
pub(crate) mod outbox;
pub(crate) mod peers;
mod probe;
pub(crate) mod proto;
pub(crate) mod sender;
#[cfg(test)]
mod tests;
