//! The data thread's part in persistence. Another thread does the disk I/O, and exchanges one chunk at a time with it.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::Waker;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use quorate_cache_core::aof::{AppendFsync, Checkpoint, DiskState, LogBuffer, Provenance};
use quorate_cache_core::cluster::member::{FinalPosition, Input};
use quorate_server_base::health::Heartbeat;
use quorate_server_base::required_task::required;
use tokio::sync::{mpsc, oneshot};

use super::server::Server;
use super::snapshot_state::{Phase, Saves};
use super::{REPORT_INTERVAL, log, now};
use crate::backends::LogWriter;

/// The keys that are encoded between two requests of clients.
const CHUNK_BYTES: usize = 128 << 10;
/// A snapshot is abandoned when it holds up writes and its disk has taken nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The buffers of the thread that writes a snapshot.
const WRITER_BYTES: usize = 3 << 20;

type Step = Box<dyn FnOnce(&mut Server) + Send>;
/// Frames of a snapshot. With the last ones comes the end.
type Chunk = (Vec<u8>, Option<SnapshotEnd>);

/// Where the tier's log and the append-only log ended at a snapshot's last chunk.
pub struct SnapshotEnd {
    pub tier: u64,
    pub log: Option<Checkpoint>,
}

impl Server {
    #[inline]
    pub fn persistence_pauses_writes(&self) -> bool {
        // A failed log refuses writes instead.
        let is_lagging = |log: &LogBuffer| {
            log.bytes() > self.snapshots.max_unsaved_bytes && log.disk != DiskState::Failed
        };
        matches!(self.snapshots.phase, Phase::Stopping)
            || self.is_snapshot_lagging()
            || self.engine.log().is_some_and(is_lagging)
    }

    #[inline]
    pub fn is_snapshot_lagging(&self) -> bool {
        self.snapshots.current.is_some()
            && self.engine.unsaved_bytes() > self.snapshots.max_unsaved_bytes
    }

    pub fn abandon_stalled_snapshot(&mut self) {
        if let (Phase::Serving | Phase::Disabled, Some((_, last_chunk))) =
            (&self.snapshots.phase, &self.snapshots.current)
            && last_chunk.elapsed() > STALL_TIMEOUT
            && self.is_snapshot_lagging()
        {
            self.end_snapshot();
        }
    }

    fn end_snapshot(&mut self) {
        self.snapshots.current = None;
        self.engine.end_save();
        self.schedule_log_write();
        self.snapshots.waiting.drain(..).for_each(Waker::wake);
    }

    fn next_chunk(&mut self) -> Result<Chunk> {
        self.update_log();
        let (snapshot, last_chunk) = self
            .snapshots
            .current
            .as_mut()
            .context("the disk stalled while writes were waiting for it")?;
        let (frames, has_more) = self.engine.save_next(snapshot, CHUNK_BYTES);
        *last_chunk = Instant::now();
        self.snapshots.waiting.drain(..).for_each(Waker::wake);
        self.schedule_log_write();
        let end = (!has_more).then(|| SnapshotEnd {
            tier: self.engine.tier().end(),
            log: self.engine.log_mut().map(LogBuffer::checkpoint),
        });
        Ok((frames, end))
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
        self.submit(step)
            .blocking_recv()
            .context("the data thread has ended")
    }

    pub(super) fn submit<T: Send + 'static>(
        &self,
        step: impl FnOnce(&mut Server) -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (step, result) = with_result(step);
        // A failure drops the step, which closes `result`.
        let _ = self.0.blocking_send(step);
        result
    }

    /// Passes a snapshot to `write` in chunks.
    pub fn save(&self, write: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<SnapshotEnd> {
        self.save_chunks(write, Server::next_chunk)
    }

    /// Like [`Self::save`], for a member without persistence. Writes pause with the last chunk, until
    /// [`Self::serve_without_persistence`].
    pub fn save_and_stop_writes(&self, write: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> {
        self.call(|server| server.snapshots.max_unsaved_bytes = 2 * CHUNK_BYTES)?;
        let saved = self.save_chunks(write, |server| {
            let (frames, end) = server.next_chunk()?;
            if end.is_some() {
                server.snapshots.phase = Phase::Stopping;
            }
            Ok((frames, end))
        });
        saved.map(drop)
    }

    fn save_chunks(
        &self,
        write: &mut dyn FnMut(&[u8]) -> Result<()>,
        next_chunk: fn(&mut Server) -> Result<Chunk>,
    ) -> Result<SnapshotEnd> {
        self.call(|server| {
            server.update_log();
            server.snapshots.current = Some((server.engine.begin_save(), Instant::now()))
        })?;
        let mut copy = || loop {
            let (frames, end) = self.call(next_chunk)??;
            write(&frames)?;
            if let Some(end) = end {
                return Ok(end);
            }
        };
        let saved = copy();
        self.call(Server::end_snapshot).and(saved)
    }

    /// Pauses writes for good. Clients may remain after the drain timeout.
    pub fn stop_writes(&self) -> Result<()> {
        self.call(|server| {
            server.snapshots.phase = Phase::Stopping;
            // The last snapshot must not evict the keys that it is to save. Its buffers are reserved.
            server.external.rss = None;
        })
    }

    /// Starts to load a snapshot that was taken with a tier of this size.
    pub fn begin_load(&self, tier_bytes: u64) -> Result<()> {
        self.call(move |server| server.engine.begin_load(tier_bytes))
    }

    pub fn count_keys(&self) -> Result<u64> {
        self.call(|server| server.report().keys)
    }

    /// Tells a node that its keys cannot be loaded.
    pub fn report_damage(&self, previous_stop: Option<FinalPosition>) -> Result<()> {
        self.call(move |server| {
            if let Some(driver) = &mut server.driver {
                if let Some(record) = previous_stop {
                    driver.step(Input::PreviousStop(record), &mut server.engine, now());
                }
                driver.step(Input::Damaged, &mut server.engine, now());
            }
        })
    }

    /// Where a node's in-sync copy ends.
    pub fn final_position(&self) -> Result<Option<FinalPosition>> {
        self.call(|server| server.driver.as_ref()?.node().final_position())
    }

    /// Returns the number of keys that the loading has evicted.
    pub fn end_load(&self) -> Result<u64> {
        self.call(|server| {
            server.engine.finish_load();
            if let Some(tier) = &server.backends.tier {
                tier.resume_at(server.engine.tier().end());
            }
            server.engine.statistics().evicted
        })
    }

    /// Applies the settings of persistence, and reserves its memory.
    pub fn configure(&self, interval: Duration, fsync: Option<AppendFsync>) -> Result<()> {
        self.call(move |server| {
            server
                .engine
                .describe_persistence(interval.as_secs(), fsync);
            let lag = (server.engine.memory_usage().budget as usize / 256)
                .clamp(2 * CHUNK_BYTES, 4 << 20);
            // The journal, and a chunk with the previous journal and as many bytes of keys. The log
            // fills one batch while it writes another.
            let copies = 3 + fsync.map_or(0, |_| 1 + LogBuffer::WRITE_COPIES);
            server.snapshots.reserved_bytes = WRITER_BYTES + copies * lag;
            server.snapshots.max_unsaved_bytes = lag;
        })
    }

    /// Logs the changes after the loaded ones.
    pub fn start_log(&self, writer: LogWriter, loaded: Checkpoint) -> Result<()> {
        self.call(move |server| {
            server.engine.start_log(loaded);
            server.snapshots.log = Some(writer.clone());
            let shared = server.this.upgrade().expect("the server is shared");
            tokio::task::spawn_local(required("log", log::run(shared, writer)));
        })
    }

    /// Lets the data thread serve the loaded keys.
    pub fn serve(&self, provenance: Provenance) -> Result<()> {
        self.call(move |server| {
            server.snapshots.phase = Phase::Serving;
            if let Some(driver) = &mut server.driver {
                driver.step(Input::Loaded(provenance), &mut server.engine, now());
            }
        })
    }

    /// Ends the loading, or the pause of writes, of a member without persistence.
    pub fn serve_without_persistence(&self) -> Result<()> {
        self.call(|server| {
            server.snapshots.phase = Phase::Disabled;
            server.snapshots.waiting.drain(..).for_each(Waker::wake);
        })
    }

    pub fn on_save_started(&self) -> Result<()> {
        self.call(|server| {
            let saves = &mut server.snapshots.saves;
            saves.is_requested = false;
            saves.running_since = Some(Instant::now());
        })
    }

    pub fn on_save_ended(&self, is_durable: bool) -> Result<()> {
        self.call(move |server| {
            let saves = &mut server.snapshots.saves;
            saves.last_duration = saves.running_since.take().map(|since| since.elapsed());
            saves.last_end = Some(Instant::now());
            saves.has_failed = !is_durable;
            if is_durable {
                saves.last_success = Some(now());
                saves.count += 1;
            }
        })
    }

    /// The one call that does not block.
    pub async fn saves(&self) -> Result<Saves> {
        let (step, result) = with_result(|server| server.snapshots.saves);
        // A failure drops the step, which closes `result`.
        let _ = self.0.send(step).await;
        result.await.context("the data thread has ended")
    }
}

fn with_result<T: Send + 'static>(
    step: impl FnOnce(&mut Server) -> T + Send + 'static,
) -> (Step, oneshot::Receiver<T>) {
    let (sender, receiver) = oneshot::channel();
    (
        Box::new(move |server| drop(sender.send(step(server)))),
        receiver,
    )
}

impl SnapshotReceiver {
    /// Runs steps until the keys are loaded. Returns false if the member gave up.
    pub(super) async fn load(&mut self, server: &RefCell<Server>, heartbeat: &Heartbeat) -> bool {
        while matches!(server.borrow().snapshots.phase, Phase::Loading) {
            heartbeat.touch();
            match tokio::time::timeout(REPORT_INTERVAL, self.0.recv()).await {
                Ok(Some(step)) => step(&mut server.borrow_mut()),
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
            &crate::data::private_memory(),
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
