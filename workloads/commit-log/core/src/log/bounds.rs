//! The `bounds` file: a partition log's start offset and newest segment. Without it, a lost first or last segment would look like
//! a shorter log. The newest segment is recorded after its file exists, and the start offset before files are deleted.

use std::path::{Path, PathBuf};

use quorate_store::{FileSystem, LogError};

use crate::document;

quorate_kafka::message! {
    /// The bounds of a log.
    struct Bounds {
        /// The log start offset.
        start: i64,
        /// The base offset of a segment that is known to exist. All earlier segments are sealed.
        newest: i64,
        /// The cleaner checkpoint: the log is compacted below this offset.
        cleaned: i64 [3..],
        /// Tombstones below this offset may have been removed.
        tombstone_horizon: i64 [3..],
    }
}

fn path(dir: &Path) -> PathBuf {
    dir.join("bounds")
}

impl Bounds {
    /// Replaces the file durably. This also syncs the log's directory.
    pub fn write(&self, disk: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
        document::write(disk, &path(dir), self)
    }

    /// Reads the file, which every created log must have.
    pub fn read(disk: &dyn FileSystem, dir: &Path) -> Result<Self, LogError> {
        let found = document::read(disk, &path(dir))?;
        found.ok_or_else(|| LogError::Corrupt {
            file: path(dir).display().to_string(),
            offset: 0,
            why: "the file is missing".into(),
        })
    }
}
