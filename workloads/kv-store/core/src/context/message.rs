//! The messages between members, other than Raft's.

use bytes::Bytes;
use quorate_raft::MemberId;

use super::routing_table::Route;
use crate::eventual::message as eventual;
use crate::placement::message as placement;
use crate::{api, range};

/// The largest encoded message or Raft command. A prepare request lists its batch's keys twice.
pub const MAX_MESSAGE_BYTES: usize = 2 * api::MAX_BATCH_BYTES + (4 << 20);

/// The messages of one flush for one member.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Frame {
    #[prost(fixed64, tag = "1")]
    pub(crate) from: u64,
    /// `None` for a seed. A member with a new disk has the same address but another ID.
    #[prost(fixed64, optional, tag = "2")]
    pub(crate) to: Option<u64>,
    #[prost(message, optional, tag = "3")]
    pub(crate) heartbeat: Option<Heartbeat>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) envelopes: Vec<Envelope>,
}

impl Frame {
    /// Whether the frame has only responses that their receiver uses at most once. A refusal is not
    /// among them: the router counts each one.
    pub fn has_only_idempotent_responses(&self) -> bool {
        let is_idempotent = |envelope: &Envelope| match &envelope.message {
            Some(Message::Response(response)) => response.response.is_some(),
            Some(Message::Eventual(message)) => message.has_only_idempotent_responses(),
            _ => false,
        };
        self.heartbeat.is_none() && self.envelopes.iter().all(is_idempotent)
    }
}

/// Introduces the sender.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Heartbeat {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(string, tag = "3")]
    pub zone: String,
    /// The sender's transactions, latch owners and backups, in ascending order.
    #[prost(fixed64, repeated, tag = "4")]
    pub running: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Envelope {
    /// `None` if a newer version sent a message that this one does not know.
    #[prost(oneof = "Message", tags = "1, 2, 3, 4")]
    pub message: Option<Message>,
}

/// A message to one part of another member's node.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Message {
    /// From the router to the executor.
    #[prost(message, tag = "1")]
    Request(RangeRequest),
    /// From the executor to the router.
    #[prost(message, tag = "2")]
    Response(RangeResponse),
    /// Between eventual replicas.
    #[prost(message, tag = "3")]
    Eventual(eventual::Message),
    /// Between placement agents.
    #[prost(message, tag = "4")]
    Placement(placement::Message),
}

/// One attempt of a routed request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RangeRequest {
    #[prost(fixed64, tag = "1")]
    pub(crate) call: u64,
    /// Counts from 1.
    #[prost(uint32, tag = "2")]
    pub(crate) attempt: u32,
    #[prost(message, required, tag = "3")]
    pub(crate) request: range::Request,
    /// How much longer the router waits.
    #[prost(uint64, tag = "4")]
    pub(crate) timeout_ms: u64,
    #[prost(bool, tag = "5")]
    pub(crate) allow_follower: bool,
    #[prost(bytes = "bytes", tag = "6")]
    pub(crate) trace: Bytes,
}

/// The result of one attempt.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RangeResponse {
    #[prost(fixed64, tag = "1")]
    pub(crate) call: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) attempt: u32,
    #[prost(message, optional, tag = "3")]
    pub(crate) response: Option<range::Response>,
    /// Why there is no response.
    #[prost(enumeration = "Failure", tag = "4")]
    pub(crate) failure: i32,
    /// After a failure, the responder's route for the request.
    #[prost(message, optional, boxed, tag = "5")]
    pub(crate) redirect: Option<Box<Redirect>>,
}

/// Why an attempt failed. Only after `Unknown` can it have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Failure {
    /// The command was proposed, and its result is lost.
    Unknown = 0,
    /// The member does not lead the key's range, or has no quorum.
    NotLeader = 1,
    /// The range is being merged.
    Frozen = 2,
    /// A queue is full.
    Busy = 3,
    /// Free disk space is below the reserve.
    ReadOnly = 4,
    /// The request waited too long for a latch or an intent.
    Contended = 5,
}

/// The encoding of a [`Route`].
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Redirect {
    #[prost(message, required, tag = "1")]
    descriptor: range::Descriptor,
    #[prost(fixed64, repeated, tag = "2")]
    voters: Vec<u64>,
    #[prost(uint64, tag = "3")]
    configuration_index: u64,
    #[prost(fixed64, optional, tag = "4")]
    leader: Option<u64>,
    #[prost(uint64, tag = "5")]
    term: u64,
}

impl From<&Route> for Redirect {
    fn from(route: &Route) -> Self {
        Self {
            descriptor: route.descriptor.clone(),
            voters: route.voters.iter().map(|id| id.0).collect(),
            configuration_index: route.configuration_index,
            leader: route.leader.map(|id| id.0),
            term: route.term,
        }
    }
}

impl From<Redirect> for Route {
    fn from(redirect: Redirect) -> Self {
        let mut descriptor = redirect.descriptor;
        // The routing table must not keep the whole frame alive.
        descriptor.start = Bytes::copy_from_slice(&descriptor.start);
        descriptor.end = Bytes::copy_from_slice(&descriptor.end);
        Self {
            descriptor,
            voters: redirect.voters.into_iter().map(MemberId).collect(),
            configuration_index: redirect.configuration_index,
            leader: redirect.leader.map(MemberId),
            term: redirect.term,
        }
    }
}

impl From<eventual::Message> for Message {
    fn from(message: eventual::Message) -> Self {
        Self::Eventual(message)
    }
}

impl From<placement::Message> for Message {
    fn from(message: placement::Message) -> Self {
        Self::Placement(message)
    }
}
