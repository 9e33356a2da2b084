//! Queries of a partition log's producer and transaction state.

use quorate_kafka::apis::{AbortedTransaction, ActiveProducer};

use super::Log;
use super::producers::Producer;
use crate::Offset;
use crate::planted::planted;

impl Log {
    /// The last stable offset at this high watermark: every transaction below it is decided.
    pub fn last_stable(&self, high_watermark: Offset) -> Offset {
        if planted!(ReadsPastOpenTransaction) {
            return high_watermark;
        }
        self.tail
            .transactions
            .last_stable(high_watermark)
            .max(self.start.min(high_watermark))
    }

    /// Releases the state of transactions that ended below the high watermark.
    pub fn stabilize(&mut self, high_watermark: Offset) {
        self.tail.transactions.stabilize(high_watermark);
    }

    /// The aborted transactions that overlap the offsets from `from` to below `to`.
    pub fn aborted(&self, from: Offset, to: Offset) -> Vec<AbortedTransaction> {
        let later = self.segments().flat_map(|segment| {
            &segment.aborted[segment.aborted.partition_point(|one| one.marker < from)..]
        });
        let mut found = Vec::new();
        for one in later {
            if one.first < to {
                found.push(AbortedTransaction {
                    producer: one.producer,
                    first_offset: one.first,
                });
            }
            if one.stable >= to {
                break;
            }
        }
        found
    }

    /// The number of open transactions.
    pub fn open_transactions(&self) -> usize {
        self.tail.transactions.open.len()
    }

    /// The producer epoch of a producer's open transaction.
    pub fn open_transaction(&self, producer: i64) -> Option<i16> {
        self.tail.transactions.open.get(&producer)?;
        Some(self.tail.producers.get(producer)?.epoch)
    }

    /// The state of one producer.
    pub fn producer(&self, id: i64) -> Option<ActiveProducer> {
        self.tail.producers.get(id).map(|one| self.describe(one))
    }

    /// The state of all producers.
    pub fn producers(&self) -> Vec<ActiveProducer> {
        self.tail
            .producers
            .to_vec()
            .iter()
            .map(|one| self.describe(one))
            .collect()
    }

    fn describe(&self, producer: &Producer) -> ActiveProducer {
        ActiveProducer {
            producer: producer.id,
            epoch: producer.epoch.into(),
            last_sequence: producer.sent.last().map_or(-1, |sent| sent.last),
            last_timestamp: producer.seen,
            coordinator_epoch: producer.coordinator_epoch,
            transaction_start: self
                .tail
                .transactions
                .open
                .get(&producer.id)
                .copied()
                .unwrap_or(-1),
        }
    }
}
