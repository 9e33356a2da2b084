//! The offsets that open transactions have committed. Among committed records of one key the last in the log wins, whatever the
//! order of the markers, because compaction keeps that one.

use std::collections::{BTreeMap, BTreeSet};

use super::records::CommittedOffset;
use crate::offsets_topic::partition_for;

type TopicPartition = (String, i32);
/// A group and a partition that it consumes.
type Key = (String, TopicPartition);

/// The offsets that wait for a transaction marker.
#[derive(Default)]
pub struct PendingOffsets {
    /// Producer ids and their offsets, in log order.
    offsets: BTreeMap<Key, Vec<(i64, CommittedOffset)>>,
    /// The keys by offsets partition and producer id.
    keys: BTreeMap<(i32, i64), BTreeSet<Key>>,
}

impl PendingOffsets {
    pub fn insert(
        &mut self,
        producer: i64,
        group: &str,
        partition: TopicPartition,
        offset: CommittedOffset,
    ) {
        let key = (group.to_owned(), partition);
        self.keys
            .entry((partition_for(group), producer))
            .or_default()
            .insert(key.clone());
        let pending = self.offsets.entry(key).or_default();
        pending.retain(|(other, _)| *other != producer);
        pending.push((producer, offset));
    }

    pub fn contains(&self, group: &str, partition: &TopicPartition) -> bool {
        self.offsets
            .contains_key(&(group.to_owned(), partition.clone()))
    }

    /// All keys and their offsets.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &CommittedOffset)> {
        self.offsets
            .iter()
            .flat_map(|(key, pending)| pending.iter().map(move |(_, offset)| (key, offset)))
    }

    /// Drops a key's offsets, because a record outside any transaction follows them.
    pub fn supersede(&mut self, group: &str, partition: &TopicPartition) {
        if !self.offsets.is_empty() {
            self.offsets.remove(&(group.to_owned(), partition.clone()));
        }
    }

    /// Drops the offsets that match.
    pub fn remove_if(&mut self, matches: impl Fn(&String, &TopicPartition) -> bool) {
        self.offsets
            .retain(|(group, partition), _| !matches(group, partition));
    }

    /// Keeps only the offsets that `keeps` accepts, given their topic.
    pub fn retain(&mut self, keeps: impl Fn(&String, &CommittedOffset) -> bool) {
        self.offsets.retain(|(_, (topic, _)), pending| {
            pending.retain(|(_, offset)| keeps(topic, offset));
            !pending.is_empty()
        });
    }

    /// Adds the offsets of another offsets partition.
    pub fn extend(&mut self, other: Self) {
        self.offsets.extend(other.offsets);
        self.keys.extend(other.keys);
    }

    /// Drops everything that an offsets partition holds.
    pub fn remove_partition(&mut self, index: i32) {
        self.keys.retain(|key, _| key.0 != index);
        self.remove_if(|group, _| partition_for(group) == index);
    }

    /// Ends a transaction in an offsets partition. Returns the offsets that take effect.
    pub fn end(&mut self, index: i32, producer: i64, commits: bool) -> Vec<(Key, CommittedOffset)> {
        let keys = self.keys.remove(&(index, producer)).unwrap_or_default();
        let committed = keys.into_iter().filter_map(|key| {
            let pending = self.offsets.get_mut(&key)?;
            let at = pending.iter().position(|one| one.0 == producer)?;
            let (_, offset) = pending
                .drain(if commits { 0 } else { at }..=at)
                .next_back()?;
            if pending.is_empty() {
                self.offsets.remove(&key);
            }
            commits.then_some((key, offset))
        });
        committed.collect()
    }
}
