//! Checkpoints long-window counters to disk, periodically and at shutdown.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_rate_limiter_core::Checkpoint;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::ledger::Ledger;

/// The longest time between checkpoints.
const REST: Duration = Duration::from_secs(10);

/// Writes the counter store to its checkpoint file, and restores it.
pub struct Archive {
    file: Checkpoint,
    ledger: Arc<Ledger>,
    writing: Mutex<()>,
    is_due: Notify,
}

/// Writes checkpoints forever.
pub async fn keep(archive: Arc<Archive>) {
    loop {
        let _ = timeout(REST, archive.is_due.notified()).await;
        archive.save().await;
    }
}

impl Archive {
    /// Creates a checkpointer for a store.
    pub fn new(file: Checkpoint, ledger: Arc<Ledger>) -> Self {
        Self {
            file,
            ledger,
            writing: Mutex::default(),
            is_due: Notify::new(),
        }
    }

    /// Requests a checkpoint, because the set of counters on this member has changed.
    pub fn is_due(&self) {
        self.is_due.notify_one();
    }

    /// Writes a checkpoint now.
    pub async fn save(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let written = spawn_blocking(move || {
            let _one = this.writing.lock().unwrap_or_else(PoisonError::into_inner);
            this.file.write(this.ledger.copies())
        });
        let written = written.await;
        if let Err(error) = written.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(%error, "cannot checkpoint long-window counters: a restart of all members would lose them");
        }
    }

    /// Restores the checkpoint of an earlier process. Returns whether there was one. Blocks.
    pub fn read(&self) -> bool {
        let read = self
            .file
            .read(|told, counters| self.ledger.recall(counters, told));
        read.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot restore the checkpoint: the unread long-window counters start from zero");
            true
        })
    }
}
