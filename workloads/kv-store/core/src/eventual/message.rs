//! The messages of eventual replication. Each may be lost, duplicated or reordered.

use bytes::Bytes;
use quorate_replication::{HintAck, HintBatch};

use crate::api::{Scan, Stamp};
use crate::range::Entry;

/// A batch of requests and responses for one member.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Message {
    #[prost(message, repeated, tag = "1")]
    pub(super) envelopes: Vec<Envelope>,
}

impl Message {
    /// Whether it has only responses to writes and collections. A repeated response to a read is
    /// harmless too, but makes its coordinator ask further replicas.
    pub(crate) fn has_only_idempotent_responses(&self) -> bool {
        self.envelopes.iter().all(|envelope| {
            matches!(
                envelope.body,
                Some(Body::ReplicateResponse(_) | Body::CollectResponse(_))
            )
        })
    }
}

/// One request or response. That of a newer version has no body.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Envelope {
    #[prost(oneof = "Body", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    pub body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Body {
    #[prost(message, tag = "1")]
    Replicate(HintBatch),
    #[prost(message, tag = "2")]
    ReplicateResponse(ReplicateResponse),
    #[prost(message, tag = "3")]
    Read(ReadRequest),
    #[prost(message, tag = "4")]
    ReadResponse(ReadResponse),
    #[prost(message, tag = "5")]
    Collect(CollectRequest),
    #[prost(message, tag = "6")]
    CollectResponse(CollectResponse),
    #[prost(message, tag = "7")]
    Tree(TreeRequest),
    #[prost(message, tag = "8")]
    TreeResponse(TreeResponse),
}

/// An eventual write, as it is sent and stored.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PendingWrite {
    /// Its version is 0.
    #[prost(message, required, tag = "1")]
    pub entry: Entry,
    /// The key's highest stamp that the writer knew. It serves only to count conflicts.
    #[prost(message, required, tag = "2")]
    pub observed: Stamp,
}

/// An element of a [`HintBatch`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Hint {
    #[prost(message, required, tag = "1")]
    pub write: PendingWrite,
    /// The quorum write that waits for a confirmation.
    #[prost(fixed64, optional, tag = "2")]
    pub request: Option<u64>,
}

/// A range as one replica has applied it.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReplicaSet {
    #[prost(uint64, tag = "1")]
    pub group: u64,
    #[prost(uint64, tag = "2")]
    pub generation: u64,
    #[prost(uint64, tag = "3")]
    pub configuration_index: u64,
    #[prost(fixed64, repeated, tag = "4")]
    pub voters: Vec<u64>,
    #[prost(bool, tag = "5")]
    pub is_frozen: bool,
}

/// The response to a [`HintBatch`], sent after a sync.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReplicateResponse {
    #[prost(message, required, tag = "1")]
    pub ack: HintAck,
    #[prost(message, repeated, tag = "2")]
    pub confirmations: Vec<Confirmation>,
}

/// The quorum writes that a replica of one range has stored.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Confirmation {
    #[prost(message, required, tag = "1")]
    pub replicas: ReplicaSet,
    #[prost(fixed64, repeated, tag = "2")]
    pub requests: Vec<u64>,
}

/// A read of one replica's committed and pending writes.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReadRequest {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    #[prost(oneof = "Query", tags = "2, 3")]
    pub query: Option<Query>,
    /// The reader has no memory for a larger page. Older members ignore it.
    #[prost(uint64, optional, tag = "4")]
    pub max_response_bytes: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Query {
    #[prost(bytes = "bytes", tag = "2")]
    Get(Bytes),
    #[prost(message, tag = "3")]
    Scan(Scan),
}

/// The response to a [`ReadRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReadResponse {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// `None` if the member has no replica of the range.
    #[prost(message, optional, tag = "2")]
    pub replicas: Option<ReplicaSet>,
    #[prost(message, required, tag = "3")]
    pub page: EntryPage,
    /// The replica's applied index.
    #[prost(uint64, tag = "4")]
    pub applied: u64,
    /// The stamps of the entries that are pending writes.
    #[prost(message, repeated, tag = "5")]
    pub pending: Vec<Stamp>,
    /// The size of a page that exceeds the request's limit. The other fields are then empty.
    #[prost(uint64, optional, tag = "6")]
    pub oversized: Option<u64>,
}

/// Entries in scan order, including tombstones and expired values.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct EntryPage {
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Entry>,
    /// The bound up to which the page is complete; `None` for the whole scan.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub resume: Option<Bytes>,
}

/// The keys from `start` (inclusive) to `end` (exclusive).
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Span {
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
}

/// A leader's request for a page of pending writes.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CollectRequest {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Sorted and disjoint.
    #[prost(message, repeated, tag = "2")]
    pub spans: Vec<Span>,
    /// The lowest key to return.
    #[prost(bytes = "bytes", tag = "3")]
    pub cursor: Bytes,
    #[prost(message, optional, tag = "4")]
    pub barrier: Option<Barrier>,
}

/// A log position that the replica must have applied durably before it responds.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Barrier {
    #[prost(uint64, tag = "1")]
    pub group: u64,
    #[prost(uint64, tag = "2")]
    pub index: u64,
}

/// The response to a [`CollectRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CollectResponse {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub cursor: Bytes,
    #[prost(message, required, tag = "3")]
    pub page: EntryPage,
}

/// The root of the sender's Merkle tree over the pending writes in a span.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TreeRequest {
    #[prost(message, required, tag = "1")]
    pub span: Span,
    #[prost(uint32, tag = "2")]
    pub leaves: u32,
    #[prost(fixed64, tag = "3")]
    pub root: u64,
}

/// The leaves of a tree whose root differs from that of a [`TreeRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TreeResponse {
    #[prost(message, required, tag = "1")]
    pub span: Span,
    #[prost(fixed64, repeated, tag = "2")]
    pub leaves: Vec<u64>,
}
