//! The broker: dispatches client requests, runs the delayed operations and takes part in the cluster.

mod adrift;
mod clean;
mod configs;
mod cut;
mod fetch;
mod forget;
mod group;
mod group_store;
mod identity;
pub(crate) mod inherited;
mod keep;
mod life;
mod list_offsets;
mod look;
mod metadata;
mod offsets;
mod partitions;
mod produce;
mod producer_id;
mod replicas;
mod scrub;
mod seat;
mod serve;
#[cfg(test)]
mod tests;
mod told;
mod topics;
mod unread;
mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::apis::{OffsetCommitRequest, ProduceRequest};
use quorate_kafka::{ErrorCode, Request, answer};
use quorate_store::{Disk, LogError};

use crate::Millis;
use crate::clients::{Call, ClientId, Clients, Frame, Ticket};
use crate::cluster::State;
use crate::groups::Group;
use crate::log::Flush;
use crate::partition::{Partition, Place};
use crate::settings::Settings;

pub use look::{GroupLook, Look, Looked, ReadPartition};
pub use produce::Produced;
pub use serve::BadRequest;

/// `log.retention.check.interval.ms`. Offset expiry runs at the same interval.
const RETAIN_EVERY: Millis = 30_000;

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
    life: life::Life,
    rng: fastrand::Rng,
    clients: Clients,
    seat: seat::Seat,
    adrift: adrift::Adrift,
    /// The standalone metadata, with which broker 0 bootstraps a cluster.
    beginning: State,
    partitions: BTreeMap<PartitionId, Partition>,
    /// Whether some assigned replicas have no log yet.
    lacks_logs: bool,
    /// The partitions that may need a flush.
    dirty: BTreeSet<PartitionId>,
    followers: BTreeMap<i32, replicas::Follower>,
    leaders: BTreeMap<i32, replicas::Leader>,
    last_request: i64,
    repeat_at: Millis,
    /// Offline replicas that have been reported to the controller.
    repairing: BTreeSet<PartitionId>,
    /// The unused part of this broker's producer id block.
    producer_ids: Range<i64>,
    produces: BTreeMap<Ticket, produce::Waiting>,
    produced: Vec<Produced>,
    /// The error of the `acks=0` request being served, which closes its connection.
    acks0_error: Option<ErrorCode>,
    /// The machine's clock minus the broker's own, which stands still while the machine is suspended.
    clock_skew: Millis,
    fetches: BTreeMap<Ticket, fetch::Waiting>,
    /// See [`Broker::set_fetch_budget`].
    room: usize,
    commits: BTreeMap<Ticket, offsets::Waiting>,
    forgetting: BTreeMap<Ticket, forget::Waiting>,
    group_writes: BTreeMap<Ticket, group_store::PendingWrite>,
    cuts: BTreeMap<Ticket, cut::Waiting>,
    /// The deadlines of all delayed operations.
    deadlines: BTreeSet<(Millis, Ticket)>,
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
    heard_of: BTreeMap<String, Millis>,
    /// Subscribed partitions that no member is assigned to.
    unread: unread::Unread,
    retain_at: Millis,
    /// Partitions whose active segment is still to be checked against `segment.ms`.
    to_roll: BTreeSet<PartitionId>,
    /// The partition that was compacted last.
    cleaned: Option<PartitionId>,
    scrubbing: scrub::Scrubbing,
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
            1 => State::default(),
            _ => inherited::agreed(&*disk, settings.broker)?,
        };
        let mut broker = Self {
            beginning,
            identity: identity::Identity::open(&disk, &settings, rng.i64(1..))?,
            life: life::Life::begin(&disk, settings.machine)?,
            seat: seat::Seat::new(rng.i64(1..), now),
            adrift: adrift::Adrift::default(),
            rng,
            disk,
            settings,
            clients: Clients::default(),
            partitions: BTreeMap::new(),
            lacks_logs: false,
            dirty: BTreeSet::new(),
            followers: BTreeMap::new(),
            leaders: BTreeMap::new(),
            last_request: 0,
            repeat_at: now,
            repairing: BTreeSet::new(),
            producer_ids: 0..0,
            produces: BTreeMap::new(),
            produced: Vec::new(),
            acks0_error: None,
            clock_skew: 0,
            fetches: BTreeMap::new(),
            room: usize::MAX,
            commits: BTreeMap::new(),
            forgetting: BTreeMap::new(),
            group_writes: BTreeMap::new(),
            cuts: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            groups: BTreeMap::new(),
            group_bytes: 0,
            loaded: BTreeMap::new(),
            offsets: BTreeMap::new(),
            offset_bytes: 0,
            heard_of: BTreeMap::new(),
            unread: BTreeMap::new(),
            retain_at: now + RETAIN_EVERY,
            to_roll: BTreeSet::new(),
            cleaned: None,
            scrubbing: scrub::Scrubbing::default(),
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
        self.adrift.forget(client);
    }

    /// Whether a request may start while earlier ones of its connection are in flight. All others run one at a time, as in Kafka:
    /// they must see earlier effects, and their responses may be large.
    pub fn is_pipelined(frame: &[u8]) -> bool {
        let api = frame.first_chunk().map(|api| i16::from_be_bytes(*api));
        api.is_some_and(|api| [ProduceRequest::KEY, OffsetCommitRequest::KEY].contains(&api))
    }

    /// The number of in-flight requests on a connection.
    pub fn owed(&self, client: ClientId) -> usize {
        self.clients.owed(client)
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
        serve::request(self, client, frame, now)
    }

    /// Takes the responses that are ready to send.
    pub fn answers(&mut self) -> Vec<(ClientId, Frame)> {
        self.clients.answers()
    }

    /// Takes the outcomes of the produce requests completed since the last call, for metrics.
    pub fn produced(&mut self) -> Vec<Produced> {
        std::mem::take(&mut self.produced)
    }

    /// Starts a flush of every partition with new records.
    pub fn begin_flush(&mut self, now: Millis) -> Flushes {
        let mut flushes = Flushes::new();
        for id in std::mem::take(&mut self.dirty) {
            let partition = self.partitions.get_mut(&id);
            match partition.and_then(Partition::begin_flush) {
                Some(flush) => flushes.push((id, flush)),
                None => self.look_after(id, now),
            }
        }
        flushes
    }

    /// Applies the result of a flush from [`Broker::begin_flush`].
    pub fn end_flush(
        &mut self,
        id: PartitionId,
        flush: Flush,
        became: io::Result<()>,
        now: Millis,
    ) {
        // The topic may have been deleted in the meantime.
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.end_flush(flush, became);
            if partition.log().is_ok_and(|log| log.flushed() < log.end()) {
                self.dirty.insert(id);
            }
            self.changed(id);
            self.look_after(id, now);
        }
    }

    /// Whether any partition may need a flush.
    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Runs the timers that are due. Returns the next deadline.
    pub fn tick(&mut self, now: Millis) -> Millis {
        while let Some((_, ticket)) = self
            .deadlines
            .first()
            .filter(|(due, _)| *due <= now)
            .copied()
        {
            self.deadlines.pop_first();
            self.give_up_produce(ticket);
            self.answer_cut(ticket);
            self.finish_group_write(ticket, ErrorCode::REQUEST_TIMED_OUT);
            self.look_again(ticket, now);
        }
        if self.lacks_logs {
            self.assign(&Arc::clone(&self.seat.state), now);
        }
        self.keep_seat(now);
        self.repeat(now);
        if self.retain_at <= now {
            self.retain(now);
            self.forget_silent(now);
            self.weigh_offsets();
            self.look_for_unread(now);
            self.repairing.clear();
            self.retain_at = now + RETAIN_EVERY;
        }
        self.roll_segments(now);
        let next = self.tick_groups(now).min(self.retain_at);
        let next = next.min(self.seat.due()).min(self.repeat_at);
        let has_work = self.lacks_logs || !self.to_roll.is_empty();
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
        self.seat.session = 0;
        let mut is_whole = true;
        for partition in std::mem::take(&mut self.partitions).into_values() {
            if partition.fault().is_some() {
                is_whole = false;
            } else {
                partition.close()?;
            }
        }
        match is_whole {
            true => self.life.end(&self.disk),
            false => Ok(()),
        }
    }

    /// The unique id of its disk.
    pub fn incarnation(&self) -> i64 {
        self.identity.incarnation
    }

    /// The number of topics, and of local replicas.
    pub fn size(&self) -> (usize, usize) {
        (self.seat.state.topics.len(), self.partitions.len())
    }

    /// The earliest deadline of a delayed operation.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(due, _)| *due)
    }

    /// The offline local replicas: topic, partition index and error.
    pub fn faults(&self) -> impl Iterator<Item = (&str, i32, &LogError)> {
        self.partitions.iter().filter_map(|(id, partition)| {
            let fault = partition.fault()?;
            let (name, _) = self.seat.state.topic(id.topic)?;
            Some((name.as_str(), id.index, fault))
        })
    }

    /// Whether the disk belongs to the cluster metadata with this uid.
    fn belongs(&mut self, birth: i64) -> bool {
        self.identity.belongs(&self.disk, birth)
    }

    fn answer<R: Request>(&mut self, call: &Call, with: &R::Answer) {
        let frame = answer::<R>(call.correlation, call.version, with);
        self.clients.answer(call.ticket, frame);
    }

    /// Schedules flush and replication after an append.
    fn appended(&mut self, id: PartitionId) {
        self.dirty.insert(id);
        self.changed(id);
    }

    /// Advances a partition's high watermark and completes its delayed operations.
    fn look_after(&mut self, id: PartitionId, now: Millis) {
        let Some(partition) = self.partitions.get_mut(&id) else {
            return;
        };
        let progress = partition.progress();
        for (ticket, place, error) in progress.acknowledged {
            self.acknowledge(ticket, place, error);
        }
        self.keep_groups(id, now);
        for ticket in progress.readers {
            self.look_again(ticket, now);
        }
    }

    fn look_after_all(&mut self, now: Millis) {
        for id in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.look_after(id, now);
        }
    }

    fn acknowledge(&mut self, ticket: Ticket, place: Place, error: ErrorCode) {
        self.adrift.served(ticket);
        if self.commits.contains_key(&ticket) {
            self.acknowledge_commit(ticket, error);
        } else if self.group_writes.contains_key(&ticket) {
            self.finish_group_write(ticket, error);
        } else if self.forgetting.contains_key(&ticket) {
            self.acknowledge_forgetting(ticket, place, error);
        } else {
            self.acknowledge_produce(ticket, place, error);
        }
    }

    /// Resolves a topic name and partition index, whether or not the replica is local.
    fn id(&self, topic: &str, index: i32) -> Result<PartitionId, ErrorCode> {
        let topic = self.seat.state.topics.get(topic);
        let has_it = |partitions: usize| (0..partitions as i32).contains(&index);
        let topic = topic.filter(|topic| has_it(topic.partitions.len()));
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.id;
        Ok(PartitionId { topic, index })
    }

    /// Looks up a local replica.
    fn partition(
        &mut self,
        topic: &str,
        index: i32,
    ) -> Result<(PartitionId, &mut Partition), ErrorCode> {
        let id = self.id(topic, index)?;
        let found = self.partitions.get_mut(&id).map(|found| (id, found));
        found.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }
}
