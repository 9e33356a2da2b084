//! The Kafka clients of the CommitLog simulation. Like real ones, each sends one request at a time to the leader and epoch that
//! it knows, and refreshes its metadata from any broker after an error or a timeout.

mod keys;
mod requests;
mod responses;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use fastrand::Rng;
use quorate_kafka::apis::MetadataResponse;

pub use keys::{key_of, value_of};
pub use requests::encode;
pub use responses::read;

use keys::with_key;

use super::oracle::OffsetCommit;
use super::parameters::Parameters;
use super::{Event, World};
use crate::harness::{DataShape, Phase};
use crate::queue::{Time, ms};

/// The topic that all clients use.
pub const TOPIC: &str = "t";
const GROUP: &str = "g";
/// The `__consumer_offsets` partition of the group.
pub const OFFSETS_PARTITION: usize = 7;

/// The kind of a client's request.
#[derive(Clone, Copy, Debug)]
enum RequestKind {
    Metadata,
    ProducerId,
    Produce,
    Fetch(i32),
    Coordinator,
    Commit(OffsetCommit),
    /// An OffsetFetch, with the lowest offset that it may return.
    OffsetFetch(OffsetCommit),
}

/// A client's role and its state.
#[derive(Debug)]
enum Role {
    Producer {
        /// Whether it is an idempotent producer.
        is_idempotent: bool,
        producer: Option<i64>,
        sequences: BTreeMap<i32, i32>,
        /// The partition and values of the unacknowledged batch.
        batch: Option<(i32, Vec<u64>)>,
    },
    Consumer {
        positions: BTreeMap<i32, i64>,
        /// The highest high watermark seen per partition.
        high_watermarks: BTreeMap<i32, i64>,
        /// The partitions that it has read to the end.
        ended: BTreeSet<i32>,
        /// The last offset read for each partition and key.
        latest: BTreeMap<(i32, u64), i64>,
    },
    Member {
        coordinator: Option<i32>,
        next: i64,
    },
}

/// A simulated client.
#[derive(Debug)]
pub struct Client {
    role: Role,
    number: u64,
    /// The in-flight request: correlation id, broker and kind.
    in_flight: Option<(u64, usize, RequestKind)>,
    /// Leader and epoch of each partition.
    leaders: BTreeMap<i32, (i32, i32)>,
    needs_metadata: bool,
    /// Whether its records have keys: see [`key_of`].
    has_keys: bool,
    /// The partitions that have acknowledged one of its batches.
    pub served: BTreeSet<i32>,
    /// Whether all producers had finished when the request was sent, so that the response covers all records.
    sent_after_last_write: bool,
    is_done: bool,
}

impl Client {
    /// Creates the clients of a simulation.
    pub fn all(parameters: &Parameters) -> Vec<Self> {
        let writers = (0..parameters.producers).map(|number| Role::Producer {
            is_idempotent: number != 1,
            producer: None,
            sequences: BTreeMap::new(),
            batch: None,
        });
        let readers = (0..parameters.consumers).map(|_| Role::Consumer {
            positions: BTreeMap::new(),
            high_watermarks: BTreeMap::new(),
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
            in_flight: None,
            leaders: BTreeMap::new(),
            needs_metadata: true,
            has_keys: parameters.compacts,
            served: BTreeSet::new(),
            sent_after_last_write: false,
            is_done: false,
        };
        roles.map(client).collect()
    }

    /// Whether it has finished its work in the final phase.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Rewinds a consumer to offset 0.
    pub fn rewind(&mut self) {
        if let Role::Consumer {
            positions, latest, ..
        } = &mut self.role
        {
            positions.clear();
            latest.clear();
            // The in-flight fetch is for the old position.
            self.in_flight = None;
        }
    }

    /// Whether it will write nothing more.
    fn is_quiet(&self) -> bool {
        !matches!(self.role, Role::Producer { .. }) || self.is_done
    }

    /// The next request and its broker; `None` when the client is done.
    fn next(&mut self, rng: &mut Rng, world: &ClientView) -> Option<(usize, RequestKind)> {
        let any_broker = rng.usize(..world.brokers);
        let ends = world.phase >= Phase::Draining;
        if let Role::Member { coordinator, next } = &mut self.role {
            let Some(coordinator) = *coordinator else {
                return Some((any_broker, RequestKind::Coordinator));
            };
            let kind = match ends || rng.u64(..world.fetches + 2) < world.fetches {
                true => RequestKind::OffsetFetch(world.committed),
                false => RequestKind::Commit(OffsetCommit {
                    offset: *next,
                    sent_at: world.age,
                }),
            };
            *next += 1;
            return (!self.is_done).then_some((coordinator as usize, kind));
        }
        if self.needs_metadata {
            return Some((any_broker, RequestKind::Metadata));
        }
        let partitions: Vec<i32> = self.leaders.keys().copied().collect();
        let any = partitions[world.shape.pick(partitions.len(), rng)];
        let (partition, kind) = match &mut self.role {
            Role::Producer {
                is_idempotent: true,
                producer: None,
                ..
            } => return Some((any_broker, RequestKind::ProducerId)),
            Role::Producer { batch, .. } => {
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
                (*partition, RequestKind::Produce)
            }
            Role::Consumer { ended, .. } => {
                let open = partitions.iter().find(|one| !ended.contains(*one));
                let partition = if ends { *open? } else { any };
                (partition, RequestKind::Fetch(partition))
            }
            Role::Member { .. } => return None,
        };
        let (leader, _) = self.leaders.get(&partition).copied().unwrap_or((-1, 0));
        Some(match usize::try_from(leader) {
            Ok(leader) => (leader, kind),
            Err(_) => (any_broker, RequestKind::Metadata),
        })
    }

    /// Applies metadata, but never goes back to an older leader epoch (KIP-320).
    fn update_metadata(&mut self, response: MetadataResponse) {
        let topics = response.topics.into_iter();
        for partition in topics.flat_map(|topic| topic.partitions) {
            let known = self.leaders.entry(partition.index).or_insert((-1, -1));
            if partition.leader_epoch >= known.1 {
                *known = (partition.leader, partition.leader_epoch);
            }
        }
        let is_led = |known: &(i32, i32)| known.0 >= 0;
        self.needs_metadata = self.leaders.is_empty() || !self.leaders.values().any(is_led);
    }
}

/// The simulation state that clients can see.
struct ClientView {
    shape: DataShape,
    brokers: usize,
    phase: Phase,
    age: Time,
    committed: OffsetCommit,
    /// The mean number of OffsetFetch requests per two commits.
    fetches: u64,
}

impl World {
    pub(super) fn step_client(&mut self, client: usize) {
        let view = ClientView {
            shape: self.shape,
            brokers: self.nodes.len(),
            phase: self.phase,
            age: self.now(),
            committed: self.kind.oracle.committed,
            // A group that can expire commits about once per retention period.
            fetches: self
                .kind
                .parameters
                .offsets_retention
                .map_or(1, |retention| retention / self.kind.parameters.think_time),
        };
        let is_quiet = self.kind.clients.iter().all(Client::is_quiet);
        let state = &mut self.kind.clients[client];
        if state.in_flight.is_some() {
            return;
        }
        state.sent_after_last_write = is_quiet;
        let Some((at, kind)) = state.next(&mut self.rng, &view) else {
            return;
        };
        state.number += 1;
        let number = state.number;
        state.in_flight = Some((number, at, kind));
        let frame = state.frame(kind);
        if self.nodes[at].process.is_none() {
            // The connection is refused.
            return self.after(ms(1), Event::Timeout { client, number });
        }
        let request = Event::Request {
            client,
            number,
            at,
            frame,
        };
        let delay = self.rng.u64(100..1000);
        self.after_on(delay, at, request);
        self.after(ms(400), Event::Timeout { client, number });
    }

    pub(super) fn handle_request(&mut self, client: usize, number: u64, at: usize, frame: Bytes) {
        let pending = self.kind.clients[client].in_flight;
        // A client that timed out has closed its connection.
        if pending.is_none_or(|(pending, _, _)| pending != number) {
            return;
        }
        self.deliver_request(client, at, frame);
    }

    /// Hands a request to a broker, on the client's connection.
    pub(super) fn deliver_request(&mut self, client: usize, at: usize, frame: Bytes) {
        let now = self.broker_time(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let broker = &mut process.broker;
        let known = process.clients.entry(client);
        let id = *known.or_insert_with(|| broker.connect());
        let taken = process.broker.request(id, frame, now);
        taken.unwrap_or_else(|error| panic!("protocol: {error}"));
        self.drain_output(at);
    }

    /// Like [`Self::deliver_request`], but abandons the client's earlier requests to this broker.
    pub(super) fn reconnect_and_deliver(&mut self, client: usize, at: usize, frame: Bytes) {
        self.disconnect(client, at);
        self.deliver_request(client, at, frame);
    }

    pub(super) fn client_timeout(&mut self, client: usize, number: u64) {
        let state = &mut self.kind.clients[client];
        let Some((_, at, _)) = state
            .in_flight
            .take_if(|(pending, _, _)| *pending == number)
        else {
            return;
        };
        state.needs_metadata = true;
        match &mut state.role {
            Role::Member { coordinator, .. } => *coordinator = None,
            // The outcome is unknown, so a non-idempotent producer does not retry.
            Role::Producer {
                is_idempotent: false,
                batch,
                ..
            } => *batch = None,
            _ => {}
        }
        self.counters.add("request timeouts");
        self.disconnect(client, at);
        self.schedule_client(client);
    }

    fn disconnect(&mut self, client: usize, at: usize) {
        if let Some(process) = &mut self.nodes[at].process
            && let Some(id) = process.clients.remove(&client)
        {
            process.broker.disconnect(id);
        }
    }

    fn schedule_client(&mut self, client: usize) {
        let pause = self.rng.u64(..2 * self.kind.parameters.think_time);
        self.after(pause, Event::Client { client });
    }
}
