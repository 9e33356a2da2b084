//! The thread that writes the append-only log.
//!
//! It survives a disk error, because memory may have the only copy of the keys. It opens the log
//! again, which verifies it and rewrites its unsynced tail, and then repeats the failed write.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use prometheus::IntCounter;
use quorate_cache_core::aof::{Batch, Checkpoint, DiskState, LogFile, LogFileOptions};
use quorate_member_runtime::volume::FreeSpace;
use tokio::sync::watch;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A disk that takes longer for one write counts as failed, until the write ends.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The segments that are deleted between two writes. Replies must not wait for the deletion of a whole log.
const COMPACTED_SEGMENTS: u64 = 2;

enum Job {
    Append(Vec<Batch>),
    Compact(Checkpoint),
    Close(mpsc::Sender<Result<()>>),
}

/// The writer's progress.
#[derive(Default)]
pub struct LogStatus {
    /// The sequence number of the latest committed batch.
    pub committed: u64,
    /// The size of the log.
    pub bytes: u64,
    error: Option<String>,
    busy_since: Option<Instant>,
}

/// A handle to the thread.
#[derive(Clone)]
pub struct LogWriter {
    jobs: mpsc::Sender<Job>,
    free_space: watch::Receiver<FreeSpace>,
    pub status: watch::Receiver<LogStatus>,
}

impl LogWriter {
    /// Continues a log that was opened with these options and this snapshot.
    pub fn start(
        file: LogFile,
        options: LogFileOptions,
        snapshot: Checkpoint,
        free_space: watch::Receiver<FreeSpace>,
        failures: IntCounter,
    ) -> Result<Self> {
        let (jobs, receiver) = mpsc::channel();
        let (sender, status) = watch::channel(LogStatus {
            committed: file.end().sequence,
            bytes: file.bytes(),
            ..LogStatus::default()
        });
        let worker = Worker {
            file: Some(file),
            options,
            snapshot,
            needs_compaction: true,
            pending: Vec::new(),
            started: Instant::now(),
            status: sender,
            failures,
        };
        std::thread::Builder::new()
            .name("log".into())
            .spawn(move || worker.run(&receiver))?;
        Ok(Self {
            jobs,
            free_space,
            status,
        })
    }

    /// Queues batches. After [`Self::close`] they are never committed.
    pub fn append(&self, batches: Vec<Batch>) {
        let _ = self.jobs.send(Job::Append(batches));
    }

    /// Reports a durable snapshot.
    pub fn compact(&self, snapshot: Checkpoint) {
        let _ = self.jobs.send(Job::Compact(snapshot));
    }

    /// Syncs the log and ends the thread. It blocks.
    pub fn close(&self) -> Result<()> {
        let (sender, receiver) = mpsc::channel();
        // A failure drops `sender`.
        let _ = self.jobs.send(Job::Close(sender));
        receiver.recv().context("the log's thread has ended")?
    }

    /// Why the log takes no writes, if it does not.
    pub fn failure(&self) -> Option<String> {
        let status = self.status.borrow();
        let is_stalled = status
            .busy_since
            .is_some_and(|since| since.elapsed() > STALL_TIMEOUT);
        status
            .error
            .clone()
            .or_else(|| is_stalled.then(|| "the disk does not respond".into()))
    }

    pub fn disk(&self) -> DiskState {
        if self.failure().is_some() {
            DiskState::Failed
        } else if self.free_space.borrow().is_full {
            DiskState::Full
        } else {
            DiskState::Healthy
        }
    }
}

struct Worker {
    /// `None` after an error.
    file: Option<LogFile>,
    options: LogFileOptions,
    snapshot: Checkpoint,
    needs_compaction: bool,
    pending: Vec<Batch>,
    started: Instant,
    status: watch::Sender<LogStatus>,
    failures: IntCounter,
}

impl Worker {
    fn run(mut self, jobs: &mpsc::Receiver<Job>) {
        loop {
            let timeout = match self.file.as_ref().map(LogFile::sync_deadline) {
                Some(_) if self.needs_compaction => Duration::ZERO,
                Some(Some(deadline)) => deadline.saturating_sub(self.started.elapsed()),
                Some(None) => Duration::MAX,
                None => RETRY_DELAY,
            };
            match jobs.recv_timeout(timeout) {
                Ok(Job::Append(batches)) => self.pending.extend(batches),
                Ok(Job::Compact(snapshot)) => {
                    self.snapshot = snapshot;
                    self.needs_compaction = true;
                }
                Ok(Job::Close(reply)) => {
                    let _ = reply.send(self.write().and_then(|file| Ok(file.close()?)));
                    return;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            self.write_and_report();
        }
    }

    fn write_and_report(&mut self) {
        self.status.send_if_modified(|status| {
            status.busy_since = Some(Instant::now());
            false
        });
        let was_open = self.file.is_some();
        match self.write() {
            Ok(file) => {
                if !was_open {
                    tracing::info!("the log takes writes again");
                }
                self.status.send_replace(LogStatus {
                    committed: file.end().sequence,
                    bytes: file.bytes(),
                    ..LogStatus::default()
                });
                self.file = Some(file);
            }
            Err(error) => {
                if was_open {
                    tracing::error!(%error, "cannot write the log; writes are refused");
                }
                self.failures.inc();
                self.status
                    .send_modify(|status| status.error = Some(error.to_string()));
            }
        }
    }

    fn write(&mut self) -> Result<LogFile> {
        // After an error the disk may be full, and all the space is needed at once.
        let max_segments = self.file.as_ref().map_or(u64::MAX, |_| COMPACTED_SEGMENTS);
        let mut file = match self.file.take() {
            Some(file) => file,
            None => LogFile::open(self.options.clone(), self.snapshot, |_| Ok(()))?,
        };
        ensure!(
            file.end().sequence >= self.status.borrow().committed,
            "the disk has lost writes, which the next snapshot replaces"
        );
        if self.needs_compaction {
            self.needs_compaction = file.compact_step(self.snapshot, max_segments)?;
        }
        file.append(&self.pending, self.started.elapsed())?;
        self.pending.clear();
        Ok(file)
    }
}
