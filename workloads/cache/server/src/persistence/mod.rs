//! A member's persistence: snapshots, and optionally an append-only log that they compact.

mod backup;
mod damage;
mod data_dir;
mod final_position;
mod folder;
mod load;
mod metrics;
mod save;
mod schedule;

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_cache_core::aof::{AppendFsync, DiskState, LogFileOptions};
use quorate_member_runtime::Member;
use quorate_member_runtime::backup::{Backups, Sink};
use quorate_member_runtime::volume::Volume;
use quorate_server_base::required_task::required;
use quorate_store::RealFs;
use quorate_wire::cache::{KEYS_DAMAGED, SNAPSHOT_FAILED};
use quorate_wire::{DISK_FULL, MemberProblem};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use self::backup::Membership;
use self::folder::ignore_missing;
use self::schedule::Schedule;
use crate::backends::{LogWriter, TierFile};
use crate::cluster::NodeStatus;
use crate::data::{SnapshotHandle, SnapshotReceiver, snapshot_channel};
use crate::progress::StartupProgress;
use crate::settings::{MemberSettings, Mode};

pub use backup::BackupSource;
pub use data_dir::adopt_standalone_keys;
pub use folder::{Record, SnapshotFolder};
pub use metrics::PersistenceMetrics;

const LOG_FAILED: &str = "LogFailed";

pub struct Persistence {
    name: String,
    consent_file: PathBuf,
    final_position_file: PathBuf,
    /// Set while the member cannot load its keys: the damage, and what the user can do.
    damage: watch::Sender<Option<String>>,
    /// Locked while a snapshot is written or read.
    folder: Mutex<SnapshotFolder>,
    volume: Arc<Volume>,
    data: SnapshotHandle,
    membership: Option<Membership>,
    tier: Option<Arc<TierFile>>,
    tier_bytes: u64,
    schedule: Schedule,
    /// `None` if there are only snapshots.
    fsync: Option<AppendFsync>,
    log_options: LogFileOptions,
    log: OnceLock<LogWriter>,
    metrics: PersistenceMetrics,
    stop: CancellationToken,
    is_loading: AtomicBool,
    /// Why the latest snapshot failed.
    snapshot_error: watch::Sender<Option<String>>,
}

impl Persistence {
    /// `None` if persistence is off. Files that the settings no longer need are deleted, so that
    /// old values cannot return later.
    pub fn open(
        member: &Member,
        settings: &MemberSettings,
        volume: Option<Arc<Volume>>,
        tier: Option<Arc<TierFile>>,
        node_status: Option<watch::Receiver<NodeStatus>>,
    ) -> Result<Option<(Arc<Self>, SnapshotReceiver)>> {
        let Some(data_dir) = &settings.data_dir else {
            return Ok(None);
        };
        if tier.is_none() {
            ignore_missing(fs::remove_file(data_dir.join(TierFile::NAME)))?;
        }
        let keys_dir = data_dir::keys_dir(data_dir, settings.mode);
        if settings.snapshot_interval_seconds == 0 {
            ignore_missing(fs::remove_dir_all(keys_dir))?;
            return Ok(None);
        }
        let (data, receiver) = snapshot_channel();
        let folder = SnapshotFolder::create(keys_dir)?;
        let tier = tier.filter(|_| settings.keeps_tier());
        let fsync = settings.append_fsync.map(AppendFsync::from);
        let persistence = Self {
            name: settings.common.name.clone(),
            consent_file: damage::consent_file(data_dir),
            final_position_file: folder.0.join(final_position::FILE),
            damage: watch::Sender::default(),
            log_options: LogFileOptions {
                disk: Arc::new(RealFs::open(&folder.0)?),
                dir: SnapshotFolder::LOG.into(),
                fsync: fsync.unwrap_or(AppendFsync::Always),
                segment_bytes: (settings.memory_bytes / 64).clamp(1 << 20, 8 << 20),
            },
            folder: folder.into(),
            volume: volume.context("the volume is not open")?,
            data,
            membership: node_status.map(|status| Membership {
                name: settings.common.name.clone(),
                status,
                is_sharded: settings.mode == Mode::Cluster,
            }),
            tier_bytes: tier.as_ref().map_or(0, |_| settings.tier_bytes),
            tier,
            schedule: Schedule {
                interval: Duration::from_secs(settings.snapshot_interval_seconds.into()),
                max_log_bytes: settings.memory_bytes / 2,
            },
            fsync,
            log: OnceLock::new(),
            metrics: PersistenceMetrics::new(&member.registry)?,
            stop: member.stop.clone(),
            is_loading: true.into(),
            snapshot_error: watch::Sender::default(),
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

    /// See [`SnapshotFolder::is_unused`].
    pub fn is_unused(&self) -> Result<bool> {
        self.folder().is_unused()
    }

    /// Writes the first snapshot of an unused volume. It blocks.
    pub fn seed(&self, export: impl FnOnce(Sink<'_>) -> Result<()>) -> Result<()> {
        self.folder().replace(&self.stop, export)
    }

    /// Restores a pending backup to an empty volume, loads the keys and starts the schedule.
    pub async fn start(
        self: Arc<Self>,
        backups: &Backups,
        progress: StartupProgress,
    ) -> Result<()> {
        Arc::clone(&self).restore(backups, progress.clone()).await?;
        // An empty snapshot would take the place of the backup at the next start.
        ensure!(!self.stop.is_cancelled(), "the member is stopping");
        let this = Arc::clone(&self);
        spawn_blocking(move || this.load(&progress)).await?.with_context(|| {
            format!(
                "cannot load the keys in {} (to start empty, delete that folder or the member's volume)",
                self.folder().0.display()
            )
        })?;
        self.is_loading.store(false, Relaxed);
        // It fails only if the data thread has ended, which ends the member.
        tokio::spawn(
            self.stop
                .clone()
                .run_until_cancelled_owned(required("snapshots", self.save_regularly())),
        );
        Ok(())
    }

    fn is_loading(&self) -> bool {
        self.is_loading.load(Relaxed)
    }

    /// The problem for the member's status. Each of them tends to cause the next, so the first that
    /// applies is enough.
    pub fn problem(&self) -> Option<MemberProblem> {
        let log = self.log.get();
        let (code, message) = if let Some(damage) = self.damage.borrow().clone() {
            (KEYS_DAMAGED, damage)
        } else if let Some(error) = log.and_then(LogWriter::failure) {
            (
                LOG_FAILED,
                format!("it refuses writes because its log failed; check the volume: {error}"),
            )
        } else if log.is_some_and(|log| log.disk() == DiskState::Full) {
            (
                DISK_FULL,
                "its disk is full, so it refuses new data; delete keys or enlarge the volume"
                    .into(),
            )
        } else {
            let error = self.snapshot_error.borrow().clone()?;
            (
                SNAPSHOT_FAILED,
                format!("the latest snapshot failed; check the volume: {error}"),
            )
        };
        Some(MemberProblem {
            code: code.into(),
            message,
        })
    }
}
