//! The broker among the others: whom it hears, what it knows of the cluster, and what it asks the controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Broker, PartitionId};
use crate::Millis;
use crate::cluster::{
    Ask, Beat, Command, Controls, End, Envelope, Extent, Keepers, Member, Message, Outcome,
    Presence, Register, State,
};
use crate::planted::planted;

/// The controller is asked again and again for so long.
const PATIENCE: Millis = 10_000;
/// A controller that misses so many beats is looked for elsewhere.
const MISSED: Millis = 3;

/// What to do with what the controller decides; without it, if it does not.
pub type Then = Box<dyn FnOnce(&mut Broker, Option<Vec<Outcome>>, Millis) + Send>;

/// What to do when something is known of the cluster.
type Early = Box<dyn FnOnce(&mut Broker, Millis) + Send>;

struct Asked {
    commands: Vec<Command>,
    until: Millis,
    then: Then,
}

/// See the module.
pub struct Seat {
    /// Drawn when the process began.
    pub session: i64,
    /// The latest that is known of the cluster.
    pub state: Arc<State>,
    /// The process is about to end.
    leaves: bool,
    /// The cluster has known this process.
    was_member: bool,
    controller: i32,
    heard_at: Millis,
    /// When a controller that decides answered last.
    guided_at: Millis,
    beat_at: Millis,
    asked: BTreeMap<i64, Asked>,
    last_ask: i64,
    /// What waits for the first word of the cluster, and until when.
    early: Vec<(Millis, Early)>,
    /// The number of the last message of each process.
    heard: BTreeMap<(i32, i64), i64>,
    out: Vec<(i32, Message)>,
    last_message: i64,
}

impl Seat {
    /// That of a process which has heard nobody yet.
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

    /// Says something to another broker, or to the controller there.
    pub fn send(&mut self, to: i32, message: Message) {
        self.out.push((to, message));
    }

    /// When it has something to do.
    pub fn due(&self) -> Millis {
        self.beat_at
    }

    /// What is due with the next beat is due now.
    pub fn hurry(&mut self, now: Millis) {
        self.beat_at = now;
    }

    /// Whether a message is newer than those that came before.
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
    /// Whether the cluster knows this process.
    pub fn is_member(&self) -> bool {
        self.seat
            .state
            .knows(self.settings.broker, self.seat.session)
    }

    /// What the brokers have agreed on, as far as this one knows.
    pub fn agreed(&self) -> &Arc<State> {
        &self.seat.state
    }

    /// The version of the cluster's state as this broker knows it.
    pub fn version(&self) -> i64 {
        self.seat.state.version
    }

    /// Whether another process has this broker's number now: this one is of no use any more.
    pub fn is_replaced(&self) -> bool {
        self.seat.was_member && !self.is_member()
    }

    /// Whether what the brokers agree on is not what this disk was used for: it keeps its topics, and serves none.
    pub fn is_estranged(&self) -> bool {
        let birth = self.identity.birth;
        self.is_member() && birth != 0 && birth != self.seat.state.birth
    }

    /// How many partitions could take nothing if this broker went now, though others keep them, too.
    pub fn needed_by(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, least| keepers.needs(own, least))
    }

    /// How many partitions others lead that have records which are not here yet.
    pub fn lags_in(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, _| keepers.lags(own))
    }

    /// How many partitions others lead that this broker keeps first, and is to lead again.
    pub fn displaced_in(&self) -> usize {
        let own = self.settings.broker;
        self.count(|keepers, _| {
            keepers.replicas.first() == Some(&own)
                && ![own, Keepers::NOBODY].contains(&keepers.leader)
        })
    }

    /// The partitions with a replica here that have no leader although this broker is live, by topic and index. Those in
    /// [`Broker::faults`] are left out.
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

    pub(super) fn count(&self, is_meant: impl Fn(&Keepers, usize) -> bool) -> usize {
        let topics = self.seat.state.topics.values();
        let counted = topics.map(|topic| {
            let least = topic.least_in_sync as usize;
            let meant = topic.partitions.iter();
            meant.filter(|keepers| is_meant(keepers, least)).count()
        });
        counted.sum()
    }

    /// Has others lead what this broker leads, before its process ends.
    pub fn leave(&mut self, now: Millis) {
        self.seat.leaves = true;
        self.seat.hurry(now);
    }

    /// Whether that is so.
    pub fn has_left(&self) -> bool {
        !self.seat.state.is_live(self.settings.broker)
    }

    /// Another broker says something; what is for the controller goes there, and not here.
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
            // Of a process that is not known, nobody knows which disk it has.
            _ if !self.seat.state.knows(from, session) => {}
            Message::Follow(follow) => self.take_positions(from, session, follow, now),
            Message::Feed(feed) => self.take_feed(from, feed, now),
            Message::Beat(_) | Message::Ask(_) => {}
        }
    }

    /// Says something to another broker in this one's name: so does the controller beside it.
    pub fn tell(&mut self, to: i32, message: Message) {
        self.seat.send(to, message);
    }

    /// What is to be said to others, or to the controller here.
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

    /// Has the controller decide.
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

    /// Goes on as soon as something is known of the cluster, or when that takes too long.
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

    /// Does what is due, if it is.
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
            // What was asked before is asked again there.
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

    /// How far all logs go, if any may have lost its end.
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
