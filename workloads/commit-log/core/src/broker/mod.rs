//! What a broker does: it answers clients, and is one of many.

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
mod stats;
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
pub use stats::IsrStats;

/// How often what is old is looked for.
const RETAIN_EVERY: Millis = 30_000;

/// A partition; no other ever has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    topic: u128,
    index: i32,
}

impl PartitionId {
    /// Those of a topic.
    fn all_of(topic: u128) -> RangeInclusive<Self> {
        let [first, last] = [0, i32::MAX].map(|index| Self { topic, index });
        first..=last
    }
}

/// Flushes of partitions, which wait for the disk apart from the broker. Those of one round can run side by side.
pub type Flushes = Vec<(PartitionId, Flush)>;

/// A broker.
pub struct Broker {
    disk: Disk,
    settings: Settings,
    identity: identity::Identity,
    life: life::Life,
    rng: fastrand::Rng,
    clients: Clients,
    seat: seat::Seat,
    adrift: adrift::Adrift,
    /// What it had agreed on when it was alone: several begin with it.
    beginning: State,
    partitions: BTreeMap<PartitionId, Partition>,
    /// Some that it is to keep are not made yet.
    lacks_logs: bool,
    /// Those that may have something to flush.
    dirty: BTreeSet<PartitionId>,
    followers: BTreeMap<i32, replicas::Follower>,
    leaders: BTreeMap<i32, replicas::Leader>,
    last_request: i64,
    repeat_at: Millis,
    /// Damaged partitions of which the others were told.
    repairing: BTreeSet<PartitionId>,
    /// What can be given to producers.
    producer_ids: Range<i64>,
    produces: BTreeMap<Ticket, produce::Waiting>,
    produced: Vec<Produced>,
    /// The error of the `acks=0` request being served, which closes its connection.
    acks0_error: Option<ErrorCode>,
    /// The machine's clock minus the broker's own, which stands still while the machine is suspended.
    clock_skew: Millis,
    fetches: BTreeMap<Ticket, fetch::Waiting>,
    /// See [`Broker::set_room`].
    room: usize,
    commits: BTreeMap<Ticket, offsets::Waiting>,
    forgetting: BTreeMap<Ticket, forget::Waiting>,
    group_writes: BTreeMap<Ticket, group_store::PendingWrite>,
    cuts: BTreeMap<Ticket, cut::Waiting>,
    /// When requests that wait are answered at the latest.
    deadlines: BTreeSet<(Millis, Ticket)>,
    groups: BTreeMap<String, Group>,
    /// The memory that they take.
    group_bytes: usize,
    /// The partitions whose groups are served here, and since which epoch.
    loaded: BTreeMap<i32, (PartitionId, i32)>,
    /// How far each of these groups has come.
    offsets: BTreeMap<String, offsets::Offsets>,
    /// The memory that this takes, at most.
    offset_bytes: usize,
    /// When somebody heard of each of them last.
    heard_of: BTreeMap<String, Millis>,
    /// Where they leave records unread.
    unread: unread::Unread,
    retain_at: Millis,
    /// Partitions whose active segment is still to be checked against `segment.ms`.
    to_roll: BTreeSet<PartitionId>,
    /// The partition that was compacted last.
    cleaned: Option<PartitionId>,
    scrubbing: scrub::Scrubbing,
}

impl Broker {
    /// Opens what is on the disk. A partition that is damaged is out of use; the others are served, as soon as the cluster says
    /// whose they are.
    ///
    /// # Errors
    /// The disk refused, or what it says of topics is damaged.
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

    /// Somebody connects.
    pub fn connect(&mut self) -> ClientId {
        self.connect_from(String::new())
    }

    /// Somebody connects from a host.
    pub fn connect_from(&mut self, host: String) -> ClientId {
        self.clients.connect(host)
    }

    /// Somebody is gone.
    pub fn disconnect(&mut self, client: ClientId) {
        self.clients.disconnect(client);
        self.adrift.forget(client);
    }

    /// Whether a request is one for which its client's earlier ones need not be answered yet. All others are taken one by one, as Kafka
    /// does it: they see what was done before them, and their answers may be long.
    pub fn is_pipelined(frame: &[u8]) -> bool {
        let api = frame.first_chunk().map(|api| i16::from_be_bytes(*api));
        api.is_some_and(|api| [ProduceRequest::KEY, OffsetCommitRequest::KEY].contains(&api))
    }

    /// How many requests of a client are not answered.
    pub fn owed(&self, client: ClientId) -> usize {
        self.clients.owed(client)
    }

    /// Takes a request: a frame without its length.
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

    /// The answers whose turn has come.
    pub fn answers(&mut self) -> Vec<(ClientId, Frame)> {
        self.clients.answers()
    }

    /// What became of requests to append records since the last call.
    pub fn produced(&mut self) -> Vec<Produced> {
        std::mem::take(&mut self.produced)
    }

    /// Begins to make durable what was appended since.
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

    /// Takes back what [`Broker::begin_flush`] gave, and what became of it.
    pub fn end_flush(
        &mut self,
        id: PartitionId,
        flush: Flush,
        became: io::Result<()>,
        now: Millis,
    ) {
        // A topic may be gone meanwhile.
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.end_flush(flush, became);
            if partition.log().is_ok_and(|log| log.flushed() < log.end()) {
                self.dirty.insert(id);
            }
            self.changed(id);
            self.look_after(id, now);
        }
    }

    /// Whether something waits to be flushed.
    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Does what is due. When it wants to be called next.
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

    /// Ends it, so that the next start is quick. What comes after that is not for this process any more.
    ///
    /// # Errors
    /// The disk refused.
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

    /// The number of its disk, which no other disk has.
    pub fn incarnation(&self) -> i64 {
        self.identity.incarnation
    }

    /// How many topics there are, and how many partitions are kept here.
    pub fn size(&self) -> (usize, usize) {
        (self.seat.state.topics.len(), self.partitions.len())
    }

    /// When the first of those who wait is answered at the latest.
    pub fn deadline(&self) -> Option<Millis> {
        self.deadlines.first().map(|(due, _)| *due)
    }

    /// The partitions that are out of use here: topic, number, and why.
    pub fn faults(&self) -> impl Iterator<Item = (&str, i32, &LogError)> {
        self.partitions.iter().filter_map(|(id, partition)| {
            let fault = partition.fault()?;
            let (name, _) = self.seat.state.topic(id.topic)?;
            Some((name.as_str(), id.index, fault))
        })
    }

    /// Whether the disk belongs to the cluster whose state began with this.
    fn belongs(&mut self, birth: i64) -> bool {
        self.identity.belongs(&self.disk, birth)
    }

    fn answer<R: Request>(&mut self, call: &Call, with: &R::Answer) {
        let frame = answer::<R>(call.correlation, call.version, with);
        self.clients.answer(call.ticket, frame);
    }

    /// Something was appended to a partition.
    fn appended(&mut self, id: PartitionId) {
        self.dirty.insert(id);
        self.changed(id);
    }

    /// Looks what has changed for those who wait for a partition.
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

    /// A partition of a topic, wherever it is.
    fn id(&self, topic: &str, index: i32) -> Result<PartitionId, ErrorCode> {
        let topic = self.seat.state.topics.get(topic);
        let has_it = |partitions: usize| (0..partitions as i32).contains(&index);
        let topic = topic.filter(|topic| has_it(topic.partitions.len()));
        let topic = topic.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?.id;
        Ok(PartitionId { topic, index })
    }

    /// A partition of a topic that is kept here.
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
