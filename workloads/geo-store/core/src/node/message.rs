//! The protobuf messages between GeoStore members. Those between regions are compressed with LZ4.

use bytes::Bytes;
use prost::Message as _;
use quorate_replication::{HintAck, HintBatch};

use super::io::{MAX_MESSAGE_BYTES, MemberId};
use crate::causal::{Actor, Dot, VersionVector};
use crate::partition_set::PartitionSet;
use crate::pipeline::Publication;
use crate::replica::{KeyRange, Page};

/// Shorter messages are not compressed.
const MIN_COMPRESSED_BYTES: usize = 128;

/// The outermost layer. Tag 3 is the trace context of `forward_trace`.
#[derive(Clone, PartialEq, prost::Message)]
struct Frame {
    /// An [`Envelope`].
    #[prost(bytes = "bytes", tag = "1")]
    body: Bytes,
    /// The body's size after decompression, or 0 if it is not compressed.
    #[prost(uint32, tag = "2")]
    uncompressed_bytes: u32,
}

/// A message with its sender and recipient.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Envelope {
    #[prost(string, tag = "1")]
    pub region: String,
    #[prost(uint32, tag = "2")]
    pub ordinal: u32,
    #[prost(fixed64, tag = "3")]
    pub actor: Actor,
    /// The recipient, in case an endpoint leads to another member.
    #[prost(string, tag = "4")]
    pub to_region: String,
    #[prost(uint32, tag = "5")]
    pub to_ordinal: u32,
    /// The sources whose tagged keys the sender has moved. A message without them is ignored.
    #[prost(fixed64, optional, tag = "20")]
    pub moved: Option<u64>,
    /// `None` if a later version sent a type that this one does not know.
    #[prost(
        oneof = "Message",
        tags = "6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 21, 22"
    )]
    pub message: Option<Message>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Message {
    /// For the failure detector.
    #[prost(bytes = "bytes", tag = "6")]
    Gossip(Bytes),
    #[prost(message, tag = "7")]
    Report(Report),
    #[prost(message, tag = "8")]
    Deltas(HintBatch),
    #[prost(message, tag = "9")]
    DeltasAck(HintAck),
    #[prost(message, tag = "10")]
    Forward(Forward),
    #[prost(message, tag = "11")]
    ForwardResponse(ForwardResponse),
    #[prost(message, tag = "12")]
    Read(Read),
    #[prost(message, tag = "13")]
    ReadResponse(RowsResponse),
    #[prost(message, tag = "14")]
    TreeRequest(TreeRequest),
    #[prost(message, tag = "15")]
    TreeResponse(TreeResponse),
    #[prost(message, tag = "16")]
    PageRequest(PageRequest),
    #[prost(message, tag = "17")]
    PageResponse(RowsResponse),
    #[prost(message, tag = "18")]
    Barrier(BarrierMessage),
    #[prost(message, tag = "19")]
    BarrierResponse(BarrierMessage),
    #[prost(message, tag = "21")]
    Publish(Publication),
    /// See [`super::busy`]. A member of 0.6.0 ignores it.
    #[prost(message, tag = "22")]
    Busy(()),
}

/// A request for a member's current version vectors, or its response.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct BarrierMessage {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Whether the updates of all regions count.
    #[prost(bool, tag = "2")]
    pub is_global: bool,
    /// In a response, the entries that are not stable, by partition.
    #[prost(btree_map = "uint32, message", tag = "3")]
    pub versions: std::collections::BTreeMap<u32, Dots>,
}

/// A version vector, or some of its entries.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Dots {
    #[prost(fixed64, repeated, tag = "1")]
    actors: Vec<Actor>,
    #[prost(uint64, repeated, tag = "2")]
    seqs: Vec<u64>,
}

impl FromIterator<Dot> for Dots {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let (actors, seqs) = dots.into_iter().map(|dot| (dot.actor, dot.seq)).unzip();
        Self { actors, seqs }
    }
}

impl Dots {
    pub fn of(version: &VersionVector) -> Self {
        version.dots().collect()
    }

    pub fn is_empty(&self) -> bool {
        self.actors.is_empty()
    }

    pub fn version(&self) -> VersionVector {
        let pairs = self.actors.iter().zip(&self.seqs);
        pairs.map(|(&actor, &seq)| Dot { actor, seq }).collect()
    }
}

/// What a member has. The masks have one bit per partition.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Report {
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The report has only the version vector entries that changed after this round.
    #[prost(uint64, tag = "2")]
    pub since: u64,
    /// The recipient's actor and round in the last report that the sender has from it.
    #[prost(fixed64, tag = "3")]
    pub acked_actor: Actor,
    #[prost(uint64, tag = "4")]
    pub acked_round: u64,
    #[prost(message, repeated, tag = "5")]
    pub versions: Vec<PartitionVersion>,
    #[prost(fixed64, repeated, tag = "6")]
    pub merkle_roots: Vec<u64>,
    #[prost(fixed64, tag = "7")]
    pub owned: u64,
    /// The partitions for which it serves requests.
    #[prost(fixed64, tag = "8")]
    pub serving: u64,
    /// A hash of the regions and their sizes.
    #[prost(fixed64, tag = "9")]
    pub topology: u64,
    /// The members and replication factor of the sender's region.
    #[prost(uint32, tag = "10")]
    pub ring_members: u32,
    #[prost(uint32, tag = "11")]
    pub replication_factor: u32,
    /// Milliseconds by which each other region is behind the sender.
    #[prost(btree_map = "string, uint64", tag = "12")]
    pub divergence: std::collections::BTreeMap<String, u64>,
    /// The sender's wall clock when it had these versions.
    #[prost(uint64, optional, tag = "13")]
    pub unix_ms: Option<u64>,
    /// The partitions of which it has no complete copy.
    #[prost(fixed64, tag = "14")]
    pub uncopied: u64,
    /// Always true. Without it, a member of 0.6.0 would refuse Redis commands.
    #[prost(bool, tag = "15")]
    pub allows_redis_types: bool,
    /// Whether another replica should run Redis commands, because it is stopping or its disk is full.
    #[prost(bool, tag = "16")]
    pub is_yielding: bool,
    #[prost(message, optional, tag = "17")]
    pub migration: Option<MigrationReport>,
    /// The sender's monotonic clock when it sent the report.
    #[prost(uint64, optional, tag = "18")]
    pub monotonic_ms: Option<u64>,
}

/// A member's progress in [`super::migration`]. The masks have one bit per source.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct MigrationReport {
    #[prost(bool, tag = "1")]
    pub is_allowed: bool,
    /// As of the report's version vectors.
    #[prost(fixed64, tag = "2")]
    pub moved: u64,
    #[prost(fixed64, tag = "3")]
    pub served: u64,
    #[prost(fixed64, tag = "4")]
    pub settled: u64,
    #[prost(fixed64, tag = "5")]
    pub migrated: u64,
    /// The moved sources that the recipient has yet to move, each with its stable version.
    #[prost(btree_map = "uint32, message", tag = "6")]
    pub stable: std::collections::BTreeMap<u32, Dots>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PartitionVersion {
    #[prost(uint32, tag = "1")]
    pub partition: u32,
    #[prost(message, required, tag = "2")]
    pub dots: Dots,
    /// Whether the dots replace the known version vector instead of advancing it.
    #[prost(bool, tag = "3")]
    pub is_complete: bool,
}

/// A client request for a replica to coordinate.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Forward {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The process that may run it. Only that one can recognise a duplicate.
    #[prost(fixed64, tag = "2")]
    pub to_actor: Actor,
    #[prost(bytes = "bytes", tag = "3")]
    pub request: Bytes,
    /// When the sender stops waiting, on the recipient's monotonic clock.
    #[prost(uint64, optional, tag = "4")]
    pub deadline_ms: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ForwardResponse {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// `None` if the sender does not serve the partition, and did not run the request.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub result: Option<Bytes>,
}

/// One step of a quorum read.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Read {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    /// The rows to return.
    #[prost(message, repeated, tag = "3")]
    pub ranges: Vec<KeyRange>,
    #[prost(uint32, tag = "4")]
    pub leaf: u32,
    /// No rows are needed if that Merkle leaf has this digest.
    #[prost(fixed64, optional, tag = "5")]
    pub digest: Option<u64>,
    /// Rows to merge first.
    #[prost(message, optional, tag = "6")]
    pub repair: Option<Rows>,
    /// Whether a replica that is still catching up responds too.
    #[prost(bool, tag = "7")]
    pub accepts_recovering: bool,
}

/// A page of rows, with the version vector that its sender had when it read them.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Rows {
    #[prost(message, required, tag = "1")]
    pub page: Page,
    #[prost(message, required, tag = "2")]
    pub version: Dots,
    /// The requested ranges that did not fit.
    #[prost(message, repeated, tag = "3")]
    pub remaining: Vec<KeyRange>,
    /// In a backup, the sources whose tagged keys the replica had moved.
    #[prost(fixed64, tag = "4")]
    pub moved: u64,
    /// The updates whose tombstones the sender may lack. Absent from backups, where that is all
    /// of `version`.
    #[prost(message, optional, tag = "5")]
    pub pruned: Option<Dots>,
    /// Whether the page has only the rows beyond [`PageRequest::since`].
    #[prost(bool, tag = "6")]
    pub has_only_changes: bool,
}

impl Rows {
    pub fn pruned(&self) -> VersionVector {
        self.pruned.as_ref().unwrap_or(&self.version).version()
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RowsResponse {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(message, optional, tag = "2")]
    pub rows: Option<Rows>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TreeRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    #[prost(fixed64, tag = "3")]
    pub root: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TreeResponse {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(message, required, tag = "2")]
    pub version: Dots,
    /// Empty if the roots are equal.
    #[prost(fixed64, repeated, tag = "3")]
    pub leaves: Vec<u64>,
    /// As in [`Rows::pruned`]. A response without it is malformed.
    #[prost(message, optional, tag = "4")]
    pub pruned: Option<Dots>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PageRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint32, tag = "2")]
    pub partition: u32,
    #[prost(message, repeated, tag = "3")]
    pub ranges: Vec<KeyRange>,
    /// The requester's version vector, if it wants only the rows with later updates.
    #[prost(message, optional, tag = "4")]
    pub since: Option<Dots>,
}

pub(super) fn encode(
    from: &MemberId,
    actor: Actor,
    moved: PartitionSet,
    to: &MemberId,
    message: Message,
) -> Bytes {
    let envelope = Envelope {
        region: from.region.to_string(),
        ordinal: from.ordinal,
        actor,
        to_region: to.region.to_string(),
        to_ordinal: to.ordinal,
        moved: Some(moved.0),
        message: Some(message),
    };
    let body = envelope.encode_to_vec();
    let frame = match from.region != to.region && body.len() >= MIN_COMPRESSED_BYTES {
        true => Frame {
            body: lz4_flex::block::compress(&body).into(),
            uncompressed_bytes: body.len() as u32,
        },
        false => Frame {
            body: body.into(),
            uncompressed_bytes: 0,
        },
    };
    frame.encode_to_vec().into()
}

pub(super) fn decode(bytes: Bytes) -> Option<Envelope> {
    let frame = Frame::decode(bytes).ok()?;
    let body = match frame.uncompressed_bytes as usize {
        0 => frame.body,
        size @ ..=MAX_MESSAGE_BYTES => lz4_flex::block::decompress(&frame.body, size).ok()?.into(),
        _ => return None,
    };
    Envelope::decode(body).ok()
}
