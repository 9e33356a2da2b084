//! Transaction markers (control batches), and the filter with which a reader skips aborted batches.

use std::collections::BTreeSet;

use crate::apis::AbortedTransaction;
use crate::batch::{Batch, CONTROL, TRANSACTIONAL};
use crate::builder::{NewRecord, ProducerStamp, build};

/// The isolation level that hides open and aborted transactions.
pub const READ_COMMITTED: i8 = 1;

crate::message! {
    /// The end of a transaction in one partition.
    #[derive(Copy)]
    struct Marker {
        /// The producer id.
        producer: i64,
        /// The producer epoch. Batches with a lower one are rejected afterwards.
        epoch: i16,
        /// Whether the transaction is committed.
        commits: bool,
        /// The leader epoch of the coordinator's partition.
        coordinator_epoch: i32,
    }
}

impl Marker {
    /// Encodes the control batch. Key and value each start with a 16-bit version.
    #[must_use]
    pub fn batch(&self, timestamp: i64) -> Vec<u8> {
        let key = [0, 0, 0, u8::from(self.commits)];
        let value = [&[0, 0][..], &self.coordinator_epoch.to_be_bytes()].concat();
        let record = NewRecord {
            timestamp,
            key: Some(&key),
            value: Some(&value),
        };
        let stamp = ProducerStamp {
            producer: self.producer,
            epoch: self.epoch,
            sequence: -1,
        };
        build(&[record], stamp, TRANSACTIONAL | CONTROL)
    }

    /// Decodes a control batch; `None` for any other batch.
    #[must_use]
    pub fn of(batch: &Batch<'_>) -> Option<Self> {
        if !batch.header.is_control() {
            return None;
        }
        let record = batch.records().next()?.ok()?;
        let [_, _, 0, kind @ (0 | 1), ..] = record.key? else {
            return None;
        };
        Some(Self {
            producer: batch.header.producer_id,
            epoch: batch.header.producer_epoch,
            commits: *kind == 1,
            coordinator_epoch: i32::from_be_bytes(*record.value?.get(2..)?.first_chunk()?),
        })
    }
}

/// Recognizes the batches of aborted transactions. It must see every batch of a range, in order.
#[derive(Clone, Debug, Default)]
pub struct AbortedFilter {
    /// The transactions that have not begun yet, the earliest last.
    upcoming: Vec<AbortedTransaction>,
    producers: BTreeSet<i64>,
}

impl AbortedFilter {
    /// A filter for a range that these aborted transactions overlap.
    #[must_use]
    pub fn new(mut upcoming: Vec<AbortedTransaction>) -> Self {
        upcoming.sort_by_key(|one| std::cmp::Reverse(one.first_offset));
        Self {
            upcoming,
            producers: BTreeSet::new(),
        }
    }

    /// Whether an application may see the next batch: it is neither a marker nor aborted.
    pub fn is_visible(&mut self, batch: &Batch<'_>) -> bool {
        let header = &batch.header;
        while let Some(begun) = self
            .upcoming
            .pop_if(|one| one.first_offset <= header.last_offset())
        {
            self.producers.insert(begun.producer);
        }
        if header.is_control() {
            self.producers.remove(&header.producer_id);
            return false;
        }
        !(header.is_transactional() && self.producers.contains(&header.producer_id))
    }
}
