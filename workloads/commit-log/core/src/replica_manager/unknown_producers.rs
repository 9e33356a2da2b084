//! Keeps the first batches of an idempotent producer in order while the log has no state for it.
//!
//! Such a producer may start at any sequence, because its state may have expired or its topic may have been recreated. But if a
//! batch overtakes an earlier one, the earlier one stays out of order until it times out (KAFKA-15591). That can happen after this
//! broker has refused the earlier batch, and after a leader change, when the previous leader may have received it.
//!
//! In those two cases a batch is refused once, with a retriable error. Clients retry in sequence order, so the oldest batch comes
//! back first. No retry is forced otherwise, because kafkajs and Sarama can reorder concurrent retries.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use quorate_kafka::apis::ProducePartition;
use quorate_kafka::{BatchHeader, ErrorCode};

use super::ReplicaManager;
use crate::Millis;
use crate::cluster::PartitionId;

/// How long an earlier batch may be outstanding: the longest default request timeout of the common clients.
const RETRY_WINDOW: Millis = 60_000;
/// Limit on remembered refusals. At the limit no batch is refused, because its retry would not be recognised.
const MAX_REFUSALS: usize = 50_000;
/// The leader epoch of a new partition.
const FIRST_LEADER_EPOCH: i32 = 1;
/// The errors after which a client sends the same batch again.
const RETRIABLE_ERRORS: [ErrorCode; 4] = [
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::KAFKA_STORAGE_ERROR,
];

/// A hash of producer id, producer epoch, topic name and partition, and the batch's first sequence. The topic may not exist yet.
type BatchId = (u64, i32);

/// The refusals and leader changes of the last [`RETRY_WINDOW`], with their times.
#[derive(Default)]
pub struct UnknownProducers {
    refused: BTreeMap<BatchId, Millis>,
    elected: BTreeMap<PartitionId, Millis>,
    expire_at: Millis,
}

impl UnknownProducers {
    /// Records that this broker has become a partition's leader.
    pub fn on_elected(&mut self, id: PartitionId, epoch: i32, now: Millis) {
        if epoch > FIRST_LEADER_EPOCH {
            self.elected.insert(id, now);
        }
    }

    /// Drops old entries, at most once a second.
    pub fn expire(&mut self, now: Millis) {
        if self.expire_at <= now {
            self.expire_at = now + 1000;
            self.refused.retain(|_, at| now - *at < RETRY_WINDOW);
            self.elected.retain(|_, at| now - *at < RETRY_WINDOW);
        }
    }

    fn may_overtake(&self, id: PartitionId, batch @ (stream, sequence): BatchId) -> bool {
        sequence > 0
            && self.refused.len() < MAX_REFUSALS
            && !self.refused.contains_key(&batch)
            && (self.elected.contains_key(&id)
                || self.refused.range((stream, 0)..batch).next().is_some())
    }

    fn on_refused(&mut self, batch @ (stream, _): BatchId, now: Millis) {
        // The retries of later batches may be in flight behind this one, and must be refused again.
        while let Some((&later, _)) = self.refused.range(batch..=(stream, i32::MAX)).next() {
            self.refused.remove(&later);
        }
        if self.refused.len() < MAX_REFUSALS {
            self.refused.insert(batch, now);
        }
    }
}

impl ReplicaManager {
    /// Refuses a batch that may overtake an earlier one. Every client retries this error, whereas a sequence error can be fatal.
    pub(super) fn check_first_batch(
        &self,
        topic: &str,
        batch: &ProducePartition,
    ) -> Result<(), ErrorCode> {
        if let Some(id) = self.batch_of_unknown_producer(topic, batch)
            && self
                .unknown_producers
                .may_overtake(self.metadata.partition_id(topic, batch.index)?, id)
        {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        Ok(())
    }

    /// Records a batch that was not appended.
    pub(super) fn on_batch_refused(
        &mut self,
        topic: &str,
        batch: &ProducePartition,
        error: ErrorCode,
        now: Millis,
    ) {
        if RETRIABLE_ERRORS.contains(&error)
            && let Some(id) = self.batch_of_unknown_producer(topic, batch)
        {
            self.unknown_producers.on_refused(id, now);
        }
    }

    fn batch_of_unknown_producer(&self, topic: &str, batch: &ProducePartition) -> Option<BatchId> {
        let header = BatchHeader::read(batch.records.as_ref()?)
            .ok()
            .filter(|header| header.producer_id >= 0)?;
        let log = self
            .replica(topic, batch.index)
            .and_then(|replica| replica.log().ok());
        if log.is_some_and(|log| log.has_producer(header.producer_id)) {
            return None;
        }
        let stream = (
            header.producer_id,
            header.producer_epoch,
            topic,
            batch.index,
        );
        Some((
            BuildHasherDefault::<DefaultHasher>::default().hash_one(stream),
            header.base_sequence,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_that_never_retry_neither_fill_memory_nor_block_others() {
        let (mut unknown, id) = (
            UnknownProducers::default(),
            PartitionId { topic: 1, index: 0 },
        );
        unknown.on_elected(id, 3, 0);
        assert!(unknown.may_overtake(id, (0, 5)));
        for stream in 1..=2 * MAX_REFUSALS as u64 {
            unknown.on_refused((stream, 0), 0);
        }
        assert_eq!(unknown.refused.len(), MAX_REFUSALS);
        assert!(!unknown.may_overtake(id, (0, 5)));
        unknown.expire(RETRY_WINDOW);
        assert!(unknown.refused.is_empty());
    }
}
