//! A topic that the job writes, and the choice of each record's partition and shard.
//!
//! One shard publishes all records of a partition, which keeps them in order. A chunk carries the
//! partition count that its writer knew, so that this also holds while partitions are added.

use quorate_kafka::partition_for;
use quorate_kafka_client::{Client, Error, ProducerRecord, RetryTask};

use super::topic::{TopicKind, partition_count};
use super::{SINK_SHARDS, records};
use crate::connectors::config::stable_hash;
use crate::planted::planted;

/// The age from which the partition count of a topic that is being written is looked up again.
const MAX_AGE_MS: i64 = 60_000;

pub(super) struct Target {
    pub topic: String,
    kind: TopicKind,
    /// The index of its writer.
    pub writer: usize,
    /// Whether only partition 0 is used.
    pub is_fixed: bool,
    /// The partition count, or 0 until the first record has caused a lookup.
    pub partitions: u32,
    /// The partition of records without a key. It changes only between two chunks.
    pub sticky: u32,
    /// The encoded records that wait for the first lookup, and since when.
    pub unpartitioned: Vec<u8>,
    pub waits_since_ms: Option<i64>,
    /// The shard of partition 0, so that small topics do not all share one.
    first_shard: u32,
    /// Whether a record was partitioned since the last lookup, and since `sticky` changed.
    is_used: bool,
    is_sticky_used: bool,
    looked_up_ms: i64,
    lookup: RetryTask<u32>,
}

impl Target {
    pub fn new(topic: &str, kind: TopicKind, writer: usize, is_fixed: bool) -> Self {
        Self {
            topic: topic.into(),
            kind,
            writer,
            is_fixed,
            partitions: 0,
            sticky: 0,
            unpartitioned: Vec::new(),
            waits_since_ms: None,
            first_shard: stable_hash(topic) % SINK_SHARDS,
            is_used: false,
            is_sticky_used: false,
            looked_up_ms: 0,
            lookup: RetryTask::default(),
        }
    }

    /// The record's shard. Keeps the record instead if the partition count is not known.
    pub fn shard_of(&mut self, record: ProducerRecord<'_>, now: i64) -> Option<u32> {
        if self.partitions == 0 {
            records::put(&mut self.unpartitioned, record);
            self.waits_since_ms.get_or_insert(now);
            return None;
        }
        self.is_used = true;
        self.is_sticky_used |= record.0.key.is_none();
        if let Some(key) = record.0.key.filter(|_| planted!(ShardsByKey)) {
            return Some(partition_for(key, SINK_SHARDS as usize) as u32);
        }
        let of_key = |key| partition_for(key, self.partitions as usize) as u32;
        let partition = record.0.key.map_or(self.sticky, of_key);
        Some((self.first_shard + partition) % SINK_SHARDS)
    }

    /// Sends the next records without a key to another partition. No chunk may be open.
    pub fn rotate(&mut self) {
        if std::mem::take(&mut self.is_sticky_used) {
            self.sticky = (self.sticky + 1) % self.partitions;
        }
    }

    /// Looks up the partition count if that is due, and returns it once it has arrived.
    pub fn poll(&mut self, client: &Client, now: i64) -> Option<u32> {
        loop {
            match self.lookup.poll(now) {
                Some(Ok(partitions)) => {
                    self.lookup.succeed();
                    self.is_used = false;
                    self.looked_up_ms = now;
                    return Some(if self.is_fixed { 1 } else { partitions });
                }
                Some(Err(_)) => client.invalidate(),
                None if self.lookup.is_running() => return None,
                None => {}
            }
            let is_stale = self.is_used && (now - self.looked_up_ms).abs() >= MAX_AGE_MS;
            if !is_stale && self.unpartitioned.is_empty() {
                return None;
            }
            let lookup = partition_count(client.clone(), self.topic.clone(), self.kind);
            self.lookup.start(client.reactor(), lookup);
        }
    }

    pub fn error(&self, now: i64) -> Option<&Error> {
        self.lookup.lasting_error(now)
    }
}
