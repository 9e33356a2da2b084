//! Transactions in the CommitLog simulation: producers of both protocols, and a `read_committed` consumer. Every request has
//! its own connection and follows the metadata of a random broker. Some arrive after their client has moved on.

mod admin_abort;
mod coordinator;
mod expiry;
pub(super) mod group_member;
mod model;
mod producer;
pub(super) mod state;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_commit_log_core::coordinator_partition;
use quorate_kafka::apis::*;

use super::client::keys::value_of;
use super::codec::{encode, read};
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;
pub(super) use producer::TOPIC;
use producer::{Producer, Step};
use state::FIRST_CONNECTION;

impl World {
    /// Sends a client's next request, unless it has moved on from this connection.
    pub(super) fn step_transaction(&mut self, client: usize, after: usize) {
        if self.kind.transactions.waiting[client] != after || self.phase >= Phase::Draining {
            return;
        }
        if self.rng.u8(..8) == 0 {
            self.send_as_zombie(client);
        }
        let (connection, any) = (
            self.next_connection(client),
            self.rng.usize(..self.nodes.len()),
        );
        let (mut timeout, mut delay) = (ms(30), self.rng.u64(100..1000));
        if let Some((at, frame, may_be_late)) = self.next_transaction_request(client, any) {
            if may_be_late && self.phase == Phase::Faults && self.rng.u8(..12) == 0 {
                delay += self.rng.u64(ms(30)..ms(90));
            } else if self.nodes[at].process.is_some() {
                timeout = ms(300);
            }
            self.after_on(
                delay,
                at,
                Event::TransactionRequest {
                    connection,
                    at,
                    frame,
                    may_be_late,
                },
            );
        }
        self.after(
            timeout,
            Event::Transaction {
                client,
                after: connection,
            },
        );
    }

    pub(super) fn handle_transaction_request(
        &mut self,
        connection: usize,
        at: usize,
        frame: Bytes,
        may_be_late: bool,
    ) {
        let is_late = !self.kind.transactions.waiting.contains(&connection);
        if !is_late || may_be_late && self.phase < Phase::Draining {
            self.counters.add_if("late transactional requests", is_late);
            self.deliver_request(connection, at, frame);
        }
    }

    pub(super) fn handle_transaction_response(&mut self, connection: usize, frame: Bytes) {
        for process in self
            .nodes
            .iter_mut()
            .filter_map(|node| node.process.as_mut())
        {
            if let Some(id) = process.clients.remove(&connection) {
                process.broker.disconnect(id);
            }
        }
        let state = &mut self.kind.transactions;
        if let Some((step, mut zombie)) = state.zombies.remove(&connection) {
            assert!(
                !zombie.on_response(step, frame),
                "fencing: {step:?} of {zombie:?} succeeds"
            );
            return self.counters.add("zombie requests refused");
        }
        let Some(client) = state.waiting.iter().position(|one| *one == connection) else {
            return;
        };
        if let Some(producer) = state.producers.get_mut(client) {
            let step = producer.steps[0];
            let epoch = producer.identity.1;
            let has_succeeded = producer.on_response(step, frame);
            if let Step::CommitAsMember { is_fenced } = step {
                let aborts = producer.steps.front() == Some(&Step::End(false));
                self.counters
                    .add_if("transactional commits of a group member", has_succeeded);
                self.counters.add_if(
                    "transactional commits of a fenced member",
                    is_fenced && aborts,
                );
            }
            if has_succeeded && let Step::End(commits) = step {
                self.counters.add(if commits {
                    "transactions committed"
                } else {
                    "transactions aborted"
                });
                if commits {
                    state.checker.committed(producer.transaction);
                    self.counters
                        .add_if("transactions committed without KIP-890", !producer.bumps);
                }
            }
            if has_succeeded {
                self.check_acknowledged_step(client, step, epoch);
            }
            self.check_not_expired_early(client, step, has_succeeded);
        } else {
            let found = read::<FetchRequest>(frame, 12)
                .topics
                .remove(0)
                .partitions
                .remove(0);
            let id = self.kind.metadata.partition_id(TOPIC, found.index).ok();
            state.on_fetch(found, id.and_then(|id| self.kind.logs.get(&id)));
        }
        let after = self.next_connection(client);
        // A commit after the timeout races with the coordinator's abort.
        let producer = self.kind.transactions.producers.get(client);
        let commits = producer.is_some_and(|it| it.steps.front() == Some(&Step::End(true)));
        let one_in = if commits { 8 } else { 120 };
        let stalls = self.phase == Phase::Faults && self.rng.u8(..one_in) == 0;
        let pause = if stalls {
            self.kind.parameters.transaction_timeout + self.rng.u64(..ms(150))
        } else {
            self.rng.u64(..ms(12))
        };
        self.after(pause, Event::Transaction { client, after });
    }

    /// The liveness condition: no transaction hangs, and all markers are committed.
    pub(super) fn unfinished_transactions(&self) -> Option<String> {
        let mut ids = self.kind.transactions.model.ids.values();
        let mut processes = self.nodes.iter().flat_map(|node| &node.process);
        (ids.any(|it| !it.record.is_idle())
            || processes.any(|it| it.broker.open_transactions() > 0))
        .then(|| "a transaction hangs".into())
        .or_else(|| {
            // The final check reads the offsets of all coordinators.
            let mut processes = self.nodes.iter().flat_map(|node| &node.process);
            let loading = processes.find(|it| it.broker.is_replaying())?;
            Some(format!("broker {} loads a partition", loading.broker.id()))
        })
        .or_else(|| self.unexpired_records())
    }

    /// Checks the leaders' records and the groups' offsets at the end of a run.
    pub(super) fn check_transactions(&mut self) {
        let Some(topic) = self
            .kind
            .metadata
            .topics
            .get(TOPIC)
            .filter(|_| !self.kind.parameters.expires_transactions)
        else {
            return;
        };
        let mut values = Vec::new();
        for (index, partition) in (0..).zip(&topic.partitions) {
            let leader = self.nodes[partition.leader as usize]
                .process
                .as_mut()
                .expect("the leader runs");
            let page = leader
                .broker
                .browse(TOPIC, index, Some(0), i64::MAX, 1 << 30)
                .expect("the leader has the log");
            page.records(|record| {
                values.push(value_of(record));
                true
            });
        }
        let state = &mut self.kind.transactions;
        let visible = state
            .checker
            .check_all(values)
            .unwrap_or_else(|anomaly| panic!("{anomaly}"));
        self.counters
            .add_if("committed transactions browsed", !visible.is_empty());
        let expected: BTreeMap<_, _> = visible
            .iter()
            .map(|number| (state.groups[*number as usize].as_str(), *number as i64))
            .collect();
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let offsets = processes.flat_map(|process| process.broker.committed_offsets());
        let found: BTreeMap<_, _> = offsets
            .filter(|one| one.1 == TOPIC)
            .map(|(group, _, _, offset)| (group, offset))
            .collect();
        assert!(
            found == expected,
            "torn transaction: the offsets are {found:?}, the records say {expected:?}"
        );
    }

    fn next_connection(&mut self, client: usize) -> usize {
        let state = &mut self.kind.transactions;
        state.last_connection += 1;
        state.waiting[client] = state.last_connection;
        state.last_connection
    }

    /// The broker, the request, and whether the protocol tolerates its late arrival.
    fn next_transaction_request(
        &mut self,
        client: usize,
        any: usize,
    ) -> Option<(usize, Bytes, bool)> {
        let metadata = self.nodes[any]
            .process
            .as_ref()?
            .broker
            .cluster_metadata()
            .clone();
        if !metadata.has_transactions || !metadata.topics.contains_key(TOPIC) {
            let frame = match metadata.has_transactions {
                true if self.kind.parameters.expires_transactions => {
                    expiry::create_topic(self.kind.parameters.retention_bytes)
                }
                true => encode(
                    0,
                    9,
                    &MetadataRequest {
                        topics: Some(vec![MetadataRequestTopic::named(TOPIC)]),
                        ..Default::default()
                    },
                ),
                false => encode(
                    0,
                    3,
                    &FindCoordinatorRequest {
                        kind: FindCoordinatorRequest::TRANSACTION,
                        ..Default::default()
                    },
                ),
            };
            self.after_on(
                100,
                any,
                Event::TransactionRequest {
                    connection: FIRST_CONNECTION,
                    at: any,
                    frame,
                    may_be_late: true,
                },
            );
            return None;
        }
        let leader = |topic, index| usize::try_from(metadata.partition(topic, index)?.leader).ok();
        let now = self.now();
        let (state, partitions) = (&mut self.kind.transactions, self.kind.parameters.partitions);
        let Some(producer) = state.producers.get_mut(client) else {
            let index = self.rng.i32(0..partitions);
            return Some((leader(TOPIC, index)?, state.fetch(index), false));
        };
        match (self.rng.u8(..200), producer.steps.front()) {
            // The application restarts, under the same id or another.
            (0 | 1, _) => *producer = Producer::new(producer.name.clone(), producer.bumps),
            (2, _) => *producer = Producer::new(state.last_connection.to_string(), producer.bumps),
            (..25, Some(Step::Produce(..) | Step::End(true))) => producer.give_up(),
            (_, Some(_)) => {}
            (_, None) => {
                producer.begin(state.groups.len() as u64, partitions, &mut self.rng, now);
                state.groups.push(producer.name.clone());
                if let Some(member) = state.members.fenced.take() {
                    producer.commit_for(member, true);
                } else if let Some(member) = &state.members.latest
                    && self.rng.bool()
                {
                    producer.commit_for(member.clone(), false);
                }
            }
        }
        let (step, own) = (producer.steps[0], coordinator_partition(&producer.name));
        if step == Step::End(true) {
            state
                .checker
                .committing(producer.transaction, producer.values.iter().copied());
        }
        let at = match step {
            Step::Produce(index, _) => leader(TOPIC, index),
            Step::CommitOffset | Step::CommitAsMember { .. } => leader(
                "__consumer_offsets",
                coordinator_partition(producer.group(step)),
            ),
            _ => leader("__transaction_state", own),
        };
        Some((
            at?,
            producer.request(step, self.kind.parameters.transaction_timeout),
            producer.bumps || matches!(step, Step::Produce(..)),
        ))
    }
}
