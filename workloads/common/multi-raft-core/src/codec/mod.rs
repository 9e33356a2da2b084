//! Protobuf codec for [`PeerMessage`], the messages between Raft members. Decoding never panics and rejects unknown message
//! kinds. It allocates at most a small multiple of the input size, which the transport bounds.

mod raft;
mod reply;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_raft::Position;

use crate::health::NodeHealth;
use crate::message::{PeerBody, PeerMessage};
use crate::proto::{self, CodecError};
use raft::RaftProto;
use reply::ReplyProto;

/// Cap on the write latency that a peer reports, so that arithmetic on it cannot overflow.
const MAX_WRITE_LATENCY: Duration = Duration::from_secs(3600);

/// Encodes a peer message.
pub fn encode_message(message: &PeerMessage) -> Bytes {
    let kind = match &message.body {
        PeerBody::Raft(message) => Kind::Raft(message.into()),
        PeerBody::Forward { term, id, command } => Kind::Forward(Forward {
            term: *term,
            id: *id,
            command: command.clone(),
        }),
        PeerBody::ForwardReply { id, reply } => Kind::ForwardReply(ForwardReply {
            id: *id,
            reply: Some(reply.into()),
        }),
        PeerBody::SnapshotOffer { term, snapshot } => Kind::Offer(Offer {
            term: *term,
            snapshot: Some(snapshot.into()),
        }),
        PeerBody::SnapshotWant { snapshot, offset } => Kind::Want(Want {
            snapshot: Some(snapshot.into()),
            offset: *offset,
        }),
        PeerBody::SnapshotChunk {
            term,
            snapshot,
            offset,
            data,
            crc,
        } => Kind::Chunk(Chunk {
            term: *term,
            snapshot: Some(snapshot.into()),
            offset: *offset,
            data: data.clone(),
            crc: *crc,
        }),
        PeerBody::RemovalNotice => Kind::YouWereRemoved(true),
        PeerBody::ReplicaRemoved { at } => Kind::ReplicaRemoved((*at).into()),
        PeerBody::Quiesce { last } => Kind::Quiesce((*last).into()),
        PeerBody::Probe => Kind::Probe(true),
        PeerBody::MemberHeartbeat { digest } => Kind::MemberHeartbeat(*digest),
        PeerBody::MemberHeartbeatReply { matches } => Kind::MemberHeartbeatReply(*matches),
    };
    Envelope {
        group: message.group,
        kind: Some(kind),
        health: message.health.map(NodeHealthProto::from),
    }
    .encode_to_vec()
    .into()
}

/// Decodes a peer message. Commands in it share the memory of `bytes`.
pub fn decode_message(bytes: Bytes) -> Result<PeerMessage, CodecError> {
    let envelope = Envelope::decode(bytes)?;
    let body = match envelope
        .kind
        .ok_or(CodecError::Missing("a message's kind"))?
    {
        Kind::Raft(message) => PeerBody::Raft(message.try_into()?),
        Kind::Forward(forward) => PeerBody::Forward {
            term: forward.term,
            id: forward.id,
            command: forward.command,
        },
        Kind::ForwardReply(forward_reply) => {
            let reply = forward_reply.reply.ok_or(CodecError::Missing("a reply"))?;
            PeerBody::ForwardReply {
                id: forward_reply.id,
                reply: reply.try_into()?,
            }
        }
        Kind::Offer(offer) => PeerBody::SnapshotOffer {
            term: offer.term,
            snapshot: offer.snapshot.try_into()?,
        },
        Kind::Want(want) => PeerBody::SnapshotWant {
            snapshot: want.snapshot.try_into()?,
            offset: want.offset,
        },
        Kind::Chunk(chunk) => PeerBody::SnapshotChunk {
            term: chunk.term,
            snapshot: chunk.snapshot.try_into()?,
            offset: chunk.offset,
            data: chunk.data,
            crc: chunk.crc,
        },
        Kind::YouWereRemoved(_) => PeerBody::RemovalNotice,
        Kind::ReplicaRemoved(at) => PeerBody::ReplicaRemoved { at: at.into() },
        Kind::Quiesce(last) => PeerBody::Quiesce { last: last.into() },
        Kind::Probe(_) => PeerBody::Probe,
        Kind::MemberHeartbeat(digest) => PeerBody::MemberHeartbeat { digest },
        Kind::MemberHeartbeatReply(matches) => PeerBody::MemberHeartbeatReply { matches },
    };
    Ok(PeerMessage {
        group: envelope.group,
        body,
        health: envelope.health.map(NodeHealth::from),
    })
}

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(uint64, tag = "1")]
    group: u64,
    #[prost(oneof = "Kind", tags = "2, 3, 4, 5, 6, 7, 8, 10, 11, 12, 13, 14")]
    kind: Option<Kind>,
    #[prost(message, optional, tag = "9")]
    health: Option<NodeHealthProto>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct NodeHealthProto {
    #[prost(uint64, tag = "1")]
    still_ms: u64,
    #[prost(uint64, optional, tag = "2")]
    write_us: Option<u64>,
    #[prost(bool, tag = "3")]
    full: bool,
}

impl From<NodeHealth> for NodeHealthProto {
    fn from(health: NodeHealth) -> Self {
        let saturate = |number: u128| u64::try_from(number).unwrap_or(u64::MAX);
        Self {
            still_ms: saturate(health.stalled_for.as_millis()),
            write_us: health
                .write_latency
                .map(|write| saturate(write.as_micros())),
            full: health.full,
        }
    }
}

impl From<NodeHealthProto> for NodeHealth {
    fn from(health: NodeHealthProto) -> Self {
        Self {
            stalled_for: Duration::from_millis(health.still_ms),
            write_latency: health
                .write_us
                .map(|write| Duration::from_micros(write).min(MAX_WRITE_LATENCY)),
            full: health.full,
        }
    }
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum Kind {
    #[prost(message, tag = "2")]
    Raft(RaftProto),
    #[prost(message, tag = "3")]
    Forward(Forward),
    #[prost(message, tag = "4")]
    ForwardReply(ForwardReply),
    #[prost(message, tag = "5")]
    Offer(Offer),
    #[prost(message, tag = "6")]
    Want(Want),
    #[prost(message, tag = "7")]
    Chunk(Chunk),
    #[prost(bool, tag = "8")]
    YouWereRemoved(bool),
    #[prost(message, tag = "10")]
    ReplicaRemoved(PositionProto),
    #[prost(message, tag = "11")]
    Quiesce(PositionProto),
    #[prost(bool, tag = "12")]
    Probe(bool),
    #[prost(fixed64, tag = "13")]
    MemberHeartbeat(u64),
    #[prost(bool, tag = "14")]
    MemberHeartbeatReply(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
struct PositionProto {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
}

impl From<Position> for PositionProto {
    fn from(Position { index, term }: Position) -> Self {
        Self { index, term }
    }
}

impl From<PositionProto> for Position {
    fn from(PositionProto { index, term }: PositionProto) -> Self {
        Self { index, term }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct Forward {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(fixed64, tag = "2")]
    id: u64,
    #[prost(bytes = "bytes", tag = "3")]
    command: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ForwardReply {
    #[prost(fixed64, tag = "1")]
    id: u64,
    #[prost(message, optional, tag = "2")]
    reply: Option<ReplyProto>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Offer {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(message, optional, tag = "2")]
    snapshot: Option<proto::SnapshotFile>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Want {
    #[prost(message, optional, tag = "1")]
    snapshot: Option<proto::SnapshotFile>,
    #[prost(uint64, optional, tag = "2")]
    offset: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Chunk {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(message, optional, tag = "2")]
    snapshot: Option<proto::SnapshotFile>,
    #[prost(uint64, tag = "3")]
    offset: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
    #[prost(fixed32, tag = "5")]
    crc: u32,
}
