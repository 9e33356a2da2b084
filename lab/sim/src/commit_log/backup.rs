//! Takes incremental backups during the faults, and restores each on a new disk. It checks the
//! invariants of the core's `backup` module against the committed logs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use quorate_commit_log_core::backup::{BackupIndex, ClusterClient, export, restore};
use quorate_commit_log_core::cluster::ClusterMetadata;
use quorate_commit_log_core::{
    Broker, Identity, Millis, Offset, PartitionId, Settings, StandaloneController,
};
use quorate_kafka::Request;
use quorate_store::{Disk, MemFs};

use super::codec::{encode, read};
use super::committed_log::LogSlice;
use super::state::{BACKUP, Event, World};
use crate::harness::{Phase, draw_size};
use crate::queue::{Time, micros, ms};

const REQUEST_TIMEOUT: Time = ms(200);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const MAX_RETRIES: usize = 4;
/// The clock of the machine that restores.
const RESTORED_AT: Millis = 1;

/// A backup blocks, so its client runs the simulation's events while it waits.
struct SimulatedClient<'a> {
    world: RefCell<&'a mut World>,
    at: usize,
    generation: u64,
}

impl SimulatedClient<'_> {
    fn call<T>(&self, send: impl FnOnce(&mut Broker, mpsc::Sender<T>, Millis)) -> Result<T> {
        self.metadata()?;
        let mut world = self.world.borrow_mut();
        let (sender, receiver) = mpsc::channel();
        world.with_broker(self.at, |broker, now| send(broker, sender, now));
        let deadline = world.now() + REQUEST_TIMEOUT;
        loop {
            match receiver.try_recv() {
                Err(mpsc::TryRecvError::Empty) if world.now() < deadline => world.run_next_event(),
                result => return Ok(result?),
            }
        }
    }
}

impl ClusterClient for SimulatedClient<'_> {
    fn metadata(&self) -> Result<Arc<ClusterMetadata>> {
        // A pause sends requests when it is dropped, and a second panic would abort the process.
        ensure!(!std::thread::panicking(), "a check has failed");
        let mut world = self.world.borrow_mut();
        while world.nodes[self.at].is_paused() {
            world.run_next_event();
        }
        let node = &world.nodes[self.at];
        let process = node
            .process
            .as_ref()
            .filter(|_| node.generation == self.generation);
        Ok(Arc::clone(
            process
                .context("the broker has exited")?
                .broker
                .cluster_metadata(),
        ))
    }

    fn latest_metadata(&self) -> Result<Arc<ClusterMetadata>> {
        let version = self.world.borrow().kind.metadata.version;
        let latest = self.call::<Arc<ClusterMetadata>>(|broker, sender, now| {
            broker.read_metadata(Box::new(move |it| drop(sender.send(it))), now)
        })?;
        assert!(
            latest.version >= version,
            "backup: a read of the metadata is stale"
        );
        Ok(latest)
    }

    fn request<R: Request>(&self, to: i32, request: &R) -> Result<R::Response> {
        let version = *R::VERSIONS.end();
        let identity = Identity {
            is_broker: true,
            ..Default::default()
        };
        let frame = self.call::<Bytes>(|broker, sender, now| {
            let frame = encode(0, version, request);
            broker.relay(
                to,
                identity,
                frame,
                Box::new(move |it| drop(sender.send(it))),
                now,
            )
        })?;
        let mut world = self.world.borrow_mut();
        world.in_progress(BACKUP, [to as usize; 2]);
        // A stall lets whole transactions and compactions pass between two requests.
        if world.rng.u8(..16) == 0 {
            let stall = world.rng.u64(..ms(60));
            world.run_for(stall);
        }
        Ok(read::<R>(frame, version))
    }

    fn retry<T>(&self, mut step: impl FnMut() -> Result<T>) -> Result<T> {
        for _ in 0..MAX_RETRIES {
            match step() {
                Err(_) if self.metadata().is_ok() => self.sleep(RETRY_BACKOFF),
                result => return result,
            }
        }
        step()
    }

    fn now(&self) -> Millis {
        (self.world.borrow().now() / ms(1)) as Millis
    }

    fn sleep(&self, duration: Duration) {
        self.world.borrow_mut().run_for(micros(duration));
    }
}

impl World {
    fn run_for(&mut self, duration: Time) {
        let until = self.now() + duration;
        while self.now() < until {
            self.run_next_event();
        }
    }

    /// Takes a backup, and schedules more until one has succeeded after the faults.
    pub(super) fn take_backup(&mut self) {
        let began_at = self.now();
        let is_last = self.phase > Phase::Faults;
        let at = self.rng.usize(..self.nodes.len());
        let generation = self.nodes[at].generation;
        let mut rng = self.rng.fork();
        let base = self.kind.backups.last.clone();
        let chunks = RefCell::new(std::mem::take(&mut self.kind.backups.chunks));
        let put = |batches: &[u8]| -> Result<String> {
            let name = chunks.borrow().len().to_string();
            chunks.borrow_mut().insert(name.clone(), batches.to_vec());
            Ok(name)
        };
        let client = SimulatedClient {
            world: RefCell::new(&mut *self),
            at,
            generation,
        };
        let exported = export(&client, base, draw_size(&mut rng, 8192), &put, &mut rng);
        self.kind.backups.chunks = chunks.into_inner();
        self.trace
            .event(self.now(), &[19, exported.is_ok().into()], || {
                format!(
                    "n-{at} ends a backup: {:?}",
                    exported.as_ref().map(|it| &it.logs)
                )
            });
        if let Ok(index) = exported {
            self.check_backup(&index, began_at);
            self.counters.add("backups restored");
            self.kind.backups.last = index;
            self.kind.backups.is_done = is_last;
        }
        if !self.kind.backups.is_done {
            let pause = self.rng.u64(ms(10)..ms(200));
            self.after(pause, Event::Backup);
        }
    }

    fn check_backup(&mut self, index: &BackupIndex, began_at: Time) {
        let restored = self
            .restore_backup(index)
            .unwrap_or_else(|error| panic!("restore: {error}"));
        let metadata = restored.cluster_metadata();
        assert!(
            metadata.next_producer >= self.kind.metadata.next_producer,
            "restore: producer ids are used again"
        );
        assert_eq!(
            restored.open_transactions(),
            0,
            "restore: transactions stay open"
        );
        let mut cut = BTreeMap::new();
        for (id, committed) in &self.kind.logs {
            let Some(copy) = index.logs.get(&id.topic).and_then(|it| it.get(&id.index)) else {
                continue;
            };
            let name = &committed.topic;
            let epoch = |it: &ClusterMetadata| it.partition(name, id.index).map(|it| it.epoch);
            assert!(
                epoch(metadata) > epoch(&self.kind.metadata),
                "restore: leader epochs of {name} are used again"
            );
            let log = restored.partitions()[id]
                .log()
                .expect("restore: a log is offline");
            assert!(
                copy.end() <= committed.end()
                    && log.start_offset() == copy.start
                    && copy.start <= committed.deletable_below,
                "backup: {name} has the wrong range: {copy:?}"
            );
            let slice =
                LogSlice::read(log, copy.start..copy.end()).expect("restore: a log is damaged");
            let verdict = committed.compare(slice, copy.end(), self.tombstone_expiry());
            verdict.unwrap_or_else(|why| panic!("backup: {name}-{}: {why}", id.index));
            cut.insert(*id, copy.end());
        }
        self.check_cut(&cut, began_at);
    }

    fn check_cut(&self, cut: &BTreeMap<PartitionId, Offset>, began_at: Time) {
        let logs = &self.kind.logs;
        let end = |id: &PartitionId| cut.get(id).copied().unwrap_or(0);
        // A group's offset may refer to any record that was committed before it.
        let last_offset_at = logs
            .iter()
            .filter(|(_, log)| log.topic == "__consumer_offsets")
            .filter_map(|(id, log)| log.entries[..end(id) as usize].last())
            .fold(began_at, |time, it| time.max(it.committed_at));
        for (id, log) in logs {
            let complete_until = match log.topic.as_str() {
                "__transaction_state" => continue,
                "__consumer_offsets" => began_at,
                _ => last_offset_at,
            };
            let next = log.entries.get(end(id) as usize);
            assert!(
                next.is_none_or(|it| it.committed_at >= complete_until),
                "backup: the cut of {} lacks {next:?}",
                log.topic
            );
        }
        for writes in self.kind.transactions.model.writes.values() {
            let mut visible = writes.iter().filter_map(|(id, offset)| {
                Some(logs.get(id)?.entries[*offset as usize].is_visible(end(id)))
            });
            let first = visible.next();
            assert!(
                visible.all(|it| Some(it) == first),
                "backup: the cut tears the transaction {writes:?}"
            );
        }
    }

    /// Restores a backup, loses power, and starts a standalone broker on the disk.
    fn restore_backup(&mut self, index: &BackupIndex) -> Result<Broker> {
        let fs = MemFs::default();
        let disk: Disk = Arc::new(fs.clone());
        let settings = Settings {
            brokers: 1,
            ..self.broker_settings(0)
        };
        let chunks = &self.kind.backups.chunks;
        let index = BackupIndex::decode(index.encode())?;
        restore(
            &disk,
            &settings,
            &index,
            &|name| Ok(chunks[name].clone()),
            || RESTORED_AT,
        )
        .map_err(anyhow::Error::from_boxed)?;
        fs.crash(&mut self.rng);
        let mut broker = Broker::open(Arc::clone(&disk), settings, RESTORED_AT)?;
        broker.tick(RESTORED_AT);
        StandaloneController::open(disk, 0)?.exchange_messages(&mut broker, RESTORED_AT);
        ensure!(
            broker.lifecycle().is_registered(),
            "the broker does not register"
        );
        Ok(broker)
    }
}
