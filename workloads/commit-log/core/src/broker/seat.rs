//! Broker lifecycle: registration, heartbeats, metadata updates, controlled shutdown and requests to the controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Broker, PartitionId};
use crate::Millis;
use crate::cluster::{
    Ask, Beat, Command, Controls, End, Envelope, Extent, Keepers, Member, Message, Outcome,
    Presence, Register, State,
};
use crate::planted::planted;

/// How long a controller request is retried before it fails.
const PATIENCE: Millis = 10_000;
/// After this many unanswered heartbeats, the broker probes another controller.
const MISSED: Millis = 3;

/// The callback of a controller request. It gets `None` on a timeout.
pub type Then = Box<dyn FnOnce(&mut Broker, Option<Vec<Outcome>>, Millis) + Send>;

/// A callback that waits for the first metadata.
type Early = Box<dyn FnOnce(&mut Broker, Millis) + Send>;

struct Asked {
    commands: Vec<Command>,
    until: Millis,
    then: Then,
}

/// The broker's session with the controller, and its copy of the metadata.
pub struct Seat {
    /// A random id of this process.
    pub session: i64,
    /// The latest known metadata.
    pub state: Arc<State>,
    /// Whether a controlled shutdown is in progress.
    leaves: bool,
    /// Whether this process was ever registered.
    was_member: bool,
    controller: i32,
    heard_at: Millis,
    /// When an active controller last responded.
    guided_at: Millis,
    beat_at: Millis,
    asked: BTreeMap<i64, Asked>,
    last_ask: i64,
    /// The callbacks that wait for the first metadata, with their deadlines.
    early: Vec<(Millis, Early)>,
    /// The last message number from each broker session.
    heard: BTreeMap<(i32, i64), i64>,
    out: Vec<(i32, Message)>,
    last_message: i64,
}

impl Seat {
    /// The state of a new process.
    pub fn new(session: i64, now: Millis) -> Self {
        Self {
            session,
            state: Arc::default(),
            leaves: false,
            was_member: false,
            controller: 0,
            heard_at: now,
            guided_at: now,
            beat_at: now,
            asked: BTreeMap::new(),
            last_ask: 0,
            early: Vec::new(),
            heard: BTreeMap::new(),
            out: Vec::new(),
            last_message: 0,
        }
    }

    /// Queues a message for a broker or its controller.
    pub fn send(&mut self, to: i32, message: Message) {
        self.out.push((to, message));
    }

    /// When the next heartbeat is due.
    pub fn due(&self) -> Millis {
        self.beat_at
    }

    /// Makes the next heartbeat due now.
    pub fn hurry(&mut self, now: Millis) {
        self.beat_at = now;
    }

    /// Whether a message is newer than all earlier ones from its session.
    fn is_new(&mut self, envelope: &Envelope) -> bool {
        let last = self
            .heard
            .entry((envelope.from, envelope.session))
            .or_default();
        let is_new = envelope.number > *last;
        *last = envelope.number.max(*last);
        is_new
    }

    fn ask(&mut self, number: i64, commands: Vec<Command>) {
        self.send(self.controller, Message::Ask(Ask { number, commands }));
    }
}

impl Broker {
    /// Whether this process is registered.
    pub fn is_member(&self) -> bool {
        self.seat
            .state
            .knows(self.settings.broker, self.seat.session)
    }

    /// The latest metadata that this broker has.
    pub fn agreed(&self) -> &Arc<State> {
        &self.seat.state
    }

    /// The version of that metadata.
    pub fn version(&self) -> i64 {
        self.seat.state.version
    }

    /// Whether another process has registered with this broker id. This process must then exit.
    pub fn is_replaced(&self) -> bool {
        self.seat.was_member && !self.is_member()
    }

    /// Whether the disk belongs to different cluster metadata. The broker then keeps its topics but serves none.
    pub fn is_estranged(&self) -> bool {
        let birth = self.identity.birth;
        self.is_member() && birth != 0 && birth != self.seat.state.birth
    }

    /// The number of partitions that would fall below `min.insync.replicas` if this broker stopped, although they have spare
    /// replicas.
    pub fn needed_by(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, least| keepers.needs(own, least))
    }

    /// The number of under-replicated partitions in which this broker is a follower outside the ISR.
    pub fn lags_in(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, _| keepers.lags(own))
    }

    /// The number of partitions that prefer this broker but are led by another.
    pub fn displaced_in(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, _| {
            keepers.replicas.first() == Some(&own)
                && ![own, Keepers::NOBODY].contains(&keepers.leader)
        })
    }

    /// The partitions with a replica here that have no leader although this broker is live, by topic and index. Those in
    /// [`Broker::offline_replicas`] are left out.
    pub fn leaderless(&self) -> Vec<(&str, i32)> {
        let (state, own) = (&self.seat.state, self.settings.broker);
        let mut found = Vec::new();
        if !self.is_member() || !state.is_live(own) {
            return found;
        }
        for (name, topic) in &state.topics {
            for (index, keepers) in (0..).zip(&topic.partitions) {
                let is_faulty = || {
                    let here = self.partitions.get(&PartitionId {
                        topic: topic.id,
                        index,
                    });
                    here.is_some_and(|here| here.fault().is_some())
                };
                if keepers.leader == Keepers::NOBODY
                    && keepers.replicas.contains(&own)
                    && !is_faulty()
                {
                    found.push((name.as_str(), index));
                }
            }
        }
        found
    }

    fn count(&self, is_meant: impl Fn(&Keepers, usize) -> bool) -> usize {
        let topics = self.seat.state.topics.values();
        let counted = topics.map(|topic| {
            let least = topic.least_in_sync as usize;
            let meant = topic.partitions.iter();
            meant.filter(|keepers| is_meant(keepers, least)).count()
        });
        counted.sum()
    }

    /// Starts a controlled shutdown: asks to be fenced, so that leadership moves away.
    pub fn leave(&mut self, now: Millis) {
        self.seat.leaves = true;
        self.seat.hurry(now);
    }

    /// Whether this broker is fenced or unregistered, which completes a controlled shutdown.
    pub fn has_left(&self) -> bool {
        !self.seat.state.is_live(self.settings.broker)
    }

    /// Handles a message from another broker. The caller routes messages for the controller separately.
    pub fn hear(&mut self, envelope: Envelope, now: Millis) {
        if !self.seat.is_new(&envelope) {
            return;
        }
        let Envelope {
            from,
            session,
            message,
            ..
        } = envelope;
        match message {
            Message::Controls(Controls { broker }) => self.controlled_by(from, broker, now),
            Message::State(state) => self.learn(state, now),
            Message::Answer(answer) => {
                if let Some(asked) = self.seat.asked.remove(&answer.number) {
                    (asked.then)(self, Some(answer.outcomes), now);
                }
            }
            // Ignore an unregistered process, because its disk incarnation is unknown.
            _ if !self.seat.state.knows(from, session) => {}
            Message::Follow(follow) => self.take_positions(from, session, follow, now),
            Message::Feed(feed) => self.take_feed(from, feed, now),
            Message::Beat(_) | Message::Ask(_) => {}
        }
    }

    /// Queues a message under this broker's identity. The local controller sends through it.
    pub fn tell(&mut self, to: i32, message: Message) {
        self.seat.send(to, message);
    }

    /// Takes the outgoing messages, including those for the local controller.
    pub fn messages(&mut self) -> Vec<(i32, Envelope)> {
        self.feed_followers();
        self.follow_leaders();
        let out = std::mem::take(&mut self.seat.out);
        let sealed = out.into_iter().map(|(to, message)| {
            self.seat.last_message += 1;
            let envelope = Envelope {
                from: self.settings.broker,
                session: self.seat.session,
                number: self.seat.last_message,
                message,
            };
            (to, envelope)
        });
        sealed.collect()
    }

    /// Sends commands to the controller, and retries until it responds or the request times out.
    pub(super) fn ask(&mut self, commands: Vec<Command>, now: Millis, then: Then) {
        if commands.is_empty() {
            return then(self, Some(Vec::new()), now);
        }
        self.seat.last_ask += 1;
        let number = self.seat.last_ask;
        self.seat.ask(number, commands.clone());
        let until = now + PATIENCE;
        let asked = Asked {
            commands,
            until,
            then,
        };
        self.seat.asked.insert(number, asked);
    }

    /// Calls `then` once the first metadata has arrived, or after a timeout.
    pub(super) fn when_known(&mut self, now: Millis, then: Early) {
        self.seat.early.push((now + PATIENCE, then));
    }

    fn go_on(&mut self, now: Millis) {
        let is_known = self.seat.state.version > 0;
        let ready = |early: &mut (Millis, Early)| is_known || early.0 <= now;
        let ready: Vec<_> = self.seat.early.extract_if(.., ready).collect();
        for (_, then) in ready {
            then(self, now);
        }
    }

    /// When a heartbeat is due: sends it, proposes ISR changes and retries pending requests.
    pub(super) fn keep_seat(&mut self, now: Millis) {
        if now < self.seat.beat_at {
            return;
        }
        self.seat.beat_at = now + self.settings.beat_every;
        if now > self.seat.heard_at + MISSED * self.settings.beat_every {
            self.seat.controller = (self.seat.controller + 1) % self.settings.guides();
        }
        let is_guided = now <= self.seat.guided_at + MISSED * self.settings.beat_every;
        self.look_for_stranded(is_guided, now);
        if self.seat.leaves {
            let leaving = Command::Fence(Presence {
                broker: self.settings.broker,
                session: self.seat.session,
            });
            self.seat.ask(0, vec![leaving]);
        } else {
            let version = self.seat.state.version;
            let beat = Message::Beat(Beat { version });
            self.seat.send(self.seat.controller, beat);
            self.register();
        }
        let wishes = self.wishes(now);
        if !wishes.is_empty() {
            self.seat.ask(0, wishes);
        }
        for (number, asked) in std::mem::take(&mut self.seat.asked) {
            if asked.until <= now {
                (asked.then)(self, None, now);
            } else {
                self.seat.ask(number, asked.commands.clone());
                self.seat.asked.insert(number, asked);
            }
        }
        self.go_on(now);
        self.repair(now);
    }

    fn register(&mut self) {
        if self.is_member() || self.is_replaced() {
            return;
        }
        let own = &self.settings;
        let known = self.seat.state.brokers.get(&own.broker);
        let register = Command::Register(Register {
            broker: own.broker,
            replaces: known.map_or(0, |known| known.session),
            ends: self.ends(),
            member: Member {
                session: self.seat.session,
                incarnation: self.identity.incarnation,
                host: own.host.clone(),
                port: own.port.into(),
                zone: own.zone.clone(),
                is_fenced: false,
            },
        });
        let is_first = own.broker == 0 || own.brokers == 1;
        let begins = is_first && self.seat.state.version == 0;
        let begin = begins.then(|| Command::Begin(self.beginning.clone()));
        let commands = begin.into_iter().chain([register]);
        self.seat.ask(0, commands.collect());
    }

    fn controlled_by(&mut self, from: i32, controller: i32, now: Millis) {
        if from == self.seat.controller {
            self.seat.heard_at = now;
        }
        if from == controller {
            self.seat.guided_at = now;
        }
        if controller >= 0 && controller != self.seat.controller {
            self.seat.controller = controller;
            // Resend the pending requests to the new controller.
            self.seat.hurry(now);
        }
    }

    fn learn(&mut self, state: Arc<State>, now: Millis) {
        if state.version <= self.seat.state.version {
            return;
        }
        self.seat
            .heard
            .retain(|(broker, session), _| state.knows(*broker, *session));
        let before = std::mem::replace(&mut self.seat.state, state);
        self.register();
        if self.is_member() {
            self.seat.was_member = true;
            self.life.told(&self.disk);
        }
        self.assign(&before, now);
        self.forget_topics(&before, now);
        self.go_on(now);
    }

    /// The ends of all logs, if a power loss may have cost their tails.
    fn ends(&self) -> Option<Vec<End>> {
        if !self.life.is_doubtful || planted!(TornIsUnacknowledged) {
            return None;
        }
        let logs = self.partitions.iter();
        let ends = logs.filter_map(|(id, partition)| {
            let log = partition.log().ok()?;
            let extent = Extent {
                last_epoch: log.last_epoch().unwrap_or(-1),
                end: log.end(),
            };
            Some(End {
                topic: id.topic,
                index: id.index,
                extent,
            })
        });
        Some(ends.collect())
    }
}
