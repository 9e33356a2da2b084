//! Replication and consumer statistics, for the broker's metrics.

use super::{Broker, offsets};
use crate::Offset;

/// ISR health of the partitions that a broker leads. Only the leader counts a partition, so the counts add up across brokers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IsrStats {
    /// Partitions that this broker leads.
    pub leaders: usize,
    /// Led partitions with a replica outside the ISR.
    pub under_replicated: usize,
    /// Led partitions whose ISR is smaller than `min.insync.replicas`.
    pub under_min_isr: usize,
}

impl Broker {
    /// Counts the partitions led here by the state of their ISR.
    pub fn isr_stats(&self) -> IsrStats {
        let own = self.settings.broker;
        IsrStats {
            leaders: self.count(|state, _| state.leader == own),
            under_replicated: self.count(|state, _| {
                let is_out_of_sync = |replica| !state.isr.contains(replica);
                state.leader == own && state.replicas.iter().any(is_out_of_sync)
            }),
            under_min_isr: self
                .count(|state, min_isr| state.leader == own && state.isr.len() < min_isr),
        }
    }

    /// Topic, partition and high watermark of each partition led here, except those of the internal offsets topic.
    pub fn high_watermarks(&self) -> impl Iterator<Item = (&str, i32, Offset)> {
        let topics = self.lifecycle.metadata.topics.iter();
        let topics = topics.filter(|(name, _)| name.as_str() != offsets::TOPIC);
        topics.flat_map(move |(name, topic)| {
            (0..topic.partitions.len() as i32).filter_map(move |index| {
                let partition = self.partitions.get(&self.partition_id(name, index).ok()?)?;
                Some((name.as_str(), index, partition.high_watermark().ok()?))
            })
        })
    }

    /// Group, topic, partition and committed offset, for the consumer groups that this broker coordinates.
    pub fn committed_offsets(&self) -> impl Iterator<Item = (&str, &str, i32, Offset)> {
        self.offsets.iter().flat_map(|(group, offsets)| {
            offsets.iter().map(move |((topic, index), committed)| {
                (group.as_str(), topic.as_str(), *index, committed.offset)
            })
        })
    }
}
