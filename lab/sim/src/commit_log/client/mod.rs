//! Clients, who speak Kafka's protocol as those do that others wrote: one request at a time, to the leader that they know, in the
//! epoch that they know. Who hears that this is wrong, or nothing, asks anybody who leads.

mod hearing;
mod keys;
mod requests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use fastrand::Rng;
use quorate_kafka::apis::MetadataAnswer;

pub use keys::key_of;

use keys::with_key;

use super::swarm::Swarm;
use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

const TOPIC: &str = "t";
const GROUP: &str = "g";
/// The partition that keeps the offsets of this group.
pub const HOME: usize = 7;

/// What a client has asked.
#[derive(Clone, Copy, Debug)]
enum Question {
    Leaders,
    ProducerId,
    Produce,
    Fetch(i32),
    Coordinator,
    Commit(i64),
    /// How far the group is: this far at least.
    Committed(i64),
}

/// What a client is there for.
#[derive(Debug)]
enum Role {
    Writer {
        /// Writes that come twice are there once.
        is_idempotent: bool,
        producer: Option<i64>,
        sequences: BTreeMap<i32, i32>,
        /// Partition and values: what is not acknowledged is sent again.
        batch: Option<(i32, Vec<u64>)>,
    },
    Reader {
        positions: BTreeMap<i32, i64>,
        /// The high watermarks that it was told.
        marks: BTreeMap<i32, i64>,
        /// The partitions that it has read to the end.
        ended: BTreeSet<i32>,
        /// Where it read each key of a partition last.
        latest: BTreeMap<(i32, u64), i64>,
    },
    Member {
        coordinator: Option<i32>,
        next: i64,
    },
}

/// See the module.
#[derive(Debug)]
pub struct Client {
    role: Role,
    number: u64,
    /// Number, broker, question.
    asked: Option<(u64, usize, Question)>,
    /// Leader and epoch of each partition.
    leaders: BTreeMap<i32, (i32, i32)>,
    doubts: bool,
    /// Its records have keys: see [`key_of`].
    has_keys: bool,
    /// The partitions that have taken something of it.
    pub served: BTreeSet<i32>,
    /// All that anybody wrote was acknowledged when it asked: the answer tells of all of it.
    asked_in_peace: bool,
    is_done: bool,
}

impl Client {
    /// Those of a simulation.
    pub fn all(swarm: &Swarm) -> Vec<Self> {
        let writers = (0..swarm.producers).map(|number| Role::Writer {
            is_idempotent: number != 1,
            producer: None,
            sequences: BTreeMap::new(),
            batch: None,
        });
        let readers = (0..swarm.readers).map(|_| Role::Reader {
            positions: BTreeMap::new(),
            marks: BTreeMap::new(),
            ended: BTreeSet::new(),
            latest: BTreeMap::new(),
        });
        let member = Role::Member {
            coordinator: None,
            next: 1,
        };
        let roles = writers.chain(readers).chain([member]);
        let client = |role| Self {
            role,
            number: 0,
            asked: None,
            leaders: BTreeMap::new(),
            doubts: true,
            has_keys: swarm.compacts,
            served: BTreeSet::new(),
            asked_in_peace: false,
            is_done: false,
        };
        roles.map(client).collect()
    }

    /// Whether it has nothing left to do in the end.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Readers read everything once more.
    pub fn begin_again(&mut self) {
        if let Role::Reader {
            positions, latest, ..
        } = &mut self.role
        {
            positions.clear();
            latest.clear();
            // What is on its way is of another place.
            self.asked = None;
        }
    }

    /// Whether what it writes is acknowledged.
    fn is_quiet(&self) -> bool {
        !matches!(self.role, Role::Writer { .. }) || self.is_done
    }

    /// What it asks next, and whom; nothing, if it is done.
    fn next(&mut self, rng: &mut Rng, world: &Surroundings) -> Option<(usize, Question)> {
        let anybody = rng.usize(..world.brokers);
        let ends = world.phase >= Phase::Draining;
        if let Role::Member { coordinator, next } = &mut self.role {
            let Some(coordinator) = *coordinator else {
                return Some((anybody, Question::Coordinator));
            };
            let question = match ends || rng.u8(..3) == 0 {
                true => Question::Committed(world.committed),
                false => Question::Commit(*next),
            };
            *next += 1;
            return (!self.is_done).then_some((coordinator as usize, question));
        }
        if self.doubts {
            return Some((anybody, Question::Leaders));
        }
        let partitions: Vec<i32> = self.leaders.keys().copied().collect();
        let any = partitions[rng.usize(..partitions.len())];
        let (partition, question) = match &mut self.role {
            Role::Writer {
                is_idempotent: true,
                producer: None,
                ..
            } => return Some((anybody, Question::ProducerId)),
            Role::Writer { batch, .. } => {
                if batch.is_none() && ends {
                    self.is_done = true;
                    return None;
                }
                let (partition, _) = batch.get_or_insert_with(|| {
                    let values = (0..rng.usize(1..4)).map(|_| rng.u64(..));
                    let keyed = |value| with_key(value, world.age);
                    let values =
                        values.map(|value| if self.has_keys { keyed(value) } else { value });
                    (any, values.collect())
                });
                (*partition, Question::Produce)
            }
            Role::Reader { ended, .. } => {
                let open = partitions.iter().find(|one| !ended.contains(*one));
                let partition = if ends { *open? } else { any };
                (partition, Question::Fetch(partition))
            }
            Role::Member { .. } => return None,
        };
        let (leader, _) = self.leaders.get(&partition).copied().unwrap_or((-1, 0));
        Some(match usize::try_from(leader) {
            Ok(leader) => (leader, question),
            Err(_) => (anybody, Question::Leaders),
        })
    }

    /// Nobody who knows a newer leader goes back to an older one (KIP-320).
    fn learn(&mut self, answer: MetadataAnswer) {
        let topics = answer.topics.into_iter();
        for partition in topics.flat_map(|topic| topic.partitions) {
            let known = self.leaders.entry(partition.index).or_insert((-1, -1));
            if partition.leader_epoch >= known.1 {
                *known = (partition.leader, partition.leader_epoch);
            }
        }
        let is_led = |known: &(i32, i32)| known.0 >= 0;
        self.doubts = self.leaders.is_empty() || !self.leaders.values().any(is_led);
    }
}

/// What clients are told of the world.
struct Surroundings {
    brokers: usize,
    phase: Phase,
    age: Time,
    committed: i64,
}

impl World {
    pub(super) fn client_acts(&mut self, client: usize) {
        let surroundings = Surroundings {
            brokers: self.places.len(),
            phase: self.phase,
            age: self.now(),
            committed: self.oracle.committed,
        };
        let is_quiet = self.clients.iter().all(Client::is_quiet);
        let state = &mut self.clients[client];
        if state.asked.is_some() {
            return;
        }
        state.asked_in_peace = is_quiet;
        let Some((at, question)) = state.next(&mut self.rng, &surroundings) else {
            return;
        };
        state.number += 1;
        let number = state.number;
        state.asked = Some((number, at, question));
        let frame = state.frame(question);
        let request = Event::Request {
            client,
            number,
            at,
            frame,
        };
        let delay = self.rng.u64(100..1000);
        self.queue.after(delay, request);
        self.queue.after(ms(400), Event::GiveUp { client, number });
    }

    pub(super) fn request(&mut self, client: usize, number: u64, at: usize, frame: Bytes) {
        let asked = self.clients[client].asked;
        // Who gave up has closed the connection.
        if asked.is_none_or(|(asked, _, _)| asked != number) {
            return;
        }
        let now = self.now();
        let Some(process) = &mut self.places[at].process else {
            let refused = Event::GiveUp { client, number };
            return self.queue.after(ms(1), refused);
        };
        let broker = &mut process.broker;
        let known = process.clients.entry(client);
        let id = *known.or_insert_with(|| broker.connect());
        let taken = process.broker.request(id, frame, process.clock.at(now));
        taken.unwrap_or_else(|error| panic!("protocol: {error}"));
        self.release(at);
    }

    pub(super) fn client_gives_up(&mut self, client: usize, number: u64) {
        let state = &mut self.clients[client];
        let Some((_, at, _)) = state.asked.take_if(|(asked, _, _)| *asked == number) else {
            return;
        };
        state.doubts = true;
        match &mut state.role {
            Role::Member { coordinator, .. } => *coordinator = None,
            // Nobody knows whether it is there.
            Role::Writer {
                is_idempotent: false,
                batch,
                ..
            } => *batch = None,
            _ => {}
        }
        self.counters.add("requests without an answer");
        if let Some(process) = &mut self.places[at].process
            && let Some(id) = process.clients.remove(&client)
        {
            process.broker.disconnect(id);
        }
        self.think(client);
    }

    fn think(&mut self, client: usize) {
        let pause = self.rng.u64(..2 * self.swarm.think);
        self.queue.after(pause, Event::Client { client });
    }
}
