//! Passes the frames of a snapshot and a log to the data thread. That thread applies one chunk
//! while the caller reads and verifies the next.

use anyhow::{Context, Result, ensure};
use quorate_cache_core::change::frames;
use tokio::sync::oneshot;

use super::now;
use super::snapshots::SnapshotHandle;

const CHUNK_BYTES: usize = 256 << 10;

/// All its calls block.
pub struct Loader<'a> {
    data: &'a SnapshotHandle,
    pending: Vec<u8>,
    in_flight: Option<oneshot::Receiver<Result<()>>>,
}

impl<'a> Loader<'a> {
    pub fn new(data: &'a SnapshotHandle) -> Self {
        Self {
            data,
            pending: Vec::new(),
            in_flight: None,
        }
    }

    /// Takes frames, which may be cut anywhere.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.pending.extend_from_slice(bytes);
        if self.pending.len() >= CHUNK_BYTES {
            self.send()?;
        }
        Ok(())
    }

    /// Waits until all frames are applied.
    pub fn flush(&mut self) -> Result<()> {
        self.send()?;
        ensure!(self.pending.is_empty(), "it ends inside a frame");
        self.wait()
    }

    fn send(&mut self) -> Result<()> {
        let mut complete = frames(&self.pending);
        if complete.by_ref().count() == 0 {
            return Ok(());
        }
        let rest = complete.rest().to_vec();
        let chunk = std::mem::replace(&mut self.pending, rest);
        self.wait()?;
        self.in_flight = Some(self.data.submit(move |server| {
            server.engine.load(&chunk, now())?;
            let usage = server.engine.memory_usage();
            ensure!(
                usage.used() <= usage.budget,
                "its keys do not fit, and none may be evicted: raise spec.memory"
            );
            Ok(())
        }));
        Ok(())
    }

    fn wait(&mut self) -> Result<()> {
        match self.in_flight.take() {
            Some(result) => result
                .blocking_recv()
                .context("the data thread has ended")?,
            None => Ok(()),
        }
    }
}
