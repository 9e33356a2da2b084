//! Runs one backup or restore operation at a time, and reports it in the member's status.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use axum::extract::Request;
use axum::routing::post;
use axum::{Json, Router};
use quorate_backup::{Backup, BackupStore, Contents, Sink, compare_settings};
use quorate_server_base::health::StatusSource;
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, busy};
use quorate_wire::{
    BackupPart, BackupProgress, BackupRequest, BackupSummary, DataSettings, MemberProblem,
    MemberStatus, RESTORE_FAILED, RecoveryProgress, RestoreSource,
};
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::metrics::{self, unix_seconds};
use super::settings::BackupSettings;
use super::surface::BACKUP_ROUTE;
use crate::lifecycle::Member;

/// Longer than the kubelet takes to update a mounted ConfigMap.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A failed restore waits for ten times its own duration, within these bounds, unless its source changes.
const RESTORE_RETRY_DELAY: (Duration, Duration) =
    (Duration::from_secs(2), Duration::from_secs(300));
/// An S3 error includes the response, and ends up in the resource's status.
const MAX_ERROR_CHARS: usize = 800;
/// The activity of a member that loads a backup.
pub const RESTORING: &str = "restoring a backup";

/// A consistent view of a member's data.
pub trait Snapshot {
    /// The partitions that it has in full, and the number of all partitions.
    fn partitions(&self) -> (Vec<u16>, u16);

    /// Produces its records.
    fn export(self, sink: Sink<'_>) -> Result<()>;
}

/// The source of a member's part. A kind with incremental backups implements it in place of
/// [`Snapshot`].
pub trait PartWriter {
    /// Writes and verifies the part.
    fn write_part(
        self,
        store: &BackupStore,
        name: &str,
        part: BackupPart,
        contents: Contents,
    ) -> Result<()>;
}

impl<S: Snapshot> PartWriter for S {
    fn write_part(
        self,
        store: &BackupStore,
        name: &str,
        part: BackupPart,
        mut contents: Contents,
    ) -> Result<()> {
        (contents.partitions, contents.partition_count) = self.partitions();
        store.write_part(name, part, contents, |sink| self.export(sink))
    }
}

/// The backup service of a member; clones share it.
#[derive(Clone)]
pub struct Backups {
    kind: &'static str,
    settings: BackupSettings,
    /// The settings when the process started. It may not run with those that the file has now.
    started_with: Arc<DataSettings>,
    stop: CancellationToken,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    progress: BackupProgress,
    restore_error: Option<String>,
    /// The activity that reads a backup now.
    reading: Option<(&'static str, Backup)>,
}

/// Keeps the reading of a backup in the member's status until it is dropped.
#[must_use]
pub struct ProgressGuard(Backups);

impl Drop for ProgressGuard {
    fn drop(&mut self) {
        self.0.state().reading = None;
    }
}

impl Backups {
    /// Creates the service. Without a backup file it reports nothing.
    pub fn new(member: &Member, settings: &BackupSettings) -> Result<Self> {
        if settings.backup_file.is_some() {
            metrics::spawn(settings.clone(), &member.registry)?;
        }
        Ok(Self {
            kind: member.info.kind,
            settings: settings.clone(),
            started_with: Arc::new(settings.config()?.settings),
            stop: member.stop.clone(),
            state: Arc::default(),
        })
    }

    /// Adds the progress and a failed restore to a member's status.
    pub fn report_in<S: StatusSource>(&self, source: S) -> impl StatusSource + use<S> {
        WithBackups(source, self.clone())
    }

    /// `POST /admin/backup`. `snapshot` may block.
    pub fn routes<S: PartWriter>(
        &self,
        snapshot: impl Fn() -> Result<S> + Clone + Send + Sync + 'static,
    ) -> Router {
        let backups = self.clone();
        let handler = move |request| async move {
            backups.start(json_body(request).await?, snapshot).map(Json)
        };
        Router::new().route(BACKUP_ROUTE, post(handler))
    }

    fn start<S: PartWriter>(
        &self,
        request: BackupRequest,
        snapshot: impl Fn() -> Result<S> + Send + 'static,
    ) -> Result<(), ApiError> {
        let progress = &mut self.state().progress;
        if progress.request == request.id {
            return Ok(());
        }
        if progress.running {
            return Err(busy("another backup operation is in progress"));
        }
        (progress.request, progress.running) = (request.id.clone(), true);
        progress.retention_error = None;
        let backups = self.clone();
        tokio::spawn(async move {
            let (worker, name, started) = (backups.clone(), request.name.clone(), Instant::now());
            let result = spawn_blocking(move || worker.run(&request, snapshot))
                .await
                .map_err(Into::into)
                .flatten();
            let error = result.as_ref().err().map(describe);
            tracing::info!(
                name,
                error,
                seconds = started.elapsed().as_secs_f64(),
                "a backup operation ended"
            );
            let progress = &mut backups.state().progress;
            (progress.running, progress.error, progress.backups) =
                (false, error, result.unwrap_or_default());
        });
        Ok(())
    }

    fn run<S: PartWriter>(
        &self,
        request: &BackupRequest,
        snapshot: impl Fn() -> Result<S>,
    ) -> Result<Vec<BackupSummary>> {
        let (name, destination) = (&request.name, request.destination.clone());
        let started = Instant::now();
        while self.settings.config()?.destination.as_ref() != Some(&destination) {
            ensure!(
                started.elapsed() < CONFIG_TIMEOUT && !self.stop.is_cancelled(),
                "the member has not received the current spec.backup"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
        let store = self
            .settings
            .backup_store(&destination.location)?
            .until(self.stop.clone());
        let Some(part) = request.part else {
            store.open(name)?.verify()?;
            return store.summaries(&destination.suffix);
        };
        // A store that denies deletions must not make good backups count as failed.
        let prune = || {
            if let Err(error) =
                store.prune(&destination.suffix, destination.keep, name, &request.held)
            {
                tracing::warn!(
                    error = describe(&error),
                    "the retention rule could not be applied"
                );
                self.state().progress.retention_error = Some(describe(&error));
            }
        };
        let (time, snapshot) = (unix_seconds(), snapshot()?);

        let contents = Contents {
            settings: self.settings.config()?.settings,
            ..Contents::whole(self.kind, time)
        };
        let written = snapshot.write_part(&store, name, part, contents);
        // Also after a failure, which the remains of earlier attempts may have caused.
        prune();
        written.and_then(|()| store.summaries(&destination.suffix))
    }

    /// Whether the backup file names a backup to restore.
    pub fn is_restore_pending(&self) -> Result<bool> {
        Ok(self.settings.config()?.restore.is_some())
    }

    /// Marks the service as busy. False if it was, or if it has restored a backup.
    pub(super) fn claim(&self) -> bool {
        let progress = &mut self.state().progress;
        progress.restored.is_none() && !std::mem::replace(&mut progress.running, true)
    }

    /// Calls `load` with the backup that the file names, until that succeeds, the file names none, or the member stops.
    /// `load` may block, and must leave nothing behind when it fails.
    pub async fn restore(&self, load: impl Fn(&Backup) -> Result<()> + Clone + Send + 'static) {
        let current = || {
            let config = self.settings.config().ok()?;
            Some((config.restore, config.settings))
        };
        while !self.stop.is_cancelled() {
            let (started, before) = (Instant::now(), current());
            let result = match before.clone() {
                Some((None, _)) => break,
                // Otherwise the data would be loaded under the limits that the user has just raised.
                Some((_, settings)) if settings != *self.started_with => {
                    tracing::info!("restarting to restore the backup with the changed settings");
                    self.stop.cancel();
                    return;
                }
                Some((Some(source), _)) => self.restore_once(source, load.clone()).await,
                None => Err(anyhow::anyhow!("backup-file cannot be read")),
            };
            let Err(error) = result else { break };
            self.report_restore_error(&error);
            let retry_at = Instant::now()
                + (started.elapsed() * 10).clamp(RESTORE_RETRY_DELAY.0, RESTORE_RETRY_DELAY.1);
            while Instant::now() < retry_at && current() == before && !self.stop.is_cancelled() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        let mut state = self.state();
        (state.restore_error, state.progress.running) = (None, false);
    }

    async fn restore_once(
        &self,
        source: RestoreSource,
        load: impl Fn(&Backup) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let (backups, name, started) = (self.clone(), source.name.clone(), Instant::now());
        let loaded = spawn_blocking(move || {
            let backup = backups.open(&source)?;
            let _progress = backups.show_progress(RESTORING, &backup);
            load(&backup).map(|()| !backup.settings().is_empty())
        });
        let compared_settings = loaded
            .await?
            .with_context(|| format!("backup {name} was not restored"))?;
        tracing::info!(
            name,
            seconds = started.elapsed().as_secs_f64(),
            "restored a backup"
        );
        let progress = &mut self.state().progress;
        progress.restored = Some(name);
        progress.compared_settings = compared_settings;
        Ok(())
    }

    /// Opens the backup that the file names, for a restore that continues after [`Self::restore`]. Blocks.
    pub fn open_restore_source(&self) -> Result<Option<Backup>> {
        let source = self.settings.config()?.restore;
        source.map(|source| self.open(&source)).transpose()
    }

    fn open(&self, source: &RestoreSource) -> Result<Backup> {
        let store = self.settings.restore_store(&source.location)?;
        let backup = store.until(self.stop.clone()).open(&source.name)?;
        ensure!(
            backup.kind() == self.kind,
            "it is the backup of a {}",
            backup.kind()
        );
        compare_settings(
            backup.settings(),
            &self.started_with,
            &source.accept_changes,
        )?;
        Ok(backup)
    }

    /// Shows how much of `backup` has been read in the member's status, in place of an earlier activity.
    pub fn show_progress(&self, activity: &'static str, backup: &Backup) -> ProgressGuard {
        self.state().reading = Some((activity, backup.clone()));
        ProgressGuard(self.clone())
    }

    /// Logs the error, and reports it as a problem of the member until it is cleared.
    pub fn report_restore_error(&self, error: &anyhow::Error) {
        tracing::error!(error = describe(error), "the restore failed");
        self.state().restore_error = Some(describe(error));
    }

    /// Ends the problem that [`Self::report_restore_error`] has reported.
    pub fn clear_restore_error(&self) {
        self.state().restore_error = None;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn json_body<T: DeserializeOwned>(request: Request) -> Result<T, ApiError> {
    body::json(request, Duration::from_secs(10), 64 << 10, "this route").await
}

fn describe(error: &anyhow::Error) -> String {
    format!("{error:#}").chars().take(MAX_ERROR_CHARS).collect()
}

struct WithBackups<S>(S, Backups);

impl<S: StatusSource> StatusSource for WithBackups<S> {
    fn status(&self) -> MemberStatus {
        let (mut status, state) = (self.0.status(), self.1.state());
        status.backup = self
            .1
            .settings
            .backup_file
            .as_ref()
            .map(|_| state.progress.clone());
        status
            .problems
            .extend(state.restore_error.clone().map(|message| MemberProblem {
                code: RESTORE_FAILED.into(),
                message,
            }));
        if let Some((activity, backup)) = &state.reading {
            let done = backup.bytes_read();
            // A kind may read some of the data twice.
            let total = Some(backup.stored_bytes()).filter(|total| done <= *total);
            let progress = RecoveryProgress::new(activity, RecoveryProgress::BYTES, done, total);
            status.recovery.push(progress);
        }
        status
    }

    fn readiness(&self) -> Result<(), String> {
        self.0.readiness()
    }
}
