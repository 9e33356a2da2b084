//! The disk space of a RocksDB store: its size, and manual compaction.

use std::sync::Arc;

use quorate_store::StateError;
use rocksdb::properties::{CUR_SIZE_ALL_MEM_TABLES, TOTAL_SST_FILES_SIZE};
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

use crate::error::state_error;

/// Measures and reclaims a store's disk space. It keeps the store open.
#[derive(Clone, Debug)]
pub struct StoreSpace(pub(crate) Arc<DB>);

impl StoreSpace {
    /// The size of the table files and memtables.
    pub fn bytes(&self) -> u64 {
        let value = |name| self.0.property_int_value(name).ok().flatten().unwrap_or(0);
        value(TOTAL_SST_FILES_SIZE) + value(CUR_SIZE_ALL_MEM_TABLES)
    }

    /// Drops deleted data from the files, while reads and writes continue. Blocks. If the live data
    /// exceeds `free_bytes`, it only flushes, which lets RocksDB compact file by file.
    pub fn reclaim(&self, free_bytes: u64) -> Result<(), StateError> {
        self.0.flush().map_err(state_error)?;
        if self.bytes() < free_bytes || self.live_data_fits(free_bytes)? {
            let mut options = CompactOptions::default();
            options.set_exclusive_manual_compaction(false);
            options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
            self.0
                .compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        }
        Ok(())
    }

    fn live_data_fits(&self, limit: u64) -> Result<bool, StateError> {
        let (mut iterator, mut bytes) = (self.0.raw_iterator(), 0);
        iterator.seek_to_first();
        while let Some((key, value)) = iterator.item().filter(|_| bytes < limit) {
            bytes += (key.len() + value.len()) as u64;
            iterator.next();
        }
        iterator.status().map_err(state_error)?;
        Ok(bytes < limit)
    }
}
