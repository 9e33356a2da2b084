//! The connectors' part of a key group's checkpoint, in protobuf.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

#[derive(Message)]
pub(super) struct SourceSnapshot {
    #[prost(message, repeated, tag = "1")]
    pub topics: Vec<TopicSnapshot>,
}

/// Present once the startup mode no longer applies to the key group, even if it has no partition.
#[derive(Message)]
pub(super) struct TopicSnapshot {
    /// The source node's fingerprint.
    #[prost(fixed64, tag = "1")]
    pub source: u64,
    /// The topic, or the table of a generator.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The low half of the topic's ID, or 0 if it is unknown.
    #[prost(fixed64, tag = "3")]
    pub topic_id: u64,
    #[prost(message, repeated, tag = "4")]
    pub partitions: Vec<PartitionSnapshot>,
}

#[derive(Message)]
pub(super) struct PartitionSnapshot {
    #[prost(int32, tag = "1")]
    pub index: i32,
    #[prost(int64, tag = "2")]
    pub next: i64,
    #[prost(int64, tag = "3")]
    pub stop: i64,
    #[prost(sint64, tag = "4")]
    pub watermark: i64,
    /// The offset of the record that set the watermark. It serves only the status, so members that
    /// do not know the field may drop it.
    #[prost(int64, optional, tag = "5")]
    pub watermark_offset: Option<i64>,
    /// The first offset of each column in the schemas of Debezium's events. Members that do not
    /// know the field may drop it, and the next event fills it again.
    #[prost(btree_map = "string, int64", tag = "6")]
    pub column_offsets: BTreeMap<String, i64>,
}

#[derive(Message)]
pub(super) struct SinkSnapshot {
    #[prost(message, repeated, tag = "1")]
    pub outboxes: Vec<OutboxSnapshot>,
}

#[derive(Message)]
pub(super) struct OutboxSnapshot {
    #[prost(message, required, tag = "1")]
    pub destination: Destination,
    #[prost(uint32, tag = "2")]
    pub shard: u32,
    /// The epoch up to which the output is known to be published.
    #[prost(uint64, tag = "3")]
    pub published: u64,
    #[prost(message, repeated, tag = "4")]
    pub chunks: Vec<StoredChunk>,
}

/// A cluster and a way of writing to it. Sinks with equal destinations share their transactions.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Destination {
    #[prost(string, tag = "1")]
    pub job: String,
    #[prost(string, tag = "2")]
    pub generation: String,
    /// Empty for the job's default brokers, whose addresses may change.
    #[prost(string, tag = "3")]
    pub brokers: String,
    #[prost(bool, tag = "4")]
    pub exactly_once: bool,
    #[prost(string, optional, tag = "5")]
    pub transactional_id_prefix: Option<String>,
    #[prost(int32, optional, tag = "6")]
    pub transaction_timeout_ms: Option<i32>,
}

#[derive(Clone, Message)]
pub(super) struct StoredChunk {
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    #[prost(string, tag = "2")]
    pub topic: String,
    /// In the encoding of `sink::records`.
    #[prost(bytes = "bytes", tag = "3")]
    pub records: Bytes,
    #[prost(int64, tag = "4")]
    pub accepted_ms: i64,
    /// The topic's partition count from which the shard was chosen, or 0 at feature level 1.
    #[prost(uint32, tag = "5")]
    pub partitions: u32,
    /// The partition of the records without a key, unless `partitions` is 0.
    #[prost(uint32, tag = "6")]
    pub sticky: u32,
}

pub(super) fn decode<T: Message + Default>(bytes: Option<Bytes>) -> Result<T, String> {
    bytes
        .map_or_else(|| Ok(T::default()), T::decode)
        .map_err(|error| format!("a connector's snapshot is malformed: {error}"))
}
