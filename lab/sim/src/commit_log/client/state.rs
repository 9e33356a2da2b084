//! The state of a simulated Kafka client, and the choice of its next request.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quorate_kafka::apis::MetadataResponse;

use super::keys::with_key;
use crate::commit_log::oracle::OffsetCommit;
use crate::commit_log::parameters::Parameters;
use crate::harness::{DataShape, Phase};
use crate::queue::Time;

/// The topic that all clients use.
pub const TOPIC: &str = "t";
pub const GROUP: &str = "g";

/// The kind of a client's request.
#[derive(Clone, Copy, Debug)]
pub(super) enum RequestKind {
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
pub(super) enum Role {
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
    },
    Member {
        coordinator: Option<i32>,
        next: i64,
    },
}

/// A simulated client.
#[derive(Debug)]
pub struct Client {
    pub(super) role: Role,
    pub(super) number: u64,
    /// The in-flight request: correlation id, broker and kind.
    pub(super) in_flight: Option<(u64, usize, RequestKind)>,
    /// Leader and epoch of each partition.
    pub(super) leaders: BTreeMap<i32, (i32, i32)>,
    pub(super) needs_metadata: bool,
    /// Whether its batch arrived while the ISR was below its minimum.
    pub(super) must_be_refused: bool,
    /// Whether its records have keys: see `key_of`.
    pub(super) has_keys: bool,
    /// The partitions that have acknowledged one of its batches.
    pub served: BTreeSet<i32>,
    /// Whether all producers had finished when the request was sent, so that the response covers all records.
    pub(super) sent_after_last_write: bool,
    pub(super) is_done: bool,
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
        let reader = Role::Consumer {
            positions: BTreeMap::new(),
            high_watermarks: BTreeMap::new(),
            ended: BTreeSet::new(),
        };
        let member = Role::Member {
            coordinator: None,
            next: 1,
        };
        let roles = writers
            .chain([reader])
            .chain(parameters.commits_offsets.then_some(member));
        let client = |role| Self {
            role,
            number: 0,
            in_flight: None,
            leaders: BTreeMap::new(),
            needs_metadata: true,
            must_be_refused: false,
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
        if let Role::Consumer { positions, .. } = &mut self.role {
            positions.clear();
            // The in-flight fetch is for the old position.
            self.in_flight = None;
        }
    }

    /// Whether it will write nothing more.
    pub(super) fn is_quiet(&self) -> bool {
        !matches!(self.role, Role::Producer { .. }) || self.is_done
    }

    /// The next request and its broker; `None` when the client is done.
    pub(super) fn next(
        &mut self,
        rng: &mut Rng,
        world: &ClientView,
    ) -> Option<(usize, RequestKind)> {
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
    pub(super) fn update_metadata(&mut self, response: MetadataResponse) {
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
pub(super) struct ClientView {
    pub(super) shape: DataShape,
    pub(super) brokers: usize,
    pub(super) phase: Phase,
    pub(super) age: Time,
    pub(super) committed: OffsetCommit,
    /// The mean number of OffsetFetch requests per two commits.
    pub(super) fetches: u64,
}
