//! The persistence of a standalone member: it loads its latest snapshot at the start, and saves one at an interval and on shutdown.
//!
//! A backup is a copy of a new snapshot, so that a slow store never holds up writes. A restore copies it back.

mod folder;
mod metrics;

use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_member_runtime::Member;
use quorate_member_runtime::backup::{Backups, Sink, Snapshot};
use quorate_server_base::fault_hooks::unix_time;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use self::folder::{Record, SnapshotFolder, ignore_missing};
use crate::backends::TierFile;
use crate::data::{SnapshotHandle, SnapshotReceiver, snapshot_channel};
use crate::settings::MemberSettings;

pub use metrics::SnapshotMetrics;

/// The longest pause after a failed snapshot.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// What the member's status says about persistence.
#[derive(Clone, PartialEq, Eq)]
pub enum PersistenceState {
    Loading,
    Healthy,
    /// The latest snapshot failed for this reason.
    Failing(String),
}

pub struct Persistence {
    /// Locked while a snapshot is written or read.
    folder: Mutex<SnapshotFolder>,
    data: SnapshotHandle,
    tier: Option<Arc<TierFile>>,
    tier_bytes: u64,
    interval: Duration,
    metrics: SnapshotMetrics,
    stop: CancellationToken,
    pub state: watch::Sender<PersistenceState>,
}

impl Persistence {
    /// `None` if persistence is off. Files that the settings no longer need are deleted, so that old values cannot return later.
    pub fn open(
        member: &Member,
        settings: &MemberSettings,
        tier: Option<Arc<TierFile>>,
    ) -> Result<Option<(Arc<Self>, SnapshotReceiver)>> {
        let Some(data_dir) = &settings.data_dir else {
            return Ok(None);
        };
        if tier.is_none() {
            ignore_missing(fs::remove_file(data_dir.join(TierFile::NAME)))?;
        }
        if settings.snapshot_interval_seconds == 0 {
            ignore_missing(fs::remove_dir_all(data_dir.join(SnapshotFolder::NAME)))?;
            return Ok(None);
        }
        let (data, receiver) = snapshot_channel();
        let persistence = Self {
            folder: SnapshotFolder::create(data_dir)?.into(),
            data,
            tier,
            tier_bytes: settings.tier_bytes,
            interval: Duration::from_secs(settings.snapshot_interval_seconds.into()),
            metrics: SnapshotMetrics::new(&member.registry)?,
            stop: member.stop.clone(),
            state: watch::Sender::new(PersistenceState::Loading),
        };
        Ok(Some((persistence.into(), receiver)))
    }

    fn folder(&self) -> MutexGuard<'_, SnapshotFolder> {
        self.folder.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`SnapshotFolder::id`]. A full volume must not keep the member from starting.
    pub fn data_id(&self) -> Option<String> {
        let id = self.folder().id();
        id.inspect_err(|error| {
            tracing::warn!(%error, "cannot identify the snapshot folder");
            self.metrics.failures.inc();
        })
        .ok()
    }

    /// Restores a pending backup to an empty volume, loads the latest snapshot and starts the schedule.
    pub async fn start(self: Arc<Self>, backups: &Backups) -> Result<()> {
        if backups.is_restore_pending()? && self.folder().numbers()?.is_empty() {
            let this = Arc::clone(&self);
            backups
                .restore(move |backup| {
                    this.folder()
                        .replace(&this.stop, |sink| folder::copy(backup, sink))
                })
                .await;
        }
        // An empty snapshot would take the place of the backup at the next start.
        ensure!(!self.stop.is_cancelled(), "the member is stopping");
        let this = Arc::clone(&self);
        spawn_blocking(move || this.load()).await?.with_context(|| {
            format!("cannot load the snapshot in {} (to start empty, delete that folder or the member's volume)", self.folder().0.display())
        })?;
        self.state.send_replace(PersistenceState::Healthy);
        tokio::spawn(
            self.stop
                .clone()
                .run_until_cancelled_owned(self.save_regularly()),
        );
        Ok(())
    }

    fn load(&self) -> Result<()> {
        if let Some(snapshot) = self.folder().latest(&self.stop)? {
            let (started, mut pending) = (Instant::now(), Vec::new());
            folder::read(&snapshot, &mut |record| match record {
                Record::Header { tier_bytes } => self.data.begin_load(tier_bytes),
                Record::Frames(frames) => {
                    pending.extend_from_slice(frames);
                    pending = self.data.load(std::mem::take(&mut pending))?;
                    Ok(())
                }
            })?;
            ensure!(pending.is_empty(), "it ends inside a frame");
            self.metrics
                .last_success
                .set(snapshot.summary()?.time as f64);
            tracing::info!(
                seconds = started.elapsed().as_secs_f64(),
                "loaded the snapshot"
            );
        }
        self.data.finish_load()
    }

    async fn save_regularly(self: Arc<Self>) {
        let mut pause = self.interval;
        loop {
            tokio::time::sleep(pause).await;
            let this = Arc::clone(&self);
            pause = match spawn_blocking(move || this.save(&this.folder(), &this.stop)).await {
                Ok(Ok(())) => self.interval,
                _ => self.interval.min(RETRY_DELAY),
            };
        }
    }

    /// Saves the last snapshot, after the drain.
    pub async fn shut_down(self: Arc<Self>) -> Result<()> {
        let save = move || {
            self.data
                .stop_writes()
                .and_then(|()| self.save(&self.folder(), &CancellationToken::new()))
        };
        spawn_blocking(save)
            .await?
            .context("the writes since the previous snapshot are lost")
    }

    fn save(&self, folder: &SnapshotFolder, stop: &CancellationToken) -> Result<()> {
        let (time, started) = (unix_time(), Instant::now());
        let saved = folder.replace(stop, |sink| {
            Record::Header {
                tier_bytes: self.tier_bytes,
            }
            .write(sink)?;
            let tier_end = self
                .data
                .save(&mut |frames| Record::Frames(frames).write(sink))?;
            self.tier
                .as_ref()
                .map_or(Ok(()), |tier| tier.sync(tier_end))
                .context("cannot sync the tier")
        });
        match &saved {
            Ok(()) => {
                let seconds = started.elapsed().as_secs_f64();
                tracing::info!(seconds, "saved a snapshot");
                self.metrics.duration.set(seconds);
                self.metrics.last_success.set(time.as_secs_f64());
                self.state.send_replace(PersistenceState::Healthy);
            }
            Err(_) if stop.is_cancelled() => {}
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(error, "a snapshot failed");
                self.metrics.failures.inc();
                self.state.send_replace(PersistenceState::Failing(error));
            }
        }
        saved
    }
}

pub struct BackupSource(pub Arc<Persistence>);

impl Snapshot for BackupSource {
    fn partitions(&self) -> (Vec<u16>, u16) {
        (vec![0], 1)
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        let (folder, stop) = (self.0.folder(), &self.0.stop);
        if self.0.save(&folder, stop).is_err() {
            // The volume is full or broken, so memory has the only current copy.
            ensure!(!stop.is_cancelled(), "the member is stopping");
            Record::Header { tier_bytes: 0 }.write(sink)?;
            return self
                .0
                .data
                .save(&mut |frames| Record::Frames(frames).write(sink))
                .map(drop);
        }
        folder::copy(
            &folder
                .latest(stop)?
                .context("the snapshot has disappeared")?,
            sink,
        )
    }
}
