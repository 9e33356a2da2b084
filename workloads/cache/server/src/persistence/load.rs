//! A member's start from its volume: the latest snapshot, and then the log after it.

use std::time::Instant;

use anyhow::{Context, Result};
use quorate_cache_core::aof::{Checkpoint, LogFile, Provenance};

use super::Persistence;
use super::folder::{self, Record, SnapshotFolder};
use crate::backends::LogWriter;
use crate::data::Loader;

impl Persistence {
    pub(super) fn load(&self) -> Result<()> {
        let started = Instant::now();
        let folder = self.folder();
        let mut loader = Loader::new(&self.data);
        self.data.begin_load(self.tier_bytes)?;
        let snapshot = self.load_snapshot(&folder, &mut loader)?;
        let mut file = None;
        // A log that was just turned off may still have the latest writes.
        if self.fsync.is_some() || folder.has_log()? {
            let replay = |frames: &[u8]| {
                if self.stop.is_cancelled() {
                    return Err("the member is stopping".into());
                }
                loader.push(frames).map_err(|error| format!("{error:#}"))
            };
            file = Some(LogFile::open(self.log_options.clone(), snapshot, replay)?);
        }
        loader.flush()?;
        let evicted = self.data.end_load()?;
        self.data.configure(self.schedule.interval, self.fsync)?;
        tracing::info!(
            seconds = started.elapsed().as_secs_f64(),
            evicted,
            "loaded the keys"
        );

        let mut end = file.as_ref().map_or(snapshot, LogFile::end);
        if self.membership.is_none() {
            end.provenance = Provenance::Standalone;
        } else if evicted > 0 {
            end.provenance = end.provenance.diverged();
        }
        if let Some(file) = file.filter(|_| self.fsync.is_some()) {
            let writer = LogWriter::start(
                file,
                self.log_options.clone(),
                snapshot,
                self.volume.free_space(),
                self.metrics.log_failures.clone(),
            )?;
            self.data
                .start_log(self.log.get_or_init(|| writer).clone(), end)?;
            if evicted > 0 {
                // Deleting an evicted key logs nothing, so it could return from the old files.
                // The status reports a failure, and the schedule repeats the attempt.
                let _ = self.save(&folder);
            }
        }
        self.data.serve(end.provenance)
    }

    /// Returns the place in the log that the snapshot has reached.
    fn load_snapshot(
        &self,
        folder: &SnapshotFolder,
        loader: &mut Loader<'_>,
    ) -> Result<Checkpoint> {
        let Some(snapshot) = folder.latest(&self.stop)? else {
            return Ok(Checkpoint::default());
        };
        let mut checkpoint = Checkpoint {
            generation: folder
                .numbers()?
                .pop()
                .context("the snapshot has disappeared")?,
            sequence: 0,
            provenance: Provenance::Standalone,
        };
        folder::read(&snapshot, &mut |record| match record {
            Record::Header { .. } if self.tier.is_none() => Ok(()),
            Record::Header { tier_bytes } => self.data.begin_load(tier_bytes),
            Record::Frames(frames) => loader.push(frames),
            Record::Checkpoint(found) => {
                checkpoint = found;
                Ok(())
            }
        })?;
        loader.flush()?;
        // The log's locations may be newer than the snapshot's. Checksums reject wrong ones.
        self.data.begin_load(self.tier_bytes)?;
        self.metrics
            .last_success
            .set(snapshot.summary()?.time as f64);
        Ok(checkpoint)
    }
}
