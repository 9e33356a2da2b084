//! Saves snapshots: on schedule, on request and at the shutdown.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_cache_core::aof::DiskState;
use quorate_server_base::fault_hooks::unix_time;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::Persistence;
use super::folder::{Record, SnapshotFolder};
use super::schedule::Attempt;
use crate::backends::LogWriter;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A snapshot gives up rather than take this space from the log and the Raft member. It is less
/// than what releases the ballast.
const MIN_FREE_BYTES: u64 = 16 << 20;

impl Persistence {
    pub(super) async fn save_regularly(self: Arc<Self>) -> Result<()> {
        let started = Instant::now();
        let mut saved_sequence = 0;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let saves = self.data.saves().await?;
            let last = Attempt {
                age: saves.last_end.unwrap_or(started).elapsed(),
                duration: saves.last_duration.unwrap_or_default(),
                has_failed: saves.has_failed,
            };
            let (sequence, log_bytes) = self.log.get().map_or((0, 0), |log| {
                let status = log.status.borrow();
                (status.committed, status.bytes)
            });
            let may_heal_log = match self.log.get().map(LogWriter::disk) {
                Some(DiskState::Failed) => true,
                Some(DiskState::Full) => sequence != saved_sequence,
                Some(DiskState::Healthy) | None => false,
            };
            self.metrics.log_bytes.set(log_bytes as f64);
            if saves.is_requested || self.schedule.is_due(last, log_bytes, may_heal_log) {
                saved_sequence = sequence;
                let this = Arc::clone(&self);
                // It reports its own failure.
                let _ = spawn_blocking(move || this.save(&this.folder())).await?;
            }
        }
    }

    /// Makes all writes durable, after the drain.
    pub async fn shut_down(self: Arc<Self>) -> Result<()> {
        if self.is_loading() {
            return Ok(());
        }
        spawn_blocking(move || {
            self.data.stop_writes()?;
            let closed = self.log.get().map(LogWriter::close);
            if self.membership.is_some() {
                closed.context("a node has a log")??;
                self.store_final_position();
                return Ok(());
            }
            // This snapshot replaces the log, so that a release without one finds all keys.
            let saved = self.save_with(&self.folder(), &CancellationToken::new(), None);
            match closed {
                Some(closed) => saved.or(closed),
                None => saved.context("the writes since the previous snapshot are lost"),
            }
        })
        .await?
    }

    pub(super) fn save(&self, folder: &SnapshotFolder) -> Result<()> {
        self.save_with(folder, &self.stop, self.log.get())
    }

    /// Saves a snapshot that `log` continues, and reports the result.
    fn save_with(
        &self,
        folder: &SnapshotFolder,
        stop: &CancellationToken,
        log: Option<&LogWriter>,
    ) -> Result<()> {
        let time = unix_time();
        let started = Instant::now();
        self.data.on_save_started()?;
        let saved = self.write_snapshot(folder, stop, log);
        match &saved {
            Ok(()) => {
                let seconds = started.elapsed().as_secs_f64();
                tracing::info!(seconds, "saved a snapshot");
                self.metrics.duration.set(seconds);
                self.metrics.last_success.set(time.as_secs_f64());
                self.snapshot_error.send_replace(None);
            }
            Err(_) if stop.is_cancelled() => {}
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(error, "a snapshot failed");
                self.metrics.failures.inc();
                self.snapshot_error.send_replace(Some(error));
            }
        }
        self.data.on_save_ended(saved.is_ok()).and(saved)
    }

    fn write_snapshot(
        &self,
        folder: &SnapshotFolder,
        stop: &CancellationToken,
        log: Option<&LogWriter>,
    ) -> Result<()> {
        let mut continued = None;
        folder.replace(stop, |sink| {
            let tier_bytes = self.tier_bytes;
            Record::Header { tier_bytes }.write(sink)?;
            let end = self.data.save(&mut |frames| {
                ensure!(
                    log.is_none() || self.log_options.disk.available()? >= MIN_FREE_BYTES,
                    "no space is left for it; delete keys or enlarge the volume"
                );
                Record::Frames(frames).write(sink)
            })?;
            continued = log.zip(end.log);
            if let Some((_, checkpoint)) = continued {
                Record::Checkpoint(checkpoint).write(sink)?;
            }
            let tier = self.tier.as_ref();
            tier.map_or(Ok(()), |tier| tier.sync(end.tier))
                .context("cannot sync the tier")
        })?;
        match continued {
            Some((log, checkpoint)) => log.compact(checkpoint),
            None => folder.remove_log()?,
        }
        Ok(())
    }
}
