//! Writes and removes large files in steps.
//!
//! On a journaling file system, the WAL's fsync can wait for another file's fsync or removal. For a
//! whole snapshot that takes seconds, and every client would wait too.

use std::io;
use std::path::Path;

use quorate_store::{File, FileSystem};

const SYNC_STEP_BYTES: u64 = 4 << 20;
const REMOVE_STEP_BYTES: u64 = 64 << 20;

/// Syncs the file if the write of `len` bytes at `offset` has completed a step.
pub(crate) fn sync_if_due(file: &mut dyn File, offset: u64, len: usize) -> io::Result<()> {
    if offset / SYNC_STEP_BYTES == (offset + len as u64) / SYNC_STEP_BYTES {
        return Ok(());
    }
    file.sync()
}

/// Removes a file, if there is one. A crash may leave a prefix of it.
pub(crate) fn remove(disk: &dyn FileSystem, path: &Path) -> io::Result<()> {
    let mut len = disk.size(path)?;
    if len > REMOVE_STEP_BYTES {
        let mut file = disk.open(path)?;
        while len > REMOVE_STEP_BYTES {
            len -= REMOVE_STEP_BYTES;
            file.set_len(len)?;
            file.sync()?;
        }
    }
    disk.remove(path)
}
