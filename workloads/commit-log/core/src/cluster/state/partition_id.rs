//! Ids of topic partitions in CommitLog's cluster metadata, and their lookup by topic name.

use std::ops::RangeInclusive;

use quorate_kafka::ErrorCode;

use super::ClusterMetadata;

/// A topic id and partition index. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    pub topic: u128,
    pub index: i32,
}

impl PartitionId {
    /// The id range of a topic's partitions.
    pub(crate) fn all_of(topic: u128) -> RangeInclusive<Self> {
        let [first, last] = [0, i32::MAX].map(|index| Self { topic, index });
        first..=last
    }
}

impl ClusterMetadata {
    /// Resolves a topic name and partition index.
    pub fn partition_id(&self, topic: &str, index: i32) -> Result<PartitionId, ErrorCode> {
        let topic = self.topics.get(topic);
        let has_partition = |partitions: usize| (0..partitions as i32).contains(&index);
        let topic = topic.filter(|topic| has_partition(topic.partitions.len()));
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.id;
        Ok(PartitionId { topic, index })
    }
}
