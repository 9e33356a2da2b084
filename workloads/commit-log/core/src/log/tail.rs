//! The state at the end of a partition log: active segment, leader epochs and producer state. Appends and recovery update it
//! through the same code. A closed segment has a snapshot of it in a summary file, so recovery need not scan the segment.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use quorate_kafka::{Batch, BatchHeader, Marker};
use quorate_store::{FileSystem, LogError};

use super::epochs::{EpochEntry, LeaderEpochCache};
use super::index::Index;
use super::producers::{Producer, ProducerStates};
use super::segment::Segment;
use super::transactions::{AbortedTxn, Transactions};
use crate::planted::planted;
use crate::{Millis, Offset, document};

quorate_kafka::message! {
    /// A snapshot of the log state at the end of a segment.
    struct Summary {
        /// The segment's size in bytes.
        bytes: i64,
        /// The offset after its last record.
        end: i64,
        /// Its index.
        index: Index,
        /// All epochs up to then.
        epochs: Vec<EpochEntry>,
        /// The idempotent producer state up to then.
        producers: Vec<Producer>,
        /// The transaction state up to then.
        transactions: Transactions [4..],
        /// Its transaction index.
        aborted: Vec<AbortedTxn> [4..],
    }
}

impl Summary {
    /// Reads a segment's summary if it matches the file length. A missing or corrupt summary only costs a scan.
    pub fn read(disk: &dyn FileSystem, dir: &Path, base: Offset, bytes: u64) -> Option<Self> {
        let found = document::read::<Self>(disk, &path(dir, base));
        let found = found.ok().flatten();
        found.filter(|known| known.bytes as u64 == bytes)
    }

    /// Writes the summary file.
    pub fn write(&self, disk: &dyn FileSystem, dir: &Path, base: Offset) -> Result<(), LogError> {
        document::write(disk, &path(dir, base), self)
    }

    /// The last offsets of the batches in the idempotent producer state.
    pub fn producer_batch_offsets(&self) -> BTreeSet<Offset> {
        let batches = self.producers.iter().flat_map(|producer| &producer.sent);
        batches.map(|batch| batch.offset).collect()
    }

    /// Adapts the summary to a compacted segment with the same end offset.
    pub fn for_segment(self, segment: &Segment) -> Self {
        Self {
            bytes: segment.bytes as i64,
            index: segment.index.clone(),
            aborted: segment.aborted.clone(),
            ..self
        }
    }
}

/// The log state after the last batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tail {
    /// The active segment.
    pub segment: Segment,
    /// The log end offset.
    pub end: Offset,
    /// The leader epoch cache.
    pub epochs: LeaderEpochCache,
    /// The idempotent producer state.
    pub producers: ProducerStates,
    /// The transaction state.
    pub transactions: Transactions,
}

fn path(dir: &Path, base: Offset) -> PathBuf {
    dir.join(format!("{base:020}.summary"))
}

impl Tail {
    /// The state of an empty log that starts at this offset.
    pub fn new(first: Offset) -> Self {
        Self {
            segment: Segment::new(first),
            end: first,
            epochs: LeaderEpochCache::default(),
            producers: ProducerStates::default(),
            transactions: Transactions::default(),
        }
    }

    /// Updates the state for an appended batch.
    pub fn append(&mut self, header: &BatchHeader, marker: Option<Marker>, now: Millis) {
        self.segment.index.append(self.segment.bytes, header);
        self.segment.bytes += header.length as u64;
        self.epochs.assign(header.leader_epoch, header.base_offset);
        self.producers.update(header, now);
        if let Some(marker) = marker {
            self.producers
                .set_coordinator_epoch(marker.producer, marker.coordinator_epoch);
            self.segment
                .aborted
                .extend(self.transactions.end(header, marker.commits));
        } else if header.is_transactional() {
            self.transactions.write(header);
        }
        self.end = header.last_offset() + 1;
    }

    /// Validates and applies a batch during recovery.
    pub fn recover_batch(&mut self, batch: &Batch<'_>, now: Millis) -> ControlFlow<String> {
        let header = &batch.header;
        if header.base_offset != self.end {
            let reason = format!("found offset {}, expected {}", header.base_offset, self.end);
            return ControlFlow::Break(reason);
        }
        let epoch = self.epochs.0.last().map_or(0, |last| last.epoch);
        if header.leader_epoch < epoch {
            let reason = format!(
                "leader epoch {} follows the higher epoch {epoch}",
                header.leader_epoch
            );
            return ControlFlow::Break(reason);
        }
        self.append(header, Marker::of(batch), now);
        ControlFlow::Continue(())
    }

    /// Starts a new active segment and returns the old one.
    pub fn roll(&mut self) -> Segment {
        self.segment.index.entries.shrink_to_fit();
        std::mem::replace(&mut self.segment, Segment::new(self.end))
    }

    /// Writes the active segment's summary.
    pub fn write_summary(&self, disk: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
        self.summary().write(disk, dir, self.segment.base)
    }

    /// The active segment's summary.
    pub fn summary(&self) -> Summary {
        Summary {
            bytes: self.segment.bytes as i64,
            end: self.end,
            index: self.segment.index.clone(),
            epochs: self.epochs.0.clone(),
            producers: self.producers.to_vec(),
            transactions: self.transactions.clone(),
            aborted: self.segment.aborted.clone(),
        }
    }

    /// Loads the state from the segment's summary if the file length matches. Returns whether it did.
    pub fn load_summary(&mut self, disk: &dyn FileSystem, dir: &Path, bytes: u64) -> bool {
        let Some(known) = Summary::read(disk, dir, self.segment.base, bytes) else {
            return false;
        };
        self.apply_summary(known);
        true
    }

    /// Adopts the state of a summary of the active segment.
    pub fn apply_summary(&mut self, known: Summary) {
        self.segment.bytes = known.bytes as u64;
        self.segment.index = known.index;
        self.end = known.end;
        self.transactions = known.transactions;
        if !planted!(AbortsForgottenAtRestart) {
            self.segment.aborted = known.aborted;
        }
        self.epochs = LeaderEpochCache(known.epochs);
        self.producers = known.producers.into();
    }
}

/// Deletes a segment's summary.
pub fn remove_summary(disk: &dyn FileSystem, dir: &Path, base: Offset) -> std::io::Result<()> {
    disk.remove(&path(dir, base))
}
