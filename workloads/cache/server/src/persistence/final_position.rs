//! Stores a node's [`FinalPosition`] beside its log. A failure is not fatal: without the record,
//! only a member of the in-sync set can replace a damaged copy.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};

use anyhow::Result;
use quorate_cache_core::cluster::member::FinalPosition;

use super::Persistence;

pub(super) const FILE: &str = "final-position";

impl Persistence {
    /// Call it after the log is closed. It blocks.
    pub(super) fn store_final_position(&self) {
        let store = || -> Result<()> {
            if let Some(record) = self.data.final_position()? {
                // The checksum rejects a torn write.
                let mut file = File::create(&self.final_position_file)?;
                file.write_all(&record.encode())?;
                file.sync_all()?;
                File::open(self.final_position_file.with_file_name("."))?.sync_all()?;
            }
            Ok(())
        };
        if let Err(error) = store() {
            tracing::warn!(%error, "cannot store the final replication position");
            self.metrics.failures.inc();
        }
    }

    pub(super) fn read_final_position(&self) -> Option<FinalPosition> {
        let read = || -> Result<Option<FinalPosition>> {
            match fs::read(&self.final_position_file) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                bytes => Ok(Some(FinalPosition::decode(&bytes?)?)),
            }
        };
        read().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the final replication position");
            self.metrics.failures.inc();
            None
        })
    }
}
