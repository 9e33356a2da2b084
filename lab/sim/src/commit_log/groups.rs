//! Clients of the group coordinator: consumers that join and leave a KIP-848 group, and an administrator who creates a topic,
//! commits an offset for it and deletes it.

use bytes::Bytes;
use quorate_commit_log_core::coordinator_partition;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::bulk;
use super::client::state::TOPIC;
use super::codec::{encode, read};
use super::state::{CONSUMERS, Event, REBALANCE, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// The consumers' connections are numbered from here. The administrator's follows them.
pub const FIRST_CONNECTION: usize = bulk::CONNECTION - CONSUMERS - 1;
/// The consumer that subscribes to a pattern, and the static member.
const WITH_PATTERN: usize = 1;
const STATIC: usize = 2;
const GROUP: &str = "consumers";
/// The administrator's topic and group.
const EPHEMERAL: &str = "ephemeral";
const REQUEST_TIMEOUT: Time = ms(200);

/// The offset that the administrator commits. It tells topics of the same name apart.
fn offset_for(topic: u128) -> i64 {
    (topic as u32).into()
}

impl World {
    pub(super) fn step_group_clients(&mut self) {
        let pause = self.rng.u64(..ms(40));
        self.after(pause, Event::GroupClients);
        self.step_classic_group();
        let client = self.rng.usize(..=CONSUMERS);
        let request = match client {
            CONSUMERS => self.next_admin_request(),
            _ => self.next_heartbeat(client),
        };
        if let Some((at, frame)) = request {
            self.reconnect_and_deliver(FIRST_CONNECTION + client, at, frame);
        }
    }

    /// A group's coordinator, if it can store records. Otherwise a group continues without them, and may rebalance later.
    pub(super) fn coordinator(&self, group: &str) -> Option<usize> {
        let index = coordinator_partition(group);
        let at = usize::try_from(
            self.kind
                .metadata
                .partition("__consumer_offsets", index)?
                .leader,
        )
        .ok()?;
        let topic = self.nodes[at]
            .process
            .as_ref()?
            .broker
            .cluster_metadata()
            .topics
            .get("__consumer_offsets")?;
        (!self.nodes[at].is_paused()
            && topic.partitions[index as usize].isr.len() >= topic.min_isr as usize)
            .then_some(at)
    }

    fn next_heartbeat(&mut self, client: usize) -> Option<(usize, Bytes)> {
        let (at, now) = (self.coordinator(GROUP)?, self.now());
        let consumer = &mut self.kind.consumers[client];
        if now < consumer.busy_until {
            return None;
        }
        if self.phase == Phase::Faults && self.rng.u8(..12) == 0 {
            consumer.reserved.append(&mut consumer.owned);
            consumer.epoch = if client == STATIC { -2 } else { -1 };
        }
        if consumer.epoch != -2 {
            consumer.reserved.clear();
        }
        consumer.correlation_id += 1;
        consumer.attempts += 1;
        consumer.busy_until = now + REQUEST_TIMEOUT;
        let request = ConsumerGroupHeartbeatRequest {
            group: GROUP.into(),
            member: format!("{client}-{}", consumer.restarts),
            instance: (client == STATIC).then(|| "static".into()),
            epoch: consumer.epoch,
            rebalance_timeout_ms: 60_000,
            topics: (client != WITH_PATTERN).then(|| vec![TOPIC.into()]),
            // Other topics' names contain a match, too.
            regex: (client == WITH_PATTERN).then(|| format!("[e{TOPIC}]")),
            assignor: ["range", "uniform"]
                .get(client)
                .map(|name| name.to_string()),
            owned: Some(consumer.owned.clone()),
            ..Default::default()
        };
        let frame = encode(consumer.correlation_id, 1, &request);
        self.trace.event(now, &[14, client as u64], || {
            format!("n-{at} <- {request:?}")
        });
        if request.epoch <= 0 {
            self.in_progress(REBALANCE, [at, at]);
        }
        Some((at, frame))
    }

    pub(super) fn on_group_response(&mut self, connection: usize, frame: Bytes) {
        let (client, now) = (connection - FIRST_CONNECTION, self.now());
        let Some(consumer) = self
            .kind
            .consumers
            .get_mut(client)
            .filter(|it| frame.starts_with(&it.correlation_id.to_be_bytes()))
        else {
            return;
        };
        let response = read::<ConsumerGroupHeartbeatRequest>(frame, 1);
        self.trace.event(now, &[15, client as u64], || {
            format!("consumer {client} <- {response:?}")
        });
        consumer.busy_until = 0;
        match response.error {
            ErrorCode::NONE => {
                consumer.restarts += u32::from(response.epoch == -2);
                (consumer.epoch, consumer.attempts) = (response.epoch.max(0), 0);
                if let Some(assignment) = response.assignment.0 {
                    assert!(
                        assignment
                            .topics
                            .iter()
                            .all(|it| it.topic == self.kind.metadata.topics[TOPIC].id),
                        "groups: consumer {client} gets a topic without a subscription"
                    );
                    consumer.owned = assignment.topics;
                }
                self.counters.add("consumer group heartbeats");
            }
            error @ (ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH) => {
                // The protocol tolerates one lost response. No session expires within a run.
                let may_be_fenced =
                    error == ErrorCode::FENCED_MEMBER_EPOCH && consumer.attempts > 2;
                assert!(
                    consumer.epoch < 0 || may_be_fenced,
                    "groups: consumer {client} loses its membership: {error:?}"
                );
                (consumer.epoch, consumer.owned) = (0, Vec::new());
            }
            _ => {}
        }
        let owned = self.owned_partitions();
        assert!(
            owned.is_sorted_by(|one, next| one < next),
            "groups: a partition has two consumers: {owned:?}"
        );
    }

    fn owned_partitions(&self) -> Vec<i32> {
        let topics = self
            .kind
            .consumers
            .iter()
            .flat_map(|it| it.owned.iter().chain(&it.reserved));
        let mut owned: Vec<_> = topics.flat_map(|it| &it.partitions).copied().collect();
        owned.sort_unstable();
        owned
    }

    fn next_admin_request(&mut self) -> Option<(usize, Bytes)> {
        let at = self
            .coordinator(EPHEMERAL)
            .filter(|_| self.phase == Phase::Faults)?;
        let metadata = self.nodes[at].process.as_ref()?.broker.cluster_metadata();
        let frame = match metadata.topics.get(EPHEMERAL) {
            None => encode(
                0,
                9,
                &MetadataRequest {
                    topics: Some(vec![MetadataRequestTopic::named(EPHEMERAL)]),
                    ..Default::default()
                },
            ),
            Some(_) if self.rng.u8(..4) == 0 => {
                self.counters.add("topic deletions");
                encode(
                    0,
                    5,
                    &DeleteTopicsRequest {
                        names: vec![EPHEMERAL.into()],
                        timeout_ms: 200,
                        ..Default::default()
                    },
                )
            }
            Some(topic) => {
                let partitions = vec![CommitPartition {
                    offset: offset_for(topic.id),
                    ..Default::default()
                }];
                let topics = vec![CommitTopic {
                    name: EPHEMERAL.into(),
                    partitions,
                }];
                encode(
                    0,
                    8,
                    &OffsetCommitRequest {
                        group: EPHEMERAL.into(),
                        topics,
                        ..Default::default()
                    },
                )
            }
        };
        Some((at, frame))
    }

    /// The liveness condition: the consumers share all partitions evenly, and no offset of a deleted topic is left.
    pub(super) fn unsettled_groups(&self) -> Option<String> {
        let owned = self.owned_partitions();
        if self.kind.parameters.group_clients
            && owned.len() < self.kind.parameters.partitions as usize
        {
            return Some(format!("only the partitions {owned:?} have a consumer"));
        }
        let shares = self
            .kind
            .consumers
            .each_ref()
            .map(|it| it.owned.iter().flat_map(|topic| &topic.partitions).count());
        if shares
            .iter()
            .any(|share| *share > owned.len().div_ceil(CONSUMERS))
        {
            return Some(format!("the consumers have {shares:?} partitions"));
        }
        let expected = self
            .kind
            .metadata
            .topics
            .get(EPHEMERAL)
            .map(|topic| offset_for(topic.id));
        let mut offsets = self
            .nodes
            .iter()
            .flat_map(|node| &node.process)
            .flat_map(|it| it.broker.committed_offsets());
        offsets
            .any(|(_, topic, _, offset)| topic == EPHEMERAL && Some(offset) != expected)
            .then(|| "an offset outlives its topic".into())
    }
}
