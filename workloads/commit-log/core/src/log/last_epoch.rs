//! The `last-epoch` file: the leader epoch of the last record of a log whose records are all deleted.
//!
//! An election after a power loss compares the logs by their last epochs, and recovery finds none in
//! such a log. It is a file of its own, because older releases ignore that.

use std::path::{Path, PathBuf};

use quorate_store::{FileSystem, LogError};

use crate::{Offset, document};

quorate_kafka::message! {
    /// The last record of a log.
    struct LastEpoch {
        /// Its leader epoch.
        epoch: i32,
        /// The offset after it. The file says nothing about a log with another end.
        end: i64,
    }
}

fn path(dir: &Path) -> PathBuf {
    dir.join("last-epoch")
}

impl LastEpoch {
    /// Replaces the file durably.
    pub fn write(&self, disk: &dyn FileSystem, dir: &Path) -> Result<(), LogError> {
        document::write(disk, &path(dir), self)
    }

    /// The last epoch of the empty log that ends at `end`, if it was stored. A damaged file does not
    /// take the log offline, because elections also order a log without its epoch.
    pub fn read(disk: &dyn FileSystem, dir: &Path, end: Offset) -> Result<Option<i32>, LogError> {
        let found = match document::read::<Self>(disk, &path(dir)) {
            Err(error) if error.is_damage() => None,
            found => found?,
        };
        Ok(found.filter(|it| it.end == end).map(|it| it.epoch))
    }
}
