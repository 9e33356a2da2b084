//! The data thread's part in persistence. Another thread does the disk I/O, and exchanges one chunk at a time with it.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::Waker;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_server_base::health::Heartbeat;
use tokio::sync::{mpsc, oneshot};

use super::server::Server;
use super::snapshot_state::{Phase, Snapshots};
use super::{REPORT_INTERVAL, now};

/// The keys that are encoded between two requests of clients.
const CHUNK_BYTES: usize = 128 << 10;
/// A snapshot is abandoned when it holds up writes and its disk has taken nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The buffers of the thread that writes a snapshot.
const WRITER_BYTES: usize = 3 << 20;

type Step = Box<dyn FnOnce(&mut Server) + Send>;

impl Server {
    #[inline]
    pub fn snapshot_pauses_writes(&self) -> bool {
        let Snapshots {
            phase,
            current,
            max_unsaved_bytes,
            ..
        } = &self.snapshots;
        matches!(phase, Phase::Stopping)
            || current.is_some() && self.engine.unsaved_bytes() > *max_unsaved_bytes
    }

    pub fn abandon_stalled_snapshot(&mut self) {
        if let (Phase::Serving, Some((_, last_chunk))) =
            (&self.snapshots.phase, &self.snapshots.current)
            && last_chunk.elapsed() > STALL_TIMEOUT
            && self.snapshot_pauses_writes()
        {
            self.end_snapshot();
        }
    }

    fn end_snapshot(&mut self) {
        self.snapshots.current = None;
        self.engine.end_save();
        self.snapshots.waiting.drain(..).for_each(Waker::wake);
    }

    /// The next frames. With the last ones comes the end of the tier's log.
    fn next_chunk(&mut self) -> Result<(Vec<u8>, Option<u64>)> {
        let (snapshot, last_chunk) = self
            .snapshots
            .current
            .as_mut()
            .context("the disk stalled while writes were waiting for it")?;
        let (frames, has_more) = self.engine.save_next(snapshot, CHUNK_BYTES);
        *last_chunk = Instant::now();
        self.snapshots.waiting.drain(..).for_each(Waker::wake);
        Ok((frames, (!has_more).then(|| self.engine.tier().end())))
    }
}

/// Saves and loads the keys. All its calls block. Unlike jobs, they also run while writes are paused.
pub struct SnapshotHandle(mpsc::Sender<Step>);

/// The data thread's end of a [`SnapshotHandle`].
pub struct SnapshotReceiver(mpsc::Receiver<Step>);

/// Creates both ends.
pub fn snapshot_channel() -> (SnapshotHandle, SnapshotReceiver) {
    let (sender, receiver) = mpsc::channel(1);
    (SnapshotHandle(sender), SnapshotReceiver(receiver))
}

impl SnapshotHandle {
    fn call<T: Send + 'static>(
        &self,
        step: impl FnOnce(&mut Server) -> T + Send + 'static,
    ) -> Result<T> {
        let (sender, receiver) = oneshot::channel();
        // A failure drops `sender`.
        let _ = self
            .0
            .blocking_send(Box::new(move |server| drop(sender.send(step(server)))));
        receiver
            .blocking_recv()
            .context("the data thread has ended")
    }

    /// Passes a snapshot to `write` in chunks. Returns the offset up to which it refers to the tier's log.
    pub fn save(&self, write: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<u64> {
        self.call(|server| {
            server.snapshots.current = Some((server.engine.begin_save(), Instant::now()))
        })?;
        let mut copy = || loop {
            let (frames, tier_end) = self.call(Server::next_chunk)??;
            write(&frames)?;
            if let Some(end) = tier_end {
                return Ok(end);
            }
        };
        let saved = copy();
        self.call(Server::end_snapshot).and(saved)
    }

    /// Pauses writes for good. Clients may remain after the drain timeout.
    pub fn stop_writes(&self) -> Result<()> {
        self.call(|server| server.snapshots.phase = Phase::Stopping)
    }

    /// Starts to load a snapshot that was taken with a tier of this size.
    pub fn begin_load(&self, tier_bytes: u64) -> Result<()> {
        self.call(move |server| server.engine.begin_load(tier_bytes))
    }

    /// Loads the complete frames, and returns the rest.
    pub fn load(&self, mut frames: Vec<u8>) -> Result<Vec<u8>> {
        self.call(move |server| {
            frames.drain(..server.engine.load(&frames, now())?);
            let usage = server.engine.memory_usage();
            ensure!(
                usage.used() <= usage.budget,
                "its keys do not fit, and none may be evicted: raise spec.memory"
            );
            Ok(frames)
        })?
    }

    /// Lets the data thread serve clients.
    pub fn finish_load(&self) -> Result<()> {
        self.call(|server| {
            server.engine.finish_load();
            if let Some(tier) = &server.backends.tier {
                tier.resume_at(server.engine.tier().end());
            }
            let lag = (server.engine.memory_usage().budget as usize / 256)
                .clamp(2 * CHUNK_BYTES, 4 << 20);
            // The journal, and a chunk with the previous journal and as many bytes of keys.
            server.snapshots.reserved_bytes = WRITER_BYTES + 3 * lag;
            (server.snapshots.max_unsaved_bytes, server.snapshots.phase) = (lag, Phase::Serving);
        })
    }
}

impl SnapshotReceiver {
    /// Runs steps until the keys are loaded. Returns false if the member gave up.
    pub(super) async fn load(&mut self, server: &mut Server, heartbeat: &Heartbeat) -> bool {
        while matches!(server.snapshots.phase, Phase::Loading) {
            heartbeat.touch();
            match tokio::time::timeout(REPORT_INTERVAL, self.0.recv()).await {
                Ok(Some(step)) => step(server),
                Ok(None) => return false,
                Err(_) => {}
            }
        }
        true
    }

    /// Runs steps until the handle is dropped.
    pub(super) async fn run(mut self, server: Rc<RefCell<Server>>) {
        while let Some(step) = self.0.recv().await {
            step(&mut server.borrow_mut());
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_cache_core::{Session, Settings};
    use quorate_resp::Request;

    use super::*;
    use crate::data::requests::must_wait;
    use crate::data::{Limits, Metrics};

    #[test]
    fn writes_wait_for_a_slow_disk_but_not_for_a_stalled_one() {
        let limits = Limits {
            clients: 1,
            key: 99,
            value: 99,
            request: 999,
            output: 999,
        };
        let metrics = Metrics::new(&Default::default()).unwrap();
        let server = &mut Server::new(
            Settings::default(),
            limits,
            ([127, 0, 0, 1], 0).into(),
            metrics,
        );
        let (write, read) = (Request::of(["incr", "a"]), Request::of(["get", "a"]));
        let fall_behind = |server: &mut Server| {
            assert!(!must_wait(server, write.args()));
            server
                .engine
                .execute(&mut Session::new(1), write.args(), 1, &mut Vec::new());
            assert!(must_wait(server, write.args()) && !must_wait(server, read.args()));
        };
        server.snapshots.phase = Phase::Serving;
        server.snapshots.current = Some((server.engine.begin_save(), Instant::now()));
        fall_behind(server);
        server.next_chunk().unwrap();
        fall_behind(server);
        server.snapshots.current.as_mut().unwrap().1 -= 2 * STALL_TIMEOUT;
        server.tick(1);
        assert!(!must_wait(server, write.args()) && server.next_chunk().is_err());
    }
}
