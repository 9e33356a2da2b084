//! Writes counters of long windows to disk, now and then and at the end.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_rate_limiter_core::Checkpoint;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::ledger::Ledger;

/// How long there is between two times, at most.
const REST: Duration = Duration::from_secs(10);

/// The counters, and where they go.
pub struct Archive {
    file: Checkpoint,
    ledger: Arc<Ledger>,
    writing: Mutex<()>,
    is_due: Notify,
}

/// Writes them now and then, for ever.
pub async fn keep(archive: Arc<Archive>) {
    loop {
        let _ = timeout(REST, archive.is_due.notified()).await;
        archive.save().await;
    }
}

impl Archive {
    /// Of these counters.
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

    /// Writes them now.
    pub async fn save(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let written = spawn_blocking(move || {
            let _one = this.writing.lock().unwrap_or_else(PoisonError::into_inner);
            this.file.write(this.ledger.copies())
        });
        let written = written.await;
        if let Err(error) = written.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(%error, "counters of long windows cannot be written to disk: a restart of all members forgets them");
        }
    }

    /// Takes in what an earlier process wrote; whether that was anything. Blocks.
    pub fn read(&self) -> bool {
        let read = self
            .file
            .read(|told, counters| self.ledger.recall(counters, told));
        read.unwrap_or_else(|error| {
            tracing::warn!(%error, "counters of long windows are lost, and begin anew");
            true
        })
    }
}
