//! The local RocksDB with keyed state. It holds only what checkpoints have too, so a corrupt one is
//! deleted and loaded again.

use std::fs;
use std::path::Path;

use quorate_rocks::{RocksOptions, RocksStore};
use quorate_store::StateError;

const STORE: &str = "keyed-state";
/// A file that makes the next start delete the store. It outlives a deletion that a crash interrupts.
const CORRUPT_MARKER: &str = "keyed-state.corrupt";

pub fn open(data_dir: &Path, options: &RocksOptions) -> Result<RocksStore, StateError> {
    let (store, marker) = (data_dir.join(STORE), data_dir.join(CORRUPT_MARKER));
    if !marker.try_exists()? {
        match RocksStore::open(&store, options) {
            Err(StateError::Corrupt(cause)) => mark_corrupt(data_dir, &cause)?,
            result => return result,
        }
    }
    if store.try_exists()? {
        fs::remove_dir_all(&store)?;
    }
    fs::remove_file(marker)?;
    RocksStore::open(&store, options)
}

pub fn mark_corrupt(data_dir: &Path, cause: &str) -> std::io::Result<()> {
    tracing::error!(
        cause,
        "the local state is corrupt, and will be loaded from the checkpoint"
    );
    fs::write(data_dir.join(CORRUPT_MARKER), "")
}
