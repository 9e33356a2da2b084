//! The memory that a partition log holds for producer state and offset indexes, and how it frees some.

use std::sync::Arc;

use super::Log;
use super::index::{INDEX_INTERVAL_BYTES, IndexEntry};
use crate::Millis;

/// The distance between the entries of a thinned index. A read skips at most about this much.
const THIN_INTERVAL_BYTES: u64 = 1 << 20;

impl Log {
    /// The number of idempotent producers that it has state for.
    pub fn producer_count(&self) -> usize {
        self.tail.producers.count()
    }

    /// Drops the state of producers that no longer retry a batch, and returns their number.
    pub fn forget_idle_producers(&mut self, now: Millis) -> usize {
        let before = self.producer_count();
        self.tail.producers.forget_idle(now);
        before - self.producer_count()
    }

    /// The memory of its offset indexes.
    pub fn index_bytes(&self) -> usize {
        let entries: usize = self.segments().map(|it| it.index.entries.len()).sum();
        entries * size_of::<IndexEntry>()
    }

    /// Thins the indexes of closed segments, oldest first, until `wanted` bytes are freed. Returns
    /// the bytes freed. The summary files keep the full indexes.
    pub fn thin_indexes(&mut self, wanted: usize) -> usize {
        let mut freed = 0;
        for segment in self.closed.iter_mut().filter(|it| !it.is_thinned()) {
            if freed >= wanted {
                break;
            }
            let segment = Arc::make_mut(segment);
            freed += segment.index.thin(THIN_INTERVAL_BYTES) * size_of::<IndexEntry>();
            // A batch may follow a removed entry that lay just short of the new interval.
            segment.index_reach = THIN_INTERVAL_BYTES + INDEX_INTERVAL_BYTES;
        }
        freed
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{Batch, NewRecord, ProducerStamp, build_batch};
    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn every_offset_is_readable_through_a_thinned_index() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut log = Log::replace(Arc::new(MemFs::default()), "t".into(), 0, 4 << 20, 0).unwrap();
        while log.bytes() < 9 << 20 {
            let value = vec![0; rng.usize(..90_000)];
            let record = NewRecord {
                value: Some(&value),
                ..NewRecord::default()
            };
            let batch = build_batch(&[record], ProducerStamp::NONE);
            log.append(&Batch::parse(&batch).unwrap(), 1, 0).unwrap();
        }
        let before = log.index_bytes();
        assert_eq!(log.thin_indexes(0), 0);
        assert_eq!(log.thin_indexes(usize::MAX), before - log.index_bytes());
        assert!(log.index_bytes() < before / 4);
        for offset in 0..log.end_offset() {
            let max_bytes = [0, 100_000, 1 << 20, 3 << 19][offset as usize % 4];
            let bytes = log.reader().read(offset, log.end_offset(), max_bytes, true);
            let bytes = bytes.unwrap();
            assert_eq!(Batch::parse(&bytes).unwrap().header.base_offset, offset);
        }
    }
}
