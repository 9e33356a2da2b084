//! The offset records in `__consumer_offsets`, in Kafka's format, and appending records to that topic.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::{
    DecodeError, ErrorCode, NO_PRODUCER, NewRecord, ProducerStamp, build_batch,
    build_transactional_batch,
};

use crate::clients::RequestId;
use crate::internal_topics::{decode, encode};
use crate::partition::{Acks, ResponseSlot};
use crate::replica_manager::ReplicaManager;
use crate::{Millis, Offset, offsets_topic};

quorate_kafka::message! {
    /// Kafka's `OffsetCommitKey`.
    struct OffsetCommitKey {
        /// The key version. 0 and 1 mark an offset commit.
        format: i16 = 1,
        /// The group id.
        group: String,
        /// The topic name.
        topic: String,
        /// The partition index.
        partition: i32,
    }

    /// A committed offset: Kafka's `OffsetCommitValue`.
    struct CommittedOffset {
        /// The schema version.
        format: i16 = 3,
        /// The next offset to consume.
        offset: i64,
        /// The leader epoch of the last consumed record.
        leader_epoch: i32,
        /// The client's metadata.
        metadata: String,
        /// The commit timestamp.
        time: i64,
        /// The topic's id, or 0 in a record of an older broker. It is stored after Kafka's fields, where other readers ignore it.
        topic_id: u128 [1..],
    }
}

impl CommittedOffset {
    fn to_record(&self) -> Vec<u8> {
        let mut value = encode(self);
        value.extend(self.topic_id.to_be_bytes());
        value
    }

    /// Decodes a record's value, with or without a topic id.
    pub fn from_record(value: &[u8]) -> Result<Self, DecodeError> {
        let offset: Self = decode(value)?;
        let id = value
            .get(encode(&offset).len()..)
            .and_then(<[u8]>::first_chunk);
        Ok(Self {
            topic_id: id.map_or(0, |id| u128::from_be_bytes(*id)),
            ..offset
        })
    }
}

/// A group's committed offsets, by topic and partition.
pub type Offsets = BTreeMap<(String, i32), CommittedOffset>;

/// A set of topic names and partition indexes.
pub type PartitionSet = BTreeSet<(String, i32)>;

/// An encoded key and value. A value of `None` is a tombstone.
pub type Encoded = (Vec<u8>, Option<Vec<u8>>);

/// Encodes a group's offsets as records.
pub fn offset_records(group: &str, offsets: &Offsets) -> Vec<Encoded> {
    let records = offsets.iter();
    records
        .map(move |(topic_partition, committed)| {
            (key(group, topic_partition), Some(committed.to_record()))
        })
        .collect()
}

/// The tombstones for a group's offsets in these partitions.
pub fn tombstones(group: &str, places: &PartitionSet) -> Vec<Encoded> {
    places
        .iter()
        .map(|topic_partition| (key(group, topic_partition), None))
        .collect()
}

fn key(group: &str, (topic, partition): &(String, i32)) -> Vec<u8> {
    encode(&OffsetCommitKey {
        group: group.to_owned(),
        topic: topic.clone(),
        partition: *partition,
        ..OffsetCommitKey::default()
    })
}

/// Appends records to a group's offsets partition. Returns the offset after them.
pub fn append(
    replicas: &mut ReplicaManager,
    group: &str,
    records: &[Encoded],
    now: Millis,
) -> Result<Offset, ErrorCode> {
    append_as(ProducerStamp::NONE, replicas, group, records, now)
}

/// Like [`append`]. With a producer, the records are part of its transaction.
pub fn append_as(
    stamp: ProducerStamp,
    replicas: &mut ReplicaManager,
    group: &str,
    records: &[Encoded],
    now: Millis,
) -> Result<Offset, ErrorCode> {
    let records = records.iter().map(|(key, value)| NewRecord {
        timestamp: now,
        key: Some(key),
        value: value.as_deref(),
    });
    let records: Vec<_> = records.collect();
    let batch = match stamp.producer {
        NO_PRODUCER => build_batch(&records, stamp),
        _ => build_transactional_batch(&records, stamp),
    };
    replicas.append_internal(
        offsets_topic::NAME,
        offsets_topic::partition_for(group),
        &batch,
        now,
    )
}

/// Asks for an acknowledgement when a group's offsets partition is committed up to `end`. Returns false if it already is.
pub fn await_commit(
    replicas: &mut ReplicaManager,
    group: &str,
    end: Offset,
    request_id: RequestId,
    slot: ResponseSlot,
) -> Result<bool, ErrorCode> {
    let (_, partition) =
        replicas.partition(offsets_topic::NAME, offsets_topic::partition_for(group))?;
    Ok(partition.delay_until_acked(end, Acks::All, request_id, slot))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_id_is_optional_and_older_brokers_ignore_it() {
        let old = CommittedOffset {
            offset: 5,
            metadata: "m".into(),
            ..CommittedOffset::default()
        };
        let new = CommittedOffset {
            topic_id: 7,
            ..old.clone()
        };
        assert_eq!(encode(&old).len(), 25);
        assert_eq!(CommittedOffset::from_record(&encode(&old)).unwrap(), old);
        assert_eq!(CommittedOffset::from_record(&new.to_record()).unwrap(), new);
        assert_eq!(decode::<CommittedOffset>(&new.to_record()).unwrap(), old);
    }
}
