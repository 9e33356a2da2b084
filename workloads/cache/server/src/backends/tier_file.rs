//! The file that holds the second tier's circular log. Reads and writes run on the blocking thread pool.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use quorate_cache_core::TierLocation;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::spawn_blocking;

const CONCURRENT_READS: usize = 8;
/// A slower read counts as a miss.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// An open tier.
pub struct TierFile {
    file: File,
    capacity: u64,
    /// The log offset up to which writes have ended.
    written: watch::Sender<u64>,
    is_failing: AtomicBool,
    /// Notified when the engine has values to write.
    pub write_needed: Notify,
    /// Limits the reads in progress.
    pub readers: Semaphore,
}

impl TierFile {
    /// Its name in the data directory.
    pub const NAME: &str = "tier";

    /// Opens the file. Unless it is persistent it is unlinked, so that no value outlasts the process.
    pub fn open(folder: &Path, capacity: u64, is_persistent: bool) -> io::Result<Arc<Self>> {
        let path = folder.join(Self::NAME);
        std::fs::create_dir_all(folder)?;
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(!is_persistent)
            .mode(0o600)
            .open(&path)?;
        if is_persistent {
            file.set_len(file.metadata()?.len().min(capacity))?;
        } else {
            std::fs::remove_file(path)?;
        }
        Ok(Arc::new(Self {
            file,
            capacity,
            written: watch::Sender::new(0),
            is_failing: AtomicBool::new(false),
            write_needed: Notify::new(),
            readers: Semaphore::new(CONCURRENT_READS),
        }))
    }

    /// Continues a log that an earlier process has written up to `end`.
    pub fn resume_at(&self, end: u64) {
        self.written.send_replace(end);
    }

    /// Makes the log durable up to `end`. It blocks.
    pub fn sync(&self, end: u64) -> io::Result<()> {
        self.write_needed.notify_one();
        let mut written = self.written.subscribe();
        drop(
            Handle::current()
                .block_on(written.wait_for(|it| *it >= end))
                .map_err(io::Error::other)?,
        );
        self.file.sync_data()
    }

    /// The file offset of a part of the log, and how many of its bytes come before the log wraps.
    fn place(&self, offset: u64, length: usize) -> (u64, usize) {
        let start = offset % self.capacity;
        (start, length.min((self.capacity - start) as usize))
    }

    /// Writes the next part of the log, and returns its end. Values that cannot be written become misses.
    pub async fn append(self: &Arc<Self>, offset: u64, bytes: Vec<u8>) -> u64 {
        let (tier, end) = (Arc::clone(self), offset + bytes.len() as u64);
        let write = spawn_blocking(move || {
            let (start, head) = tier.place(offset, bytes.len());
            tier.file.write_all_at(&bytes[..head], start)?;
            tier.file.write_all_at(&bytes[head..], 0)
        });
        let error = write.await.map_err(io::Error::other).flatten().err();
        if end > offset
            && !self.is_failing.swap(error.is_some(), Relaxed)
            && let Some(error) = error
        {
            tracing::warn!(%error, "cannot write to the tier; evicted values are lost");
        }
        self.written.send_replace(end);
        end
    }

    /// Reads a value, once it has been written.
    pub async fn read(
        self: &Arc<Self>,
        TierLocation { offset, length, .. }: TierLocation,
    ) -> io::Result<Vec<u8>> {
        let (tier, mut value) = (Arc::clone(self), vec![0; length as usize]);
        let read = async {
            self.written
                .subscribe()
                .wait_for(|end| *end > offset)
                .await
                .map_err(io::Error::other)?;
            spawn_blocking(move || {
                let (start, head) = tier.place(offset, value.len());
                tier.file.read_exact_at(&mut value[..head], start)?;
                tier.file.read_exact_at(&mut value[head..], 0)?;
                Ok(value)
            })
            .await?
        };
        tokio::time::timeout(READ_TIMEOUT, read).await?
    }
}
