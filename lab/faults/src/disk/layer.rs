//! A hook in the fault-injecting FUSE file system: a test can intercept writes and syncs, for example to simulate power loss.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{FallocateFlags, fallocate};

use super::fault::FaultEffect;

/// Intercepts file operations, for example to simulate power loss. The defaults pass through. Paths are relative to the mount
/// point.
pub trait Layer: Debug + Send + Sync {
    /// The layer's own fault for an operation, named as in Chaos Mesh.
    fn effect(&self, _path: &Path, _method: &str) -> Option<FaultEffect> {
        None
    }

    /// Called after an operation's delay, on its own thread. It may block.
    fn after_delay(&self, _path: &Path) {}

    /// `pwrite(2)`.
    fn write(&self, _path: &Path, file: &Arc<File>, offset: u64, data: &[u8]) -> io::Result<()> {
        file.write_all_at(data, offset)
    }

    /// `ftruncate(2)`.
    fn set_len(&self, _path: &Path, file: &Arc<File>, len: u64) -> io::Result<()> {
        file.set_len(len)
    }

    /// `fallocate(2)`.
    fn allocate(
        &self,
        _path: &Path,
        file: &Arc<File>,
        mode: FallocateFlags,
        offset: u64,
        len: u64,
    ) -> io::Result<()> {
        Ok(fallocate(file, mode, offset, len)?)
    }

    /// `fsync(2)` or `fdatasync(2)`, of a file or a folder.
    fn sync(&self, file: &File, data_only: bool) -> io::Result<()> {
        match data_only {
            true => file.sync_data(),
            false => file.sync_all(),
        }
    }

    /// The total and the free bytes, if they differ from those of the underlying file system.
    fn space(&self, _path: &Path) -> Option<(u64, u64)> {
        None
    }
}

/// The layer that changes nothing.
#[derive(Debug)]
pub(super) struct Passthrough;

impl Layer for Passthrough {}
