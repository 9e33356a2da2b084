//! What a compaction tracks about transactions. Aborted records are removed. A marker stays while its transaction has records,
//! and then expires like a tombstone.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::{AbortedFilter, Batch, Filtered};

use super::MAX_DECOMPRESSED_BYTES;
use crate::log::Log;
use crate::log::transactions::AbortedTxn;
use crate::{Millis, Offset};

/// The transactions of the log, followed from its first segment.
#[derive(Default)]
pub struct CleanedTransactions {
    pub aborted: AbortedFilter,
    /// The producers whose next marker must stay.
    pub retained: BTreeSet<i64>,
    /// The transaction index of the segments that are not rewritten yet, by marker offset.
    index: BTreeMap<Offset, AbortedTxn>,
}

impl CleanedTransactions {
    pub fn new(log: &Log, limit: Offset) -> Self {
        let index = log.segments().flat_map(|segment| &segment.aborted);
        Self {
            aborted: AbortedFilter::new(log.aborted(0, limit)),
            retained: BTreeSet::new(),
            index: index.map(|one| (one.marker, one.clone())).collect(),
        }
    }

    /// Keeps a marker, gives it a delete horizon, or removes it.
    pub fn filter_marker(
        &mut self,
        batch: &Batch<'_>,
        is_past_horizon: bool,
        horizon: Millis,
    ) -> Filtered {
        if self.retained.remove(&batch.header.producer_id) {
            return Filtered::Unchanged;
        }
        if is_past_horizon {
            self.index.remove(&batch.header.base_offset);
        }
        batch.filter_records(MAX_DECOMPRESSED_BYTES, horizon, |_| !is_past_horizon)
    }

    /// Takes the index of the rewritten segment that ends at this offset.
    pub fn take_index(&mut self, end: Offset) -> Vec<AbortedTxn> {
        let later = self.index.split_off(&end);
        std::mem::replace(&mut self.index, later)
            .into_values()
            .collect()
    }
}
