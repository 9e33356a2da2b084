//! Lets the runtime follow a forwarded request and attach a trace context, which the node ignores.

use bytes::Bytes;
use prost::Message as _;
use quorate_store::Read;

use super::io::{MAX_MESSAGE_BYTES, RequestId};
use super::message::{self, Message};
use super::pending::Origin;
use super::state::Node;

/// An optional field of a message's outermost layer.
#[derive(Clone, PartialEq, prost::Message)]
struct TraceField {
    #[prost(bytes = "bytes", optional, tag = "3")]
    context: Option<Bytes>,
}

/// The part that an outgoing message has in forwarding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarding {
    /// It forwards this request of a client.
    Request(RequestId),
    /// It answers the forwarded request with this message ID.
    Response(u64),
}

impl<S: Read> Node<S> {
    /// Classifies a message of the latest [`Node::ready`].
    pub fn forwarding(&self, message: Bytes) -> Option<Forwarding> {
        match message::decode(message)?.message? {
            Message::Forward(forward) => match self.pending.forwarded.get(&forward.id)?.1.origin {
                Origin::Client(id) => Some(Forwarding::Request(id)),
                Origin::Member { .. } => None,
            },
            Message::ForwardResponse(response) => Some(Forwarding::Response(response.id)),
            _ => None,
        }
    }
}

/// Adds a trace context to a message, if it fits.
pub fn attach_trace(message: Bytes, context: Bytes) -> Bytes {
    let field = TraceField {
        context: Some(context),
    }
    .encode_to_vec();
    if message.len() + field.len() > MAX_MESSAGE_BYTES {
        return message;
    }
    [&message[..], &field].concat().into()
}

/// The message ID and the trace context of a forwarded request that has one.
pub fn extract_trace(message: &Bytes) -> Option<(u64, Bytes)> {
    let context = TraceField::decode(message.clone()).ok()?.context?;
    match message::decode(message.clone())?.message? {
        Message::Forward(forward) => Some((forward.id, context)),
        _ => None,
    }
}
