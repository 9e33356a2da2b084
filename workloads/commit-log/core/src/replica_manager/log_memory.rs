//! Keeps the producer state and the offset indexes of all logs within their shares of memory.
//!
//! A producer that may still retry a batch is never forgotten, because the retry would be appended
//! twice. If such producers fill the limit, new ones get a retriable error instead.

use std::collections::BTreeSet;

use quorate_kafka::{BatchHeader, ErrorCode};

use super::ReplicaManager;
use crate::Millis;
use crate::cluster::PartitionId;
use crate::log::Log;
use crate::tuning::Tuning;

const MEASURE_INTERVAL: Millis = 2000;
/// The producers that one tick visits, in whole logs.
const MAX_VISITED_PER_TICK: usize = 100_000;

/// The memory use of a broker's logs.
#[derive(Default)]
pub struct LogMemory {
    /// One for each producer and partition.
    pub producers: usize,
    index_bytes: usize,
    /// How many idle producers were forgotten before `producer.id.expiration.ms`.
    pub forgotten_producers: u64,
    /// How many batches of new producers were refused.
    pub refused_batches: u64,
    /// The logs that the current sweep has not visited.
    to_trim: BTreeSet<PartitionId>,
    measure_at: Millis,
}

impl LogMemory {
    pub fn add(&mut self, log: &Log) {
        self.producers += log.producer_count();
        self.index_bytes += log.index_bytes();
    }

    /// Frees memory in one log, as far as the broker is short of it.
    pub fn trim(&mut self, log: &mut Log, tuning: &Tuning, now: Millis) {
        if self.has_many_producers(tuning) {
            let forgotten = log.forget_idle_producers(now);
            self.producers = self.producers.saturating_sub(forgotten);
            self.forgotten_producers += forgotten as u64;
        }
        let excess = self.index_bytes.saturating_sub(tuning.max_index_bytes);
        self.index_bytes = self.index_bytes.saturating_sub(log.thin_indexes(excess));
    }

    pub fn is_trimming(&self) -> bool {
        !self.to_trim.is_empty()
    }

    /// Idle producers are forgotten before the limit, so that they do not keep new ones out.
    fn has_many_producers(&self, tuning: &Tuning) -> bool {
        self.producers > tuning.max_producers / 4 * 3
    }
}

impl ReplicaManager {
    /// Measures the logs periodically, and trims some of them if they use too much.
    pub(super) fn limit_log_memory(&mut self, now: Millis) {
        let memory = &mut self.memory;
        if memory.measure_at <= now && !memory.is_trimming() {
            memory.measure_at = now + MEASURE_INTERVAL;
            memory.producers = 0;
            memory.index_bytes = 0;
            let logs = self.partitions.values().flat_map(|it| it.log());
            logs.for_each(|log| memory.add(log));
            if memory.has_many_producers(&self.tuning)
                || memory.index_bytes > self.tuning.max_index_bytes
            {
                memory.to_trim.extend(self.partitions.keys());
            }
        }
        let mut visited = 0;
        while visited < MAX_VISITED_PER_TICK
            && let Some(id) = memory.to_trim.pop_first()
        {
            if let Some(log) = self.partitions.get_mut(&id).and_then(|it| it.log_mut()) {
                visited += log.producer_count();
                memory.trim(log, &self.tuning, now);
            }
        }
    }

    /// Accounts for a batch's producer if the partition has no state for it.
    pub(super) fn admit_producer(
        &mut self,
        topic: &str,
        index: i32,
        records: &[u8],
    ) -> Result<(), ErrorCode> {
        let is_new = BatchHeader::read(records).is_ok_and(|header| {
            let led = || self.replica(topic, index).filter(|it| it.epoch().is_ok());
            header.producer_id >= 0
                && led().is_some_and(|it| {
                    it.log()
                        .is_ok_and(|log| !log.has_producer(header.producer_id))
                })
        });
        if is_new && self.memory.producers >= self.tuning.max_producers {
            self.memory.refused_batches += 1;
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        // The next measurement corrects this if the batch is not appended.
        self.memory.producers += usize::from(is_new);
        Ok(())
    }
}
