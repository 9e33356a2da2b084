//! The gRPC code of the Raft peer protocol, which `build.rs` generates from `proto/peer.proto`.

#![allow(clippy::all)]

tonic::include_proto!("quorate.peer.v1");

/// The version of the protocol that this code speaks.
pub const PROTOCOL: u32 = 1;

impl Frame {
    /// The size of its messages, without their envelopes.
    pub(super) fn message_bytes(&self) -> u64 {
        self.messages.iter().map(|it| it.message.len() as u64).sum()
    }
}
