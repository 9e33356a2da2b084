//! The broker, and who is connected to it.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use quorate_commit_log_core::cluster::Message;
use quorate_commit_log_core::{
    BadRequest, Broker, Clean, ClientId, Flush, Flushes, Frame, Millis, PartitionId, Scrub,
};
use quorate_store::LogError;
use quorate_wire::commit_log::CommitLogSize;
use tokio::sync::Notify;

use super::others::Others;
use super::room::{Room, Share};
use super::{Metrics, Report, now};

/// Flushes that are over, and what became of them.
pub type Flushed = Vec<(PartitionId, Flush, io::Result<()>)>;

/// What waits to be sent to a client.
pub struct Outbox {
    frames: RefCell<VecDeque<Frame>>,
    /// What has not been sent.
    unsent: Share,
    /// What the client has sent, and the broker has not taken.
    pub untaken: Share,
    /// It holds what others need.
    pub dismissed: Notify,
    /// Another broker may serve it better.
    pub stranded: Notify,
    /// There is something.
    pub filled: Notify,
    /// What there was is sent.
    pub emptied: Notify,
}

impl Outbox {
    fn new(room: &Rc<Room>) -> Self {
        Self {
            frames: RefCell::default(),
            unsent: Share::of(room),
            untaken: Share::of(room),
            dismissed: Notify::new(),
            stranded: Notify::new(),
            filled: Notify::new(),
            emptied: Notify::new(),
        }
    }

    /// All that there is.
    pub fn take(&self) -> VecDeque<Frame> {
        self.frames.take()
    }

    /// What was taken has been sent: so many bytes.
    pub fn sent(&self, bytes: usize) {
        self.unsent.release(bytes, now());
        self.emptied.notify_one();
    }

    /// How much is on its way.
    pub fn unsent(&self) -> usize {
        self.unsent.bytes()
    }

    fn put(&self, frame: Frame) {
        self.unsent.add(frame.iter().map(Bytes::len).sum(), now());
        self.frames.borrow_mut().push_back(frame);
        self.filled.notify_one();
    }
}

/// All that the data thread owns.
pub struct Shard {
    pub broker: Broker,
    /// Whom it speaks with.
    pub others: Option<Others>,
    pub metrics: Metrics,
    pub room: Rc<Room>,
    /// Something was appended.
    pub appended: Rc<Notify>,
    /// Somebody waits who wants to be looked after sooner than the others.
    pub hurried: Rc<Notify>,
    /// When those who wait are looked after next.
    next_tick: Millis,
    /// The version of the cluster's state that was reported.
    reported: i64,
    /// How many partitions groups left unread then.
    unread: usize,
    clients: BTreeMap<ClientId, Rc<Outbox>>,
    /// Told when the last client is gone.
    gone: Rc<Notify>,
}

impl Shard {
    pub fn new(broker: Broker, metrics: Metrics, room: Rc<Room>) -> Self {
        Self {
            broker,
            others: None,
            metrics,
            room,
            appended: Rc::default(),
            hurried: Rc::default(),
            next_tick: 0,
            reported: 0,
            unread: 0,
            clients: BTreeMap::new(),
            gone: Rc::default(),
        }
    }

    pub fn connect(&mut self, host: String) -> (ClientId, Rc<Outbox>) {
        let (client, outbox) = (
            self.broker.connect_from(host),
            Rc::new(Outbox::new(&self.room)),
        );
        self.clients.insert(client, Rc::clone(&outbox));
        (client, outbox)
    }

    pub fn disconnect(&mut self, client: ClientId) {
        self.broker.disconnect(client);
        self.clients.remove(&client);
        if self.clients.is_empty() {
            self.gone.notify_one();
        }
    }

    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Told when nobody is connected any more; at once, if that is so.
    pub fn gone(&self) -> Rc<Notify> {
        if self.clients.is_empty() {
            self.gone.notify_one();
        }
        Rc::clone(&self.gone)
    }

    pub fn request(&mut self, client: ClientId, frame: Bytes) -> Result<(), BadRequest> {
        self.metrics.requests.inc();
        self.broker.set_room(self.room.left());
        let taken = self.broker.request(client, frame, now());
        self.deliver();
        taken
    }

    /// Another broker says something.
    pub fn hear(&mut self, message: Bytes) -> io::Result<()> {
        let others = self.others.as_mut();
        let heard = others.map_or(Ok(()), |others| {
            others.hear(message, &mut self.broker, now())
        });
        self.deliver();
        heard
    }

    /// The controller here says something.
    pub fn tell(&mut self, to: i32, message: Message) {
        self.broker.tell(to, message);
        self.deliver();
    }

    /// The process is about to end: where there are others, they shall lead. Whether it can.
    pub fn leave(&mut self) -> bool {
        let is_alone = !matches!(self.others, Some(Others::Many(_)));
        if !is_alone {
            self.broker.leave(now());
            self.hurried.notify_one();
        }
        is_alone || self.broker.has_left()
    }

    /// Begins a round of flushes.
    pub fn begin_flush(&mut self) -> Flushes {
        let flushes = self.broker.begin_flush(now());
        self.deliver();
        flushes
    }

    /// Takes back a round of flushes.
    pub fn flushed(&mut self, flushed: Flushed) {
        for (id, flush, became) in flushed {
            if let Err(error) = &became {
                tracing::error!(%error, "the disk failed: a partition is out of use");
            }
            self.broker.end_flush(id, flush, became, now());
        }
        self.deliver();
    }

    /// Takes back a step of a compaction; answers the next one.
    pub fn cleaned(
        &mut self,
        id: PartitionId,
        clean: Clean,
        became: Result<(), LogError>,
    ) -> Option<Clean> {
        let next = self.broker.end_clean(id, clean, became, now());
        self.deliver();
        next
    }

    /// Takes back what was verified.
    pub fn scrubbed(&mut self, id: PartitionId, scrub: &Scrub) {
        self.metrics.verified_bytes.inc_by(scrub.bytes());
        if let Some(error) = self.broker.end_scrub(id, scrub, now()) {
            self.metrics.damaged.inc();
            tracing::error!(%error, "damage was found: a partition is out of use here until it was fetched from others");
        }
        self.deliver();
    }

    /// Does what is due. When it wants to be called next, but for `latest`.
    pub fn tick(&mut self, latest: Millis) -> Millis {
        self.broker.set_room(self.room.left());
        if let Ok(wall) = SystemTime::now().duration_since(UNIX_EPOCH) {
            self.broker
                .set_clock_skew(wall.as_millis() as Millis - now());
        }
        self.next_tick = self.broker.tick(now()).min(latest);
        let stranded = self.broker.stranded().into_iter();
        for outbox in stranded.filter_map(|client| self.clients.get(&client)) {
            outbox.stranded.notify_one();
        }
        self.deliver();
        self.next_tick
    }

    /// Ends the connections that stand still and hold what others need.
    pub fn make_room(&self) {
        let shares = self.clients.values();
        let shares = shares.flat_map(|one| [(&one.unsent, one), (&one.untaken, one)]);
        for outbox in self.room.in_the_way(shares, now()) {
            outbox.dismissed.notify_one();
        }
        self.metrics.held_bytes.set(self.room.held() as i64);
    }

    /// Whether brokers have come or gone, or keep something else: who restarts them one by one must not hear of it late.
    pub fn has_news(&self) -> bool {
        self.broker.version() != self.reported
    }

    pub fn report(&mut self) -> Report {
        self.reported = self.broker.version();
        let (unread, first_unread) = self.unread();
        let faults = self.broker.faults().map(|(topic, index, error)| {
            format!("partition {index} of {topic} is out of use: {error}")
        });
        let leaderless = self.broker.leaderless().into_iter().map(|(topic, index)| {
            format!(
                "partition {index} of {topic} has no leader: no live replica is known to have all its records. Bring one back, or \
                 accept the loss with kafka-leader-election.sh --election-type unclean"
            )
        });
        let (topics, partitions) = self.broker.size();
        let agreed = self.broker.agreed();
        let size = CommitLogSize {
            generation: agreed.size.generation.try_into().unwrap_or(0),
            needed: agreed.needed().try_into().unwrap_or(0),
            moving_partitions: agreed.moving() as u64,
        };
        let report = Report {
            topics,
            partitions,
            clients: self.clients.len(),
            is_member: self.broker.is_member(),
            is_estranged: self.broker.is_estranged(),
            needed_by: self.broker.needed_by(),
            lags_in: self.broker.lags_in(),
            displaced_in: self.broker.displaced_in(),
            size,
            is_replaced: self.broker.is_replaced(),
            unread,
            first_unread,
            faults: faults.chain(leaderless).collect(),
        };
        self.metrics.publish(&report);
        self.metrics.publish_partitions(&self.broker, now());
        report
    }

    /// How many partitions groups leave unread, and one of them in words. Who reads the log learns of it, too.
    fn unread(&mut self) -> (usize, Option<String>) {
        let (unread, first) = self.broker.unread(now());
        if let Some((group, topic, partition)) = first.filter(|_| self.unread == 0) {
            tracing::warn!(
                group,
                topic,
                partition,
                "a group wants to read a partition, and nobody in it does"
            );
        }
        self.unread = unread;
        let first = first.map(|(group, topic, partition)| {
            format!(
                "nobody in group {group} reads partition {partition} of {topic}, though it wants to"
            )
        });
        (unread, first)
    }

    pub fn close(&mut self) -> io::Result<()> {
        self.broker.close().map_err(io::Error::other)
    }

    fn deliver(&mut self) {
        if let Some(others) = &mut self.others {
            others.converse(&mut self.broker, now());
        }
        for (client, frame) in self.broker.answers() {
            if let Some(outbox) = self.clients.get(&client) {
                outbox.put(frame);
            }
        }
        self.broker.set_room(self.room.left());
        self.metrics.answered(&self.broker.produced(), now());
        if self.broker.is_dirty() {
            self.appended.notify_one();
        }
        let deadline = self.broker.deadline();
        if deadline.is_some_and(|due| due < self.next_tick) || self.has_news() {
            self.hurried.notify_one();
        }
    }
}
