//! The broker's replica manager: owns the local partitions, appends to and reads from them, replicates them, and holds the
//! requests that wait for them.
//!
//! It calls no other part of the broker. What concerns them is queued as an [`Effect`].

mod assignment;
mod backup;
mod browse;
mod catch_up;
mod cleaner;
mod delete_records;
mod deletion;
mod fetch;
mod free_space;
mod list_offsets;
mod log_memory;
mod produce;
mod quarantine;
mod read_job;
mod replay;
mod replication;
mod retention;
mod salvage;
mod scrub;
mod transactions;
mod unknown_producers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

use quorate_kafka::{EncodedResponse, ErrorCode, Request};
use quorate_store::{Disk, LogError};

use crate::clients::{RequestContext, RequestId};
use crate::cluster::{ClusterMetadata, LogEnd, Message, PartitionId, PartitionLogEnd};
use crate::error_log::{ErrorLog, Errors, Task};
use crate::executor::Executor;
use crate::log::{Flush, Log};
use crate::partition::{Acks, Partition, ResponseSlot};
use crate::request_numbers::RequestNumbers;
use crate::settings::Settings;
use crate::tuning::Tuning;
use crate::{Millis, Offset};

pub use assignment::{MANIFEST_FILE, Manifest};
pub use browse::{PageEnd, RecordPage};
pub use free_space::PRODUCER_RESERVE;
pub use produce::ProduceOutcome;
pub use read_job::ReadJob;
pub use replay::Replay;
pub use salvage::SalvageJob;
pub use transactions::Verdict;

/// One round of flush jobs. They run off the event loop, and may run in parallel.
pub type Flushes = Vec<(PartitionId, Flush)>;

/// An output of the replica manager for another part of the broker.
pub enum Effect {
    /// Complete a client's request.
    Respond(RequestId, EncodedResponse),
    /// A client's request got records or an acknowledgement.
    Progress(RequestId),
    /// A write that no delayed produce waits for has committed or failed. It may be a coordinator's.
    Acknowledged(RequestId, ResponseSlot, ErrorCode),
    /// A partition's role or high watermark may have changed.
    PartitionChanged(PartitionId),
    /// Send a heartbeat now, because the controller must learn of an ISR change or a failed replica.
    Heartbeat,
}

/// Counts of recovery work since the process started.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecoveryCounters {
    /// Replicas outside the ISR that began to copy their leader into an empty log.
    pub full_copies: u64,
    /// Record bytes received for replicas outside the ISR.
    pub catch_up_bytes: u64,
    /// Record bytes that coordinators have read to load their partitions.
    pub replayed_bytes: u64,
}

/// The local replicas and their delayed operations.
pub struct ReplicaManager {
    disk: Disk,
    settings: Settings,
    pub(crate) tuning: Tuning,
    /// [`Executor::for_each`], with which new logs are created.
    for_each: fn(usize, &(dyn Fn(usize) + Sync)),
    /// The metadata that was applied last.
    metadata: Arc<ClusterMetadata>,
    partitions: BTreeMap<PartitionId, Partition>,
    /// Whether an active controller has responded recently. If not, leadership may have moved.
    pub(crate) has_controller: bool,
    /// Whether some assigned replicas have no log yet.
    has_missing_logs: bool,
    /// The topics that have logs which are no longer assigned.
    to_delete: BTreeSet<u128>,
    /// Whether the last metadata applied left some of those logs for the next step.
    is_deleting: bool,
    /// Offline replicas whose log could not be created. They never held a record.
    uncreated: BTreeSet<PartitionId>,
    /// The partitions that may need a flush.
    dirty: BTreeSet<PartitionId>,
    followers: BTreeMap<i32, replication::Follower>,
    leaders: BTreeMap<i32, replication::Leader>,
    requests: RequestNumbers,
    resend_at: Millis,
    /// Until when the throttle pauses the copying of moving partitions.
    moves_resume_at: Option<Millis>,
    /// Offline replicas that have been reported to the controller.
    repairing: BTreeSet<PartitionId>,
    /// Offline replicas that the controller has given up, and that are emptied once their partition has a leader.
    awaiting_leader: BTreeSet<PartitionId>,
    /// The files of emptied replicas.
    quarantined: Vec<quarantine::Quarantined>,
    delayed_produces: BTreeMap<RequestId, produce::DelayedProduce>,
    produce_outcomes: Vec<ProduceOutcome>,
    unknown_producers: unknown_producers::UnknownProducers,
    /// The error of the `acks=0` request being served, which closes its connection.
    acks0_error: Option<ErrorCode>,
    /// The machine's clock minus the broker's own, which stands still while the machine is suspended.
    clock_skew: Millis,
    delayed_fetches: BTreeMap<RequestId, fetch::DelayedFetch>,
    /// The fetches that wait for a [`ReadJob`].
    cold_fetches: VecDeque<fetch::DelayedFetch>,
    /// See [`ReplicaManager::set_fetch_budget`].
    fetch_budget: usize,
    delayed_delete_records: BTreeMap<RequestId, delete_records::DelayedDeleteRecords>,
    /// The deadlines of all delayed operations.
    deadlines: BTreeSet<(Millis, RequestId)>,
    retention_check_at: Millis,
    free_space: free_space::FreeSpace,
    /// The partitions that the current retention check has not finished.
    to_retain: BTreeSet<PartitionId>,
    /// Whether that check has yet to delete the files of emptied logs.
    may_have_discarded: bool,
    pub(crate) memory: log_memory::LogMemory,
    /// When the coordinators' replays take their next step.
    replays_due: BTreeMap<PartitionId, Millis>,
    salvages: BTreeMap<PartitionId, salvage::Salvage>,
    pub(crate) counters: RecoveryCounters,
    /// The partition that was compacted last.
    last_cleaned: Option<PartitionId>,
    /// The id and the deadline of a backup's pause, until compaction resumes.
    compaction_pause: Option<(i64, Millis)>,
    scrubbing: scrub::ScrubProgress,
    messages: Vec<(i32, Message)>,
    effects: VecDeque<Effect>,
    /// The broker's errors that belong to no partition.
    pub(crate) errors: ErrorLog,
}

impl ReplicaManager {
    /// Opens the logs on the disk. They get their roles when the metadata arrives.
    pub fn open<E: Executor>(
        disk: Disk,
        settings: Settings,
        tuning: Tuning,
        executor: &E,
        session: i64,
        now: Millis,
    ) -> Result<Self, LogError> {
        let mut replicas = Self {
            retention_check_at: now + settings.retention_check_interval,
            free_space: free_space::FreeSpace::new(Arc::clone(&disk)),
            disk,
            settings,
            tuning,
            for_each: E::for_each,
            metadata: Arc::default(),
            partitions: BTreeMap::new(),
            has_controller: true,
            has_missing_logs: false,
            to_delete: BTreeSet::new(),
            is_deleting: false,
            uncreated: BTreeSet::new(),
            dirty: BTreeSet::new(),
            followers: BTreeMap::new(),
            leaders: BTreeMap::new(),
            requests: RequestNumbers::new(session),
            resend_at: now,
            moves_resume_at: None,
            repairing: BTreeSet::new(),
            awaiting_leader: BTreeSet::new(),
            quarantined: Vec::new(),
            delayed_produces: BTreeMap::new(),
            produce_outcomes: Vec::new(),
            unknown_producers: Default::default(),
            acks0_error: None,
            clock_skew: 0,
            delayed_fetches: BTreeMap::new(),
            cold_fetches: VecDeque::new(),
            fetch_budget: usize::MAX,
            delayed_delete_records: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            to_retain: BTreeSet::new(),
            may_have_discarded: false,
            memory: Default::default(),
            replays_due: BTreeMap::new(),
            salvages: BTreeMap::new(),
            counters: RecoveryCounters::default(),
            last_cleaned: None,
            compaction_pause: None,
            scrubbing: scrub::ScrubProgress::new(session),
            messages: Vec::new(),
            effects: VecDeque::new(),
            errors: ErrorLog::default(),
        };
        replicas.open_partitions(executor, now)?;
        Ok(replicas)
    }

    /// Closes the healthy logs cleanly. Returns whether all logs were healthy.
    pub fn close(&mut self, executor: &impl Executor) -> Result<bool, LogError> {
        let (healthy, offline): (Vec<_>, Vec<_>) = std::mem::take(&mut self.partitions)
            .into_values()
            .partition(|partition| partition.fault().is_none());
        let closed = executor.map(healthy, Partition::close);
        closed.into_iter().collect::<Result<(), _>>()?;
        Ok(offline.is_empty())
    }

    /// Takes the oldest queued effect.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes the errors of the broker and its partitions.
    pub fn take_errors(&mut self) -> BTreeMap<Task, Errors> {
        for partition in self.partitions.values_mut() {
            self.errors.append(&mut partition.errors);
        }
        self.errors.take()
    }

    /// The metadata that was applied last.
    pub fn metadata(&self) -> &ClusterMetadata {
        &self.metadata
    }

    /// All local replicas.
    pub fn partitions(&self) -> &BTreeMap<PartitionId, Partition> {
        &self.partitions
    }

    /// The log of a local replica that is online.
    pub fn log(&self, id: PartitionId) -> Option<&Log> {
        self.partitions.get(&id)?.log().ok()
    }

    /// Looks up a local replica.
    pub fn replica(&self, topic: &str, index: i32) -> Option<&Partition> {
        self.partitions
            .get(&self.metadata.partition_id(topic, index).ok()?)
    }

    /// Looks up a local replica for a request.
    pub fn partition(
        &mut self,
        topic: &str,
        index: i32,
    ) -> Result<(PartitionId, &mut Partition), ErrorCode> {
        let id = self.metadata.partition_id(topic, index)?;
        let found = self.partitions.get_mut(&id).map(|found| (id, found));
        found.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// The ends of all logs. An offline log counts as empty.
    pub fn log_ends(&self) -> Vec<PartitionLogEnd> {
        let ends = self.partitions.iter().map(|(id, partition)| {
            let log_end = partition.log().map_or(LogEnd::default(), |log| LogEnd {
                last_epoch: log.last_epoch_ever().unwrap_or(-1),
                end: log.end_offset(),
            });
            PartitionLogEnd {
                topic: id.topic,
                index: id.index,
                log_end,
            }
        });
        ends.collect()
    }

    /// Appends a coordinator's batch to an internal topic with `acks=all`. Returns the offset after it.
    pub fn append_internal(
        &mut self,
        topic: &str,
        index: i32,
        batch: &[u8],
        now: Millis,
    ) -> Result<Offset, ErrorCode> {
        let fits = self
            .free_space
            .take(batch.len(), free_space::INTERNAL_RESERVE);
        let (id, partition) = self.partition(topic, index)?;
        fits?;
        let appended = partition.append(batch, Acks::All, now);
        self.on_append(id);
        appended.map(|(_, end)| end)
    }

    /// Starts a flush of every partition with new records.
    pub fn begin_flush(&mut self, now: Millis) -> Flushes {
        let mut flushes = Flushes::new();
        for id in std::mem::take(&mut self.dirty) {
            let partition = self.partitions.get_mut(&id);
            let flush = partition.and_then(|partition| {
                let log = partition.log_mut()?;
                log.set_summary_interval(self.tuning.summary_interval_bytes);
                partition.begin_flush()
            });
            match flush {
                Some(flush) => flushes.push((id, flush)),
                None => self.complete_delayed(id, now),
            }
        }
        flushes
    }

    /// Applies the result of a flush from [`ReplicaManager::begin_flush`].
    pub fn end_flush(
        &mut self,
        id: PartitionId,
        flush: Flush,
        result: io::Result<()>,
        now: Millis,
    ) {
        // The topic may have been deleted in the meantime.
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.end_flush(flush, result);
            if partition
                .log()
                .is_ok_and(|log| log.flushed() < log.end_offset())
                || partition.needs_flush()
            {
                self.dirty.insert(id);
            }
            self.schedule_replication(id);
            self.complete_delayed(id, now);
        }
    }

    /// Whether any partition may need a flush.
    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Completes the delayed operations that have timed out.
    pub fn expire_delayed(&mut self, now: Millis) {
        self.moves_resume_at.take_if(|at| *at <= now);
        let replays = self.replays_due.extract_if(.., |_, due| *due <= now);
        self.effects
            .extend(replays.map(|(id, _)| Effect::PartitionChanged(id)));
        while let Some((_, request_id)) = self
            .deadlines
            .first()
            .filter(|(due, _)| *due <= now)
            .copied()
        {
            self.deadlines.pop_first();
            self.expire_produce(request_id);
            self.complete_delete_records(request_id);
            self.retry_delayed_fetch(request_id, now);
        }
    }

    /// The earliest deadline of a delayed operation.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines
            .first()
            .map(|(due, _)| *due)
            .into_iter()
            .chain(self.moves_resume_at)
            .chain(self.replays_due.values().copied())
            .min()
    }

    /// The produce and fetch requests that are waiting.
    pub fn delayed_requests(&self) -> impl Iterator<Item = RequestId> {
        self.delayed_produces
            .keys()
            .chain(self.delayed_fetches.keys())
            .copied()
    }

    /// Runs the periodic work that is due. Returns when more is due.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.free_space.invalidate();
        self.unknown_producers.expire(now);
        self.resend_positions(now);
        if self.retention_check_at <= now {
            self.begin_retention_check();
            self.repairing.clear();
            self.retention_check_at = now + self.settings.retention_check_interval;
        }
        self.shrink_quarantine(now);
        self.apply_retention(now);
        self.limit_log_memory(now);
        let is_retaining = self.may_have_discarded || !self.to_retain.is_empty();
        match self.has_pending_logs() || is_retaining || self.memory.is_trimming() {
            true => now,
            false => self.retention_check_at.min(self.resend_at),
        }
    }

    fn respond<R: Request>(&mut self, call: &RequestContext, response: &R::Response) {
        let response = call.encode::<R>(response);
        self.effects
            .push_back(Effect::Respond(call.request_id, response));
    }

    /// Schedules flush and replication after an append.
    pub fn on_append(&mut self, id: PartitionId) {
        self.dirty.insert(id);
        self.schedule_replication(id);
    }

    /// Advances a partition's high watermark and completes its delayed operations.
    fn complete_delayed(&mut self, id: PartitionId, now: Millis) {
        let Some(partition) = self.partitions.get_mut(&id) else {
            return;
        };
        let progress = partition.complete_delayed();
        for (request_id, slot, error) in progress.acknowledged {
            self.effects.push_back(Effect::Progress(request_id));
            self.acknowledge(request_id, slot, error);
        }
        self.effects.push_back(Effect::PartitionChanged(id));
        for request_id in progress.readers {
            self.retry_delayed_fetch(request_id, now);
        }
    }

    fn complete_all_delayed(&mut self, now: Millis) {
        for id in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.complete_delayed(id, now);
        }
    }
}
