//! A member's start from its volume: the latest snapshot, and then the log after it.

use std::time::Instant;

use anyhow::{Context, Result};
use quorate_cache_core::aof::{Checkpoint, LogFile, Provenance, Recovered};

use super::Persistence;
use super::folder::{self, Record, SnapshotFolder};
use crate::backends::LogWriter;
use crate::data::Loader;
use crate::progress::StartupProgress;

/// A failure to apply what was read, as opposed to a snapshot that cannot be read.
#[derive(Debug)]
struct NotApplied;

impl std::fmt::Display for NotApplied {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("cannot apply the snapshot")
    }
}

impl Persistence {
    pub(super) fn load(&self, progress: &StartupProgress) -> Result<()> {
        let started = Instant::now();
        let folder = self.folder();
        self.data.begin_load(self.tier_bytes)?;
        let (snapshot, file) = match self.read_volume(&folder, progress)? {
            Some(loaded) => loaded,
            // A new log marks the keys that were loaded so far as incomplete, so the node discards them.
            None => self
                .read_volume(&folder, progress)?
                .context("the emptied folder is damaged")?,
        };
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

    /// Loads the keys. Returns the snapshot's place in the log, and the log; `None` if damaged files were deleted.
    fn read_volume(
        &self,
        folder: &SnapshotFolder,
        progress: &StartupProgress,
    ) -> Result<Option<(Checkpoint, Option<LogFile>)>> {
        let mut loader = Loader::new(&self.data);
        let has_peers = self.membership.is_some();
        let snapshot = match self.load_snapshot(folder, &mut loader, progress) {
            Err(error) if has_peers && !error.is::<NotApplied>() && !self.stop.is_cancelled() => {
                return self.replace_snapshot(folder, &error).map(|()| None);
            }
            loaded => loaded?,
        };
        // A log that was just turned off may still have the latest writes.
        if self.fsync.is_none() && !folder.has_log()? {
            return Ok(Some((snapshot, None)));
        }
        let options = self.log_options.clone();
        let step = progress.begin("replaying its log", Some(options.disk.size(&options.dir)?));
        let recovered = Recovered::open(options, snapshot, |frames| {
            if self.stop.is_cancelled() {
                return Err("the member is stopping".into());
            }
            step.advance(frames.len());
            loader.push(frames).map_err(|error| format!("{error:#}"))
        })?;
        loader.flush()?;
        drop(step);
        let file = match recovered {
            Recovered::Intact(file) => Some(file),
            Recovered::Damaged(log) => self.repair_log(folder, log)?,
        };
        Ok(file.map(|file| (snapshot, Some(file))))
    }

    /// Returns the place in the log that the snapshot has reached.
    fn load_snapshot(
        &self,
        folder: &SnapshotFolder,
        loader: &mut Loader<'_>,
        progress: &StartupProgress,
    ) -> Result<Checkpoint> {
        let Some(snapshot) = folder.latest(&self.stop)? else {
            return Ok(Checkpoint::default());
        };
        let step = progress.begin("loading its snapshot", None);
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
            Record::Frames(frames) => {
                step.advance(frames.len());
                loader.push(frames).context(NotApplied)
            }
            Record::Checkpoint(found) => {
                checkpoint = found;
                Ok(())
            }
        })?;
        loader.flush().context(NotApplied)?;
        // The log's locations may be newer than the snapshot's. Checksums reject wrong ones.
        self.data.begin_load(self.tier_bytes)?;
        self.metrics
            .last_success
            .set(snapshot.summary()?.time as f64);
        Ok(checkpoint)
    }
}
