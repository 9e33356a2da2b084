//! The disk space of a RocksDB store. A compaction writes its output before it deletes its input,
//! so it may run only if that output fits beside the flushes that happen meanwhile.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use quorate_store::{FileSystem, RealFs, StateError};
use rocksdb::properties::{
    AGGREGATED_TABLE_PROPERTIES, CUR_SIZE_ALL_MEM_TABLES, PropName, TOTAL_SST_FILES_SIZE,
};
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, ReadOptions};

use crate::error::state_error;
use crate::options::MAX_COMPACTION_BYTES;

/// A compaction rewrites at most the whole store, and only a part of a large one. Its size limit is
/// not strict.
const MAX_OUTPUT_BYTES: u64 = 3 * MAX_COMPACTION_BYTES;
/// Leaves room for the deletes that precede a compaction.
const MAX_HEADROOM_BYTES: u64 = 4 * MAX_COMPACTION_BYTES;
/// Less garbage is not worth rewriting files for.
const MIN_GARBAGE_BYTES: u64 = 4 << 20;
/// The sequence number and type that RocksDB appends to a key.
const KEY_TRAILER_BYTES: usize = 8;

/// Whether a closed store's compactions might not fit.
pub(crate) fn is_short(path: &Path, max_flush_bytes: u64) -> io::Result<bool> {
    let disk = RealFs::open(path)?;
    Ok(disk.available()? < disk.size(Path::new(""))?.min(MAX_OUTPUT_BYTES) + max_flush_bytes)
}

/// Measures and reclaims a store's disk space. It keeps the store open.
#[derive(Clone, Debug)]
pub struct StoreSpace {
    db: Arc<DB>,
    max_flush_bytes: u64,
    is_paused: Arc<AtomicBool>,
    /// The last sequence number at which a scan found no garbage.
    clean_at: Arc<AtomicU64>,
}

impl StoreSpace {
    pub(crate) fn new(db: Arc<DB>, max_flush_bytes: u64, is_paused: bool) -> Self {
        Self {
            db,
            max_flush_bytes,
            is_paused: Arc::new(is_paused.into()),
            clean_at: Arc::default(),
        }
    }

    /// The size of the table files and memtables.
    pub fn bytes(&self) -> u64 {
        self.property(TOTAL_SST_FILES_SIZE) + self.memtable_bytes()
    }

    /// The most that a flush writes.
    pub fn memtable_bytes(&self) -> u64 {
        self.property(CUR_SIZE_ALL_MEM_TABLES)
    }

    /// The free space that clients must leave for compactions.
    pub fn headroom(&self) -> u64 {
        self.bytes().min(MAX_HEADROOM_BYTES)
    }

    /// Pauses background compactions while they might not fit, and resumes them.
    pub fn limit_compactions(&self, free_bytes: u64) -> Result<(), StateError> {
        let pause = !self.any_compaction_fits(free_bytes);
        if pause != self.is_paused.load(Relaxed) {
            let result = self
                .db
                .set_options(&[("disable_auto_compactions", &pause.to_string())]);
            // The option takes effect even if the file that records it cannot be written.
            self.is_paused.store(pause, Relaxed);
            result.map_err(state_error)?;
        }
        Ok(())
    }

    /// Whether enough has been deleted or overwritten for [`Self::reclaim`]. May scan the store.
    pub fn has_garbage(&self) -> Result<bool, StateError> {
        let sequence = self.db.latest_sequence_number();
        if sequence == self.clean_at.load(Relaxed) {
            return Ok(false);
        }
        let stored = self.uncompressed_bytes()?;
        let has_garbage =
            self.live_data_fits(stored.saturating_sub(MIN_GARBAGE_BYTES.max(stored / 100)))?;
        if !has_garbage {
            self.clean_at.store(sequence, Relaxed);
        }
        Ok(has_garbage)
    }

    /// Drops deleted data from the files, while reads and writes continue. Blocks. Does nothing if
    /// that needs more than `free_bytes`.
    pub fn reclaim(&self, free_bytes: u64) -> Result<(), StateError> {
        let room = free_bytes.saturating_sub(self.memtable_bytes());
        // A store that is almost all garbage is compacted even within the space of the ballast.
        let room = room.saturating_sub(self.max_flush_bytes).max(room / 4);
        if self.any_compaction_fits(free_bytes) || self.live_data_fits(room)? {
            self.db.flush().map_err(state_error)?;
            let mut options = CompactOptions::default();
            options.set_exclusive_manual_compaction(false);
            options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
            self.db
                .compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        }
        Ok(())
    }

    fn any_compaction_fits(&self, free_bytes: u64) -> bool {
        self.bytes().min(MAX_OUTPUT_BYTES) + self.max_flush_bytes <= free_bytes
    }

    fn property(&self, name: &PropName) -> u64 {
        self.db.property_int_value(name).ok().flatten().unwrap_or(0)
    }

    fn uncompressed_bytes(&self) -> Result<u64, StateError> {
        let tables = self
            .db
            .property_value(AGGREGATED_TABLE_PROPERTIES)
            .map_err(state_error)?;
        let sizes = tables
            .iter()
            .flat_map(|text| text.split(';'))
            .filter_map(|pair| pair.trim().split_once('='))
            .filter(|(name, _)| matches!(*name, "raw key size" | "raw value size"))
            .filter_map(|(_, value)| value.parse::<u64>().ok());
        Ok(sizes.sum::<u64>() + self.memtable_bytes())
    }

    fn live_data_fits(&self, limit: u64) -> Result<bool, StateError> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let (mut iterator, mut bytes) = (self.db.raw_iterator_opt(options), 0);
        iterator.seek_to_first();
        while let Some((key, value)) = iterator.item().filter(|_| bytes < limit) {
            bytes += (key.len() + KEY_TRAILER_BYTES + value.len()) as u64;
            iterator.next();
        }
        iterator.status().map_err(state_error)?;
        Ok(bytes < limit)
    }
}
