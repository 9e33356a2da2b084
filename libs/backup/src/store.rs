//! A blocking, cancellable client of a backup location.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Result, ensure};
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use quorate_wire::{BackupLocation, is_backup_name};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::cloud::{self, StoreCredentials, Timeouts};
use crate::upload::S3_SEGMENT_BYTES;

/// The limit on one transfer of bounded size, with its retries.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(600);

/// A failed call to the store. It says nothing about the state of a backup.
#[derive(Debug)]
pub(crate) struct StoreError(pub(crate) String);

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StoreError {}

/// The backups below one prefix.
#[derive(Clone)]
pub struct BackupStore {
    pub(crate) objects: Arc<dyn ObjectStore>,
    pub(crate) prefix: Path,
    pub(crate) volume: Option<std::path::PathBuf>,
    /// Whether a folder may outlast its last object, as on Azure with a hierarchical namespace.
    pub(crate) may_keep_folders: bool,
    /// The size at which a part's data continues in another object.
    pub(crate) segment_bytes: u64,
    /// The data that this store and its clones have downloaded.
    pub(crate) bytes_read: Arc<AtomicU64>,
    stop: CancellationToken,
}

impl BackupStore {
    /// The backups in a folder, which must exist.
    pub fn on_volume(folder: &std::path::Path, prefix: &str) -> Result<Self> {
        let objects = LocalFileSystem::new_with_prefix(folder)?;
        Ok(Self {
            volume: Some(folder.into()),
            segment_bytes: u64::MAX,
            ..Self::new(Arc::new(objects.with_fsync(true)), prefix)?
        })
    }

    /// The backups in a bucket.
    pub fn in_bucket(location: &BackupLocation, credentials: &StoreCredentials) -> Result<Self> {
        let objects = cloud::connect(location, credentials, Timeouts::DEFAULT)?;
        Ok(Self {
            may_keep_folders: location.azure.is_some(),
            ..Self::new(objects, &location.prefix)?
        })
    }

    pub(crate) fn new(objects: Arc<dyn ObjectStore>, prefix: &str) -> Result<Self> {
        Ok(Self {
            objects,
            prefix: Path::parse(prefix)?,
            volume: None,
            may_keep_folders: false,
            segment_bytes: S3_SEGMENT_BYTES,
            bytes_read: Arc::default(),
            stop: CancellationToken::new(),
        })
    }

    /// Continues a part's data in another object after this size, instead of the store's limit.
    #[must_use]
    pub fn with_segment_bytes(self, segment_bytes: u64) -> Self {
        Self {
            segment_bytes,
            ..self
        }
    }

    /// Makes every call fail once `stop` is cancelled.
    #[must_use]
    pub fn until(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    pub(crate) fn folder(&self, name: &str) -> Result<Path> {
        ensure!(
            is_backup_name(name),
            "a backup's name has only lower-case letters, digits and '-'"
        );
        Ok(self.prefix.clone().join(name))
    }

    pub(crate) fn file(&self, name: &str, part: usize, extension: &str) -> Result<Path> {
        Ok(self.folder(name)?.join(format!("part-{part}.{extension}")))
    }

    pub(crate) fn segment(&self, name: &str, part: usize, segment: usize) -> Result<Path> {
        match segment {
            0 => self.file(name, part, "data"),
            _ => self.file(name, part, &format!("{segment}.data")),
        }
    }

    pub(crate) fn wait<T>(&self, call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        self.wait_up_to(TIMEOUT, call)
    }

    pub(crate) fn wait_up_to<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let call = self
            .stop
            .run_until_cancelled(tokio::time::timeout(timeout, call));
        let message = match Handle::current().block_on(call) {
            Some(Ok(Ok(value))) => return Ok(value),
            // The store's message already includes its causes.
            Some(Ok(Err(error))) => error.to_string(),
            Some(Err(_)) => "the backup store timed out".into(),
            None => "the process is stopping".into(),
        };
        Err(StoreError(message).into())
    }

    /// Like [`Self::wait`], with `None` for a missing object.
    pub(crate) fn find<T>(
        &self,
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<Option<T>> {
        self.wait(async {
            match call.await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                result => result.map(Some),
            }
        })
    }
}
