//! A partition's transaction state: the open transactions, which bound the last stable offset (LSO), and the aborted ones, which
//! `read_committed` consumers skip.

use std::collections::BTreeMap;

use quorate_kafka::BatchHeader;

use crate::Offset;

/// The marker offset of an open transaction.
const OPEN: Offset = Offset::MAX;

quorate_kafka::message! {
    /// The transactions that may hold back the LSO.
    struct Transactions {
        /// The first offset of each open transaction, by producer id.
        open: BTreeMap<i64, i64>,
        /// The marker offset by first offset, for transactions that are open or whose marker may still be truncated.
        unstable: BTreeMap<i64, i64>,
    }

    /// An entry of a segment's transaction index.
    struct AbortedTxn {
        /// The producer id.
        producer: i64,
        /// The offset of its first record.
        first: i64,
        /// The offset of its marker.
        marker: i64,
        /// All transactions that end later begin at or after this offset.
        stable: i64,
    }
}

impl Transactions {
    /// Applies a transactional batch with records.
    pub fn write(&mut self, header: &BatchHeader) {
        let first = self
            .open
            .entry(header.producer_id)
            .or_insert(header.base_offset);
        self.unstable.insert(*first, OPEN);
    }

    /// Applies a marker. Returns the index entry if it aborts a transaction.
    pub fn end(&mut self, header: &BatchHeader, commits: bool) -> Option<AbortedTxn> {
        let (producer, marker) = (header.producer_id, header.base_offset);
        let first = self.open.remove(&producer)?;
        self.unstable.insert(first, marker);
        (!commits).then(|| AbortedTxn {
            producer,
            first,
            marker,
            stable: self.open.values().copied().min().unwrap_or(marker),
        })
    }

    /// The LSO at this high watermark.
    pub fn last_stable(&self, high_watermark: Offset) -> Offset {
        let mut begun = self.unstable.range(..high_watermark);
        begun
            .find(|(_, marker)| **marker >= high_watermark)
            .map_or(high_watermark, |(first, _)| *first)
    }

    /// Forgets the leading transactions whose markers are committed.
    pub fn stabilize(&mut self, high_watermark: Offset) {
        while let Some(oldest) = self
            .unstable
            .first_entry()
            .filter(|one| *one.get() < high_watermark)
        {
            oldest.remove();
        }
    }
}
