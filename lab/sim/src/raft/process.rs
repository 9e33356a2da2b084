//! A simulated member: its persistent disk and its restartable process.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use quorate_group_core::{
    Config, Context, Groups, Input, LogWriter, PeerMessage, Record, Task, TaskResult,
    open_identity, recover, run,
};
use quorate_raft::{MemberAddress, MemberId, WriteId};
use quorate_store::{
    Batch, Disk, FileSystem, MapStore, MemFs, Read, StateError, StateStore, TornTail,
};

use super::RecordingMachine;
use super::check_quorum::QuorumChecker;
use super::swarm::Swarm;
use super::wal_model::WalModel;
use super::{CLUSTER, GROUP};
use crate::queue::Time;

/// The election timeout of the simulated group, in milliseconds.
pub const ELECTION_MS: u64 = 150;
const HEARTBEAT_MS: u64 = 50;
/// The stall threshold in milliseconds.
pub const STALL_MS: u64 = 300;

/// The range of skewed clock speeds, in thousandths of simulated time.
pub const CLOCK_SPEEDS: Range<u64> = 930..1070;

/// The latest initial value of a process's clock, in microseconds: one day.
const LATEST_ORIGIN: u64 = 86_400_000_000;

/// A pod with its volume, which hosts one member at a time.
pub struct Slot {
    /// Its name.
    pub name: String,
    /// Retains a longer log tail than the others.
    pub keeps_more: bool,
    /// Its volume.
    pub disk: MemFs,
    /// Its state store.
    pub store: MapStore,
    /// The identity on the volume, once a process has started on it.
    pub identity: Option<MemberId>,
    /// The reference model of its WAL.
    pub wal_model: WalModel,
    /// How often it was started.
    pub incarnation: u64,
    /// The process, while there is one.
    pub process: Option<Process>,
    /// Its clock's speed, in thousandths of the simulation's.
    pub speed: u64,
    /// The process is paused until this time.
    pub paused_until: Time,
    /// The disk is slow until this time.
    pub slow_until: Time,
    /// The disk is stalled until this time. With `true`, only state I/O stalls.
    pub frozen: (Time, bool),
    /// Damage was injected, whether or not it has been detected.
    pub damaged: bool,
    /// The next sync fails.
    pub sync_fails: bool,
    /// Cut the power once several frames are written but not synced.
    pub tears: bool,
}

/// A running member.
pub struct Process {
    /// The member's sans-io state machine.
    pub groups: Groups,
    /// Its log; `None` when it is damaged.
    pub log: Option<LogWriter>,
    /// Verifies check quorum.
    pub quorum_checker: QuorumChecker,
    /// Inputs not yet processed.
    pub inbox: Vec<Input>,
    /// When it will run next.
    pub wake_at: Option<Time>,
    /// Records queued for the WAL.
    pub to_write: Vec<(WriteId, Vec<Record>)>,
    /// A sync is in flight.
    pub syncing: bool,
    /// Up to here writes are durable.
    pub durable: WriteId,
    /// Messages that wait for a write.
    pub held: Vec<(WriteId, MemberId, MemberAddress, PeerMessage)>,
    /// Tasks that change the state, one at a time.
    pub state_lane: VecDeque<Task>,
    /// Running tasks, by number.
    pub running: BTreeMap<u64, Task>,
    /// The number of the running state lane task.
    pub state_task: Option<u64>,
    /// Its clock's value at `started`, plus any jumps.
    origin: Duration,
    started: Time,
}

/// The result of starting a process.
#[derive(Debug)]
pub struct Started {
    /// The torn tail that was truncated.
    pub torn: Option<TornTail>,
    /// The old data was quarantined and a new identity generated.
    pub quarantined: bool,
}

impl Slot {
    /// An empty volume.
    pub fn new(name: String, keeps_more: bool, speed: u64) -> Self {
        Slot {
            name,
            keeps_more,
            disk: MemFs::default(),
            store: MapStore::default(),
            identity: None,
            wal_model: WalModel::default(),
            incarnation: 0,
            process: None,
            speed,
            paused_until: 0,
            slow_until: 0,
            frozen: (0, false),
            damaged: false,
            sync_fails: false,
            tears: false,
        }
    }

    /// The slot's peer contact.
    pub fn contact(&self) -> MemberAddress {
        MemberAddress {
            name: self.name.clone(),
            address: format!("{}:7071", self.name),
        }
    }

    /// Replaces the volume with an empty one.
    pub fn wipe(&mut self) {
        self.disk = MemFs::default();
        self.store = MapStore::default();
        self.identity = None;
        self.wal_model = WalModel::default();
        self.damaged = false;
    }

    /// Deletes everything on the volume except the identity.
    pub fn wipe_except_identity(&mut self) -> std::io::Result<()> {
        for name in self.disk.list(Path::new(""))? {
            if name != "identity" {
                self.disk.remove_dir_all(Path::new(&name))?;
            }
        }
        self.disk.sync_dir(Path::new(""))?;
        self.store = MapStore::default();
        self.damaged = true;
        Ok(())
    }

    /// Starts the process from the volume. Fails on an I/O error.
    pub fn start(&mut self, now: Time, swarm: &Swarm, rng: &mut Rng) -> Result<Started, String> {
        self.incarnation += 1;
        let disk: Disk = Arc::new(self.disk.clone());
        let new_id = MemberId(rng.u64(1..));
        let identity = open_identity(&disk, CLUSTER, &self.name, new_id, &[])
            .map_err(|error| error.to_string())?;
        if identity.fresh {
            // In production, the store's files move with the quarantined data.
            self.store = MapStore::default();
            self.wal_model = WalModel::default();
        }
        if identity.damage.is_none() {
            self.identity = Some(identity.id);
        }
        let origin = Duration::from_micros(rng.u64(..LATEST_ORIGIN));
        let config = self.config(swarm, rng.u64(..));
        let recovered = recover(config, &identity, &disk, &self.store, origin)
            .map_err(|error| error.to_string())?;
        self.process = Some(Process {
            groups: recovered.groups,
            log: recovered.log,
            quorum_checker: QuorumChecker::default(),
            inbox: Vec::new(),
            wake_at: None,
            to_write: Vec::new(),
            syncing: false,
            durable: 0,
            held: Vec::new(),
            state_lane: VecDeque::new(),
            running: BTreeMap::new(),
            state_task: None,
            origin,
            started: now,
        });
        Ok(Started {
            torn: recovered.torn,
            quarantined: identity.quarantined.is_some(),
        })
    }

    fn config(&self, swarm: &Swarm, seed: u64) -> Config {
        Config {
            election_timeout: Duration::from_millis(ELECTION_MS),
            heartbeat_interval: Duration::from_millis(HEARTBEAT_MS),
            lag_bound_entries: 20,
            request_timeout: Duration::from_millis(swarm.request_timeout_ms),
            max_sessions: 12,
            max_pending_bytes: swarm.pending_bytes,
            compact_after_entries: swarm.compact_after_entries,
            compact_after_bytes: swarm.compact_after_bytes,
            // Vary the retention, so that the next leader's log may reach further back.
            keep_entries: swarm.keep_entries * if self.keeps_more { 10 } else { 1 },
            chunk_bytes: swarm.chunk_bytes,
            segment_bytes: swarm.segment_bytes,
            stall_threshold: Duration::from_millis(STALL_MS),
            slow_threshold: Duration::from_millis(600),
            min_transfer_interval: Duration::from_millis(1000),
            ..Config::new(self.contact(), seed)
        }
    }

    /// The member's local time.
    pub fn clock(&self, now: Time) -> Duration {
        let Some(process) = &self.process else {
            return Duration::ZERO;
        };
        process.origin + Duration::from_micros((now - process.started) * self.speed / 1000)
    }

    /// When the member's clock will show `clock`.
    pub fn time_of(&self, clock: Duration, now: Time) -> Time {
        let Some(process) = &self.process else {
            return now;
        };
        let passed = clock.saturating_sub(process.origin).as_micros() as u64;
        (process.started + (passed * 1000).div_ceil(self.speed)).max(now)
    }

    /// Jumps the member's clock forward. Returns false if no process is running.
    pub fn jump(&mut self, by: Duration) -> bool {
        let Some(process) = &mut self.process else {
            return false;
        };
        process.origin += by;
        true
    }

    /// Whether the torn tail was zeroed. Leftover frames would become valid again behind a frame of the same length.
    pub fn is_tail_zeroed(&self, torn: &TornTail) -> bool {
        let path = format!("log/{:020}.log", torn.at.segment);
        let mut rest = vec![0; torn.bytes as usize];
        let file = self.disk.open(Path::new(&path));
        let read = file.and_then(|file| file.read_at(torn.at.offset, &mut rest));
        read.is_ok() && rest.iter().all(|byte| *byte == 0)
    }

    /// Whether the disk is stalled for the WAL (`log`) or for the state.
    pub fn is_frozen(&self, now: Time, log: bool) -> bool {
        let (until, only_state) = self.frozen;
        now < until && !(log && only_state)
    }

    /// Runs a task, and interrupts it after `budget` operations if given.
    pub fn run(&self, task: Task, machine: &RecordingMachine, budget: Option<u64>) -> TaskResult {
        let disk: Disk = Arc::new(self.disk.clone());
        let store = Interrupted {
            store: &self.store,
            left: AtomicU64::new(budget.unwrap_or(u64::MAX)),
        };
        if let Some(budget) = budget {
            self.disk.fail_after(Some(budget * 100));
        }
        run(
            task,
            &Context {
                disk: &disk,
                store: &store,
                machine,
                feature_level: quorate_group_core::FIRST_LEVEL,
                group: GROUP,
            },
        )
    }
}

/// A state store whose process dies after `left` writes or flushes.
struct Interrupted<'a> {
    store: &'a MapStore,
    left: AtomicU64,
}

impl Interrupted<'_> {
    fn spend(&self) -> Result<(), StateError> {
        let spent = self
            .left
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                left.checked_sub(1)
            });
        spent
            .map(|_| ())
            .map_err(|_| StateError::Io(std::io::Error::other("the process died")))
    }
}

impl Read for Interrupted<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.store.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan(start, end, visit)
    }
}

impl StateStore for Interrupted<'_> {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        self.spend()?;
        self.store.write(batch)
    }

    fn flush(&self) -> Result<(), StateError> {
        self.spend()?;
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.store.view()
    }
}

impl Slot {
    /// When the member's clock showed `clock`.
    pub fn time_of_past(&self, clock: Duration) -> Time {
        let Some(process) = &self.process else {
            return 0;
        };
        process.started
            + clock.saturating_sub(process.origin).as_micros() as u64 * 1000 / self.speed
    }
}
