//! The broker: dispatches client requests, runs the delayed operations and takes part in the cluster.

mod browse;
mod cleaner;
mod configs;
mod delete_offsets;
mod delete_records;
mod describe_cluster;
mod describe_groups;
mod dispatch;
mod fetch;
mod group_coordinator;
mod group_store;
mod identity;
mod isolation;
mod lifecycle;
mod list_offsets;
mod metadata;
mod offsets;
mod partitions;
mod produce;
mod producer_id;
mod replica_manager;
mod replication;
mod scrub;
mod shutdown_marker;
pub(crate) mod standalone_metadata;
mod stats;
#[cfg(test)]
mod tests;
mod topics;
mod unassigned;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::apis::{OffsetCommitRequest, ProduceRequest};
use quorate_kafka::{ErrorCode, Request, encode_response};
use quorate_store::{Disk, LogError};

use crate::Millis;
use crate::clients::{ClientId, Clients, Frame, RequestContext, RequestId};
use crate::cluster::ClusterMetadata;
use crate::groups::Group;
use crate::log::Flush;
use crate::partition::{Partition, ResponseSlot};
use crate::settings::Settings;

pub use browse::{ConsumerPosition, GroupOverview, PageEnd, RecordPage};
pub use dispatch::{BadRequest, supported_apis};
pub use produce::ProduceOutcome;
pub use stats::IsrStats;

/// `log.retention.check.interval.ms`. Offset expiry runs at the same interval.
const RETENTION_CHECK_INTERVAL: Millis = 30_000;

/// A topic id and partition index. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    topic: u128,
    index: i32,
}

impl PartitionId {
    /// The id range of a topic's partitions.
    fn all_of(topic: u128) -> RangeInclusive<Self> {
        let [first, last] = [0, i32::MAX].map(|index| Self { topic, index });
        first..=last
    }
}

/// One round of flush jobs. They run off the event loop, and may run in parallel.
pub type Flushes = Vec<(PartitionId, Flush)>;

/// A sans-I/O Kafka broker.
pub struct Broker {
    disk: Disk,
    settings: Settings,
    identity: identity::Identity,
    shutdown_marker: shutdown_marker::ShutdownMarker,
    rng: fastrand::Rng,
    clients: Clients,
    lifecycle: lifecycle::BrokerLifecycle,
    isolation: isolation::Isolation,
    /// The standalone metadata, with which broker 0 bootstraps a cluster.
    bootstrap_metadata: ClusterMetadata,
    partitions: BTreeMap<PartitionId, Partition>,
    /// Whether some assigned replicas have no log yet.
    has_missing_logs: bool,
    /// The partitions that may need a flush.
    dirty: BTreeSet<PartitionId>,
    followers: BTreeMap<i32, replication::Follower>,
    leaders: BTreeMap<i32, replication::Leader>,
    last_request: i64,
    resend_at: Millis,
    /// Offline replicas that have been reported to the controller.
    repairing: BTreeSet<PartitionId>,
    /// The unused part of this broker's producer id block.
    producer_ids: Range<i64>,
    delayed_produces: BTreeMap<RequestId, produce::DelayedProduce>,
    produce_outcomes: Vec<ProduceOutcome>,
    /// The error of the `acks=0` request being served, which closes its connection.
    acks0_error: Option<ErrorCode>,
    /// The machine's clock minus the broker's own, which stands still while the machine is suspended.
    clock_skew: Millis,
    delayed_fetches: BTreeMap<RequestId, fetch::DelayedFetch>,
    /// See [`Broker::set_fetch_budget`].
    fetch_budget: usize,
    delayed_commits: BTreeMap<RequestId, offsets::DelayedCommit>,
    delayed_offset_deletes: BTreeMap<RequestId, delete_offsets::DelayedOffsetDelete>,
    group_writes: BTreeMap<RequestId, group_store::PendingWrite>,
    delayed_delete_records: BTreeMap<RequestId, delete_records::DelayedDeleteRecords>,
    /// The deadlines of all delayed operations.
    deadlines: BTreeSet<(Millis, RequestId)>,
    groups: BTreeMap<String, Group>,
    /// The estimated memory use of the groups.
    group_bytes: usize,
    /// The offsets partitions that this coordinator has loaded, with the leader epoch.
    loaded: BTreeMap<i32, (PartitionId, i32)>,
    /// The committed offsets, by group.
    offsets: BTreeMap<String, offsets::Offsets>,
    /// An upper estimate of their memory use.
    offset_bytes: usize,
    /// When each group was last active.
    group_active_at: BTreeMap<String, Millis>,
    /// Subscribed partitions that no member is assigned to.
    unassigned: unassigned::Unassigned,
    retention_check_at: Millis,
    /// Partitions whose active segment is still to be checked against `segment.ms`.
    to_roll: BTreeSet<PartitionId>,
    /// The partition that was compacted last.
    last_cleaned: Option<PartitionId>,
    scrubbing: scrub::ScrubProgress,
}

impl Broker {
    /// Opens the logs on the disk. A corrupt partition stays offline. The others are served once the metadata assigns their
    /// roles.
    ///
    /// # Errors
    /// An I/O error, or a corrupt identity or manifest file.
    pub fn open(disk: Disk, settings: Settings, now: Millis) -> Result<Self, LogError> {
        let mut rng = fastrand::Rng::with_seed(settings.seed);
        let beginning = match settings.brokers {
            1 => ClusterMetadata::default(),
            _ => standalone_metadata::load(&*disk, settings.broker)?,
        };
        let mut broker = Self {
            bootstrap_metadata: beginning,
            identity: identity::Identity::open(&disk, &settings, rng.i64(1..))?,
            shutdown_marker: shutdown_marker::ShutdownMarker::open(&disk, settings.boot_id)?,
            lifecycle: lifecycle::BrokerLifecycle::new(rng.i64(1..), now),
            isolation: isolation::Isolation::default(),
            rng,
            disk,
            settings,
            clients: Clients::default(),
            partitions: BTreeMap::new(),
            has_missing_logs: false,
            dirty: BTreeSet::new(),
            followers: BTreeMap::new(),
            leaders: BTreeMap::new(),
            last_request: 0,
            resend_at: now,
            repairing: BTreeSet::new(),
            producer_ids: 0..0,
            delayed_produces: BTreeMap::new(),
            produce_outcomes: Vec::new(),
            acks0_error: None,
            clock_skew: 0,
            delayed_fetches: BTreeMap::new(),
            fetch_budget: usize::MAX,
            delayed_commits: BTreeMap::new(),
            delayed_offset_deletes: BTreeMap::new(),
            group_writes: BTreeMap::new(),
            delayed_delete_records: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            groups: BTreeMap::new(),
            group_bytes: 0,
            loaded: BTreeMap::new(),
            offsets: BTreeMap::new(),
            offset_bytes: 0,
            group_active_at: BTreeMap::new(),
            unassigned: BTreeMap::new(),
            retention_check_at: now + RETENTION_CHECK_INTERVAL,
            to_roll: BTreeSet::new(),
            last_cleaned: None,
            scrubbing: scrub::ScrubProgress::default(),
        };
        broker.open_partitions(now)?;
        Ok(broker)
    }

    /// Registers a connection with no host.
    pub fn connect(&mut self) -> ClientId {
        self.connect_from(String::new())
    }

    /// Registers a connection from a host.
    pub fn connect_from(&mut self, host: String) -> ClientId {
        self.clients.connect(host)
    }

    /// Removes a connection.
    pub fn disconnect(&mut self, client: ClientId) {
        self.clients.disconnect(client);
        self.isolation.remove(client);
    }

    /// Whether a request may start while earlier ones of its connection are in flight. All others run one at a time, as in Kafka:
    /// they must see earlier effects, and their responses may be large.
    pub fn is_pipelined(frame: &[u8]) -> bool {
        let api = frame.first_chunk().map(|api| i16::from_be_bytes(*api));
        api.is_some_and(|api| [ProduceRequest::KEY, OffsetCommitRequest::KEY].contains(&api))
    }

    /// The number of in-flight requests on a connection.
    pub fn in_flight(&self, client: ClientId) -> usize {
        self.clients.in_flight(client)
    }

    /// Handles a request frame without its length prefix.
    ///
    /// # Errors
    /// The caller must close the connection: the request is malformed, or it failed and has no response.
    pub fn request(
        &mut self,
        client: ClientId,
        frame: Bytes,
        now: Millis,
    ) -> Result<(), BadRequest> {
        dispatch::request(self, client, frame, now)
    }

    /// Takes the responses that are ready to send.
    pub fn take_responses(&mut self) -> Vec<(ClientId, Frame)> {
        self.clients.take_responses()
    }

    /// Takes the outcomes of the produce requests completed since the last call, for metrics.
    pub fn take_produce_outcomes(&mut self) -> Vec<ProduceOutcome> {
        std::mem::take(&mut self.produce_outcomes)
    }

    /// Starts a flush of every partition with new records.
    pub fn begin_flush(&mut self, now: Millis) -> Flushes {
        let mut flushes = Flushes::new();
        for id in std::mem::take(&mut self.dirty) {
            let partition = self.partitions.get_mut(&id);
            match partition.and_then(Partition::begin_flush) {
                Some(flush) => flushes.push((id, flush)),
                None => self.complete_delayed(id, now),
            }
        }
        flushes
    }

    /// Applies the result of a flush from [`Broker::begin_flush`].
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

    /// Runs the timers that are due. Returns the next deadline.
    pub fn tick(&mut self, now: Millis) -> Millis {
        while let Some((_, request_id)) = self
            .deadlines
            .first()
            .filter(|(due, _)| *due <= now)
            .copied()
        {
            self.deadlines.pop_first();
            self.expire_produce(request_id);
            self.complete_delete_records(request_id);
            self.finish_group_write(request_id, ErrorCode::REQUEST_TIMED_OUT);
            self.retry_delayed_fetch(request_id, now);
        }
        if self.has_missing_logs {
            self.reconcile_replicas(&Arc::clone(&self.lifecycle.metadata), now);
        }
        self.tick_lifecycle(now);
        self.resend_positions(now);
        if self.retention_check_at <= now {
            self.apply_retention(now);
            self.expire_offsets(now);
            self.recount_offset_bytes();
            self.update_unassigned(now);
            self.repairing.clear();
            self.retention_check_at = now + RETENTION_CHECK_INTERVAL;
        }
        self.roll_segments(now);
        let next = self.tick_groups(now).min(self.retention_check_at);
        let next = next.min(self.lifecycle.deadline()).min(self.resend_at);
        let has_work = self.has_missing_logs || !self.to_roll.is_empty();
        let next = if has_work { now } else { next };
        self.deadlines
            .first()
            .map_or(next, |(due, _)| next.min(*due))
    }

    /// Closes all logs cleanly, so that the next start is fast. Later metadata no longer applies to this process.
    ///
    /// # Errors
    /// An I/O error.
    pub fn close(&mut self) -> Result<(), LogError> {
        self.lifecycle.session = 0;
        let mut is_healthy = true;
        for partition in std::mem::take(&mut self.partitions).into_values() {
            if partition.fault().is_some() {
                is_healthy = false;
            } else {
                partition.close()?;
            }
        }
        match is_healthy {
            true => self.shutdown_marker.mark_clean(&self.disk),
            false => Ok(()),
        }
    }

    /// The unique id of its disk.
    pub fn incarnation(&self) -> i64 {
        self.identity.incarnation
    }

    /// The number of topics, and of local replicas.
    pub fn size(&self) -> (usize, usize) {
        (self.lifecycle.metadata.topics.len(), self.partitions.len())
    }

    /// The earliest deadline of a delayed operation.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(due, _)| *due)
    }

    /// The offline local replicas: topic, partition index and error.
    pub fn offline_replicas(&self) -> impl Iterator<Item = (&str, i32, &LogError)> {
        self.partitions.iter().filter_map(|(id, partition)| {
            let fault = partition.fault()?;
            let (name, _) = self.lifecycle.metadata.topic(id.topic)?;
            Some((name.as_str(), id.index, fault))
        })
    }

    /// Whether the disk belongs to the cluster metadata with this uid.
    fn belongs_to(&mut self, cluster_uid: i64) -> bool {
        self.identity.belongs_to(&self.disk, cluster_uid)
    }

    fn respond<R: Request>(&mut self, call: &RequestContext, with: &R::Response) {
        let frame = encode_response::<R>(call.correlation, call.version, with);
        self.clients.respond(call.request_id, frame);
    }

    /// Schedules flush and replication after an append.
    fn on_append(&mut self, id: PartitionId) {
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
            self.acknowledge(request_id, slot, error);
        }
        self.update_coordinator(id, now);
        for request_id in progress.readers {
            self.retry_delayed_fetch(request_id, now);
        }
    }

    fn complete_all_delayed(&mut self, now: Millis) {
        for id in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.complete_delayed(id, now);
        }
    }

    fn acknowledge(&mut self, request_id: RequestId, slot: ResponseSlot, error: ErrorCode) {
        self.isolation.record_progress(request_id);
        if self.delayed_commits.contains_key(&request_id) {
            self.acknowledge_commit(request_id, error);
        } else if self.group_writes.contains_key(&request_id) {
            self.finish_group_write(request_id, error);
        } else if self.delayed_offset_deletes.contains_key(&request_id) {
            self.acknowledge_offset_delete(request_id, slot, error);
        } else {
            self.acknowledge_produce(request_id, slot, error);
        }
    }

    /// Resolves a topic name and partition index, whether or not the replica is local.
    fn partition_id(&self, topic: &str, index: i32) -> Result<PartitionId, ErrorCode> {
        let topic = self.lifecycle.metadata.topics.get(topic);
        let has_partition = |partitions: usize| (0..partitions as i32).contains(&index);
        let topic = topic.filter(|topic| has_partition(topic.partitions.len()));
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.id;
        Ok(PartitionId { topic, index })
    }

    /// Looks up a local replica.
    fn partition(
        &mut self,
        topic: &str,
        index: i32,
    ) -> Result<(PartitionId, &mut Partition), ErrorCode> {
        let id = self.partition_id(topic, index)?;
        let found = self.partitions.get_mut(&id).map(|found| (id, found));
        found.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }
}
