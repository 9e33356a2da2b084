//! The data thread's shared state: the broker and its clients' outboxes.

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

/// Finished flush jobs with their results.
pub type Flushed = Vec<(PartitionId, Flush, io::Result<()>)>;

/// A connection's response queue and signals.
pub struct Outbox {
    frames: RefCell<VecDeque<Frame>>,
    /// The response bytes not sent yet.
    unsent: Share,
    /// The request bytes received but not handled yet.
    pub untaken: Share,
    /// Signals that the connection must close to free memory.
    pub dismissed: Notify,
    /// Signals that the connection must close because the broker is isolated.
    pub stranded: Notify,
    /// Signals that responses are queued.
    pub filled: Notify,
    /// Signals that responses were sent.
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

    /// Takes all queued responses.
    pub fn take(&self) -> VecDeque<Frame> {
        self.frames.take()
    }

    /// Records that this many bytes were sent.
    pub fn sent(&self, bytes: usize) {
        self.unsent.release(bytes, now());
        self.emptied.notify_one();
    }

    /// The response bytes not sent yet.
    pub fn unsent(&self) -> usize {
        self.unsent.bytes()
    }

    fn put(&self, frame: Frame) {
        self.unsent.add(frame.iter().map(Bytes::len).sum(), now());
        self.frames.borrow_mut().push_back(frame);
        self.filled.notify_one();
    }
}

/// Everything that the data thread owns.
pub struct Shard {
    pub broker: Broker,
    /// The message transport.
    pub others: Option<Others>,
    pub metrics: Metrics,
    pub room: Rc<Room>,
    /// Wakes the flush task.
    pub appended: Rc<Notify>,
    /// Wakes the tick task before its deadline.
    pub hurried: Rc<Notify>,
    /// When the next tick is due.
    next_tick: Millis,
    /// The metadata version of the last report.
    reported: i64,
    /// The number of unassigned partitions in the last report.
    unread: usize,
    clients: BTreeMap<ClientId, Rc<Outbox>>,
    /// Notified when the last client disconnects.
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

    /// Notified when no client is connected; at once, if that is already so.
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

    /// Handles a message from another broker.
    pub fn hear(&mut self, message: Bytes) -> io::Result<()> {
        let others = self.others.as_mut();
        let heard = others.map_or(Ok(()), |others| {
            others.hear(message, &mut self.broker, now())
        });
        self.deliver();
        heard
    }

    /// Sends a message from the local controller.
    pub fn tell(&mut self, to: i32, message: Message) {
        self.broker.tell(to, message);
        self.deliver();
    }

    /// Drives the controlled shutdown. Returns whether the process may exit.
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

    /// Applies the results of a flush round.
    pub fn flushed(&mut self, flushed: Flushed) {
        for (id, flush, became) in flushed {
            if let Err(error) = &became {
                tracing::error!(%error, "a flush failed; the partition is offline");
            }
            self.broker.end_flush(id, flush, became, now());
        }
        self.deliver();
    }

    /// Applies the result of a compaction step. Returns the job if more steps remain.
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

    /// Applies the result of a scrub step.
    pub fn scrubbed(&mut self, id: PartitionId, scrub: &Scrub) {
        self.metrics.verified_bytes.inc_by(scrub.bytes());
        if let Some(error) = self.broker.end_scrub(id, scrub, now()) {
            self.metrics.damaged.inc();
            tracing::error!(%error, "scrubbing found corruption; the replica is offline until it is replicated again");
        }
        self.deliver();
    }

    /// Runs the broker's timers. Returns the next deadline, at most `latest`.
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

    /// Closes stalled connections when the memory budget is more than half used.
    pub fn make_room(&self) {
        let shares = self.clients.values();
        let shares = shares.flat_map(|one| [(&one.unsent, one), (&one.untaken, one)]);
        for outbox in self.room.in_the_way(shares, now()) {
            outbox.dismissed.notify_one();
        }
        self.metrics.held_bytes.set(self.room.held() as i64);
    }

    /// Whether the metadata changed since the last report. A rolling restart must not act on a stale one.
    pub fn has_news(&self) -> bool {
        self.broker.version() != self.reported
    }

    pub fn report(&mut self) -> Report {
        self.reported = self.broker.version();
        let (unread, first_unread) = self.unread();
        let faults = self.broker.faults().map(|(topic, index, error)| {
            format!("partition {index} of {topic} is offline: {error}")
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
        report
    }

    /// The number of unassigned partitions and a description of the first. Logs a warning when the number becomes nonzero.
    fn unread(&mut self) -> (usize, Option<String>) {
        let (unread, first) = self.broker.unread(now());
        if let Some((group, topic, partition)) = first.filter(|_| self.unread == 0) {
            tracing::warn!(
                group,
                topic,
                partition,
                "a subscribed partition is assigned to no member of its group"
            );
        }
        self.unread = unread;
        let first = first.map(|(group, topic, partition)| {
            format!(
                "group {group} subscribes to partition {partition} of {topic} but assigns it to no member"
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
