//! Where a member's keys are in its data directory.
//!
//! A node shares that directory with its Raft member. That has a `snapshots` folder of its own,
//! distrusts files that precede its identity, and quarantines all but [`BLOBS_DIR`] when it leaves
//! its group. The keys must outlast that.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quorate_multi_raft_core::BLOBS_DIR;

use super::folder::ignore_missing;
use crate::backends::TierFile;
use crate::settings::Mode;

const RAFT_IDENTITY: &str = "identity";

/// The folder of the snapshots and the log.
pub fn keys_dir(data_dir: &Path, mode: Mode) -> PathBuf {
    data_dir.join(if mode == Mode::Standalone {
        "snapshots"
    } else {
        BLOBS_DIR
    })
}

/// Moves the keys of a former standalone member. Call it before the Raft member starts.
pub fn adopt_standalone_keys(data_dir: &Path) -> io::Result<()> {
    if data_dir.join(RAFT_IDENTITY).try_exists()? || data_dir.join(BLOBS_DIR).try_exists()? {
        return Ok(());
    }
    ignore_missing(fs::remove_file(data_dir.join(TierFile::NAME)))?;
    ignore_missing(fs::rename(
        keys_dir(data_dir, Mode::Standalone),
        data_dir.join(BLOBS_DIR),
    ))?;
    File::open(data_dir)?.sync_all()
}
