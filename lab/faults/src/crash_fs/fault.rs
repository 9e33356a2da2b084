//! The disk faults of the power-loss file system: I/O hangs, is slow, runs out of space or returns `EIO`.

use std::time::Duration;

/// A fault on a folder and everything below it. Reads are not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FolderFault {
    /// Writes hang until the fault is healed.
    Hang,
    /// Writes are delayed by this long.
    Slow(Duration),
    /// Only this many bytes are free, and deleting files frees none.
    FreeSpace(u64),
    /// Writes fail with `EIO`.
    Eio,
}
