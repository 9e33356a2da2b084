//! Detects a write-ahead log that has lost synced writes.
//!
//! RocksDB cannot tell corruption from a torn tail. Its default recovery silently drops everything
//! after the first bad record, and its stricter modes refuse some logs after a power loss. So the
//! last synced sequence number is recorded beside the log, and recovery must reach it.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_store::{Disk, Position, RealFs, RecoveryPointFile, StateError};
use rocksdb::{DB, Options};

/// The recovery point of one store.
pub(crate) struct RecoveryPoint {
    file: Mutex<RecoveryPointFile>,
    /// The sequence number that was recorded when the file was opened.
    synced: u64,
}

impl RecoveryPoint {
    /// Opens or creates the file in the store's directory.
    pub fn open(path: &Path) -> Result<Self, StateError> {
        let disk: Disk = Arc::new(RealFs::open(path)?);
        let (file, position) =
            RecoveryPointFile::open(&disk, Path::new("")).map_err(io::Error::other)?;
        Ok(Self {
            file: Mutex::new(file),
            synced: position.map_or(0, |it| it.offset),
        })
    }

    /// Checks a store without changing it. Opening it for writes deletes the damaged log, and with
    /// it the intact records after the damage. Any other error is left for that open to report.
    pub fn check_files(&self, options: &Options, path: &Path) -> Result<(), StateError> {
        if self.synced > 0
            && let Ok(db) = DB::open_for_read_only(options, path, false)
        {
            self.check(&db)?;
        }
        Ok(())
    }

    /// Checks that a recovered store has every synced write.
    pub fn check(&self, db: &DB) -> Result<(), StateError> {
        let (recovered, synced) = (db.latest_sequence_number(), self.synced);
        if recovered < synced {
            return Err(StateError::Corrupt(format!(
                "the write-ahead log in {} is corrupt or truncated: it ends at write {recovered}, but {synced} were synced",
                db.path().display()
            )));
        }
        Ok(())
    }

    /// Records that the writes up to a sequence number are durable.
    pub fn record(&self, sequence: u64) {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        // The writes are durable even if this fails, and an older point is still true.
        _ = file.record(position(sequence));
    }

    /// Durably forgets the recorded point.
    pub fn reset(self) -> Result<(), StateError> {
        let mut file = self
            .file
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        Ok(file.lower(position(0)).map_err(io::Error::other)?)
    }
}

fn position(offset: u64) -> Position {
    Position { segment: 0, offset }
}
