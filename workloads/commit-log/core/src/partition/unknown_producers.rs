//! Decides at which sequence an idempotent producer may start when the log has no state for it.
//!
//! A first sequence above 0 has two causes. The state is gone, because it expired or the topic was recreated; the producer must
//! then be able to continue. Or the batch has overtaken an earlier one, which was refused or went to the previous leader; appending
//! it would leave the earlier one out of order forever (KAFKA-15591).
//!
//! The leader cannot distinguish the two, so it refuses the batch once, with a retriable error. Clients retry in sequence order,
//! so a batch that comes back while its producer is still unknown is the oldest unacknowledged one.

use std::collections::BTreeSet;

use quorate_kafka::BatchHeader;

/// Limit on remembered refusals per partition. At the limit all are dropped, which costs their producers another retry.
const MAX_REFUSALS: usize = 10_000;

/// Producer id, epoch and first sequence.
type BatchId = (i64, i16, i32);

/// The batches that a leader has refused once.
#[derive(Clone, Debug, Default)]
pub struct UnknownProducers(BTreeSet<BatchId>);

impl UnknownProducers {
    /// Whether this batch of an unknown producer may be appended. If not, its retry may.
    pub fn admit(&mut self, header: &BatchHeader) -> bool {
        let batch = (
            header.producer_id,
            header.producer_epoch,
            header.base_sequence,
        );
        if header.base_sequence <= 0 || self.0.contains(&batch) {
            self.forget(header.producer_id);
            return true;
        }
        if self.0.len() == MAX_REFUSALS {
            self.0.clear();
        }
        // The retries of later batches may be in flight behind this one.
        self.forget_from(batch);
        self.0.insert(batch);
        false
    }

    /// Drops a producer's refusals.
    pub fn forget(&mut self, id: i64) {
        self.forget_from((id, i16::MIN, i32::MIN));
    }

    fn forget_from(&mut self, first: BatchId) {
        while let Some(&batch) = self.0.range(first..=(first.0, i16::MAX, i32::MAX)).next() {
            self.0.remove(&batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    #[test]
    fn producers_that_never_retry_neither_fill_memory_nor_block_others() {
        let header = |producer| {
            let stamp = ProducerStamp {
                producer,
                epoch: 0,
                sequence: 5,
            };
            BatchHeader::read(&build_batch(&[NewRecord::default()], stamp)).unwrap()
        };
        let mut unknown = UnknownProducers::default();
        for producer in 1..=2 * MAX_REFUSALS as i64 {
            assert!(!unknown.admit(&header(producer)));
            assert!(unknown.0.len() <= MAX_REFUSALS);
            assert_eq!([0, 0].map(|id| unknown.admit(&header(id))), [false, true]);
        }
    }
}
