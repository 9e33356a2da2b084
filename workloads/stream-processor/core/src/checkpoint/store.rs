//! The storage of checkpoint files.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

/// No checkpoint file is larger.
pub const MAX_FILE_BYTES: usize = 5 << 20;

/// Immutable files, whose names consist of ASCII letters, digits and `-`. Calls block, and fail
/// after a timeout. `holder` names the member whose volume has the file. It is empty if the store
/// is shared.
pub trait CheckpointStore {
    /// Creates or replaces a file atomically. It is durable when the call returns.
    fn put(&self, holder: &str, name: &str, content: Bytes) -> io::Result<()>;
    /// Reads a file. [`io::ErrorKind::NotFound`] means that the holder answered and lacks it.
    fn get(&self, holder: &str, name: &str) -> io::Result<Bytes>;
    /// The files on this member's volume, or in the shared store.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Deletes one of the listed files, which may no longer exist.
    fn delete(&self, name: &str) -> io::Result<()>;
}

/// A shared store in memory.
#[derive(Debug, Default)]
pub struct MemoryCheckpoints {
    files: Mutex<BTreeMap<String, Bytes>>,
    /// Makes every deletion fail, as in a bucket whose policy denies them.
    pub refuses_deletions: bool,
}

impl MemoryCheckpoints {
    /// The files by name.
    pub fn files(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.files.lock().expect("no holder of the lock panics")
    }
}

impl CheckpointStore for MemoryCheckpoints {
    fn put(&self, _: &str, name: &str, content: Bytes) -> io::Result<()> {
        self.files().insert(name.into(), content);
        Ok(())
    }

    fn get(&self, _: &str, name: &str) -> io::Result<Bytes> {
        self.files()
            .get(name)
            .cloned()
            .ok_or(io::ErrorKind::NotFound.into())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files().keys().cloned().collect())
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        if self.refuses_deletions {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.files().remove(name);
        Ok(())
    }
}
