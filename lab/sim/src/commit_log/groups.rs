//! Clients of the group coordinator: consumers that join and leave a KIP-848 group, and an administrator who creates a topic,
//! commits an offset for it and deletes it.

use bytes::Bytes;
use quorate_commit_log_core::coordinator_partition;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::bulk;
use super::classic_consumer::ClassicConsumer;
use super::client::state::TOPIC;
use super::codec::{encode, read};
use super::parameters::GroupProtocol;
use super::state::{CONSUMERS, Event, REBALANCE, World};
use super::transactions::group_member::GroupMember;
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// The consumers' connections are numbered from here. The administrator's follows them.
pub const FIRST_CONNECTION: usize = bulk::CONNECTION - CONSUMERS - 1;
/// The consumer that subscribes to a pattern, and the static member.
const WITH_PATTERN: usize = 1;
const STATIC: usize = 2;
pub const GROUP: &str = "consumers";
/// The administrator's topic and group.
const EPHEMERAL: &str = "ephemeral";
const REQUEST_TIMEOUT: Time = ms(200);

/// The offset that the administrator commits. It tells topics of the same name apart.
fn offset_for(topic: u128) -> i64 {
    (topic as u32).into()
}

impl World {
    pub(super) fn step_group_clients(&mut self) {
        let pause = self.rng.u64(..ms(16));
        self.after(pause, Event::GroupClients);
        let client = if self.rng.u8(..8) == 0 {
            CONSUMERS
        } else {
            self.rng.usize(..CONSUMERS)
        };
        let request = match client {
            CONSUMERS => self.next_admin_request(),
            _ if self.kind.parameters.group == Some(GroupProtocol::Classic) => {
                return self.step_classic_group();
            }
            _ if self.kind.consumers[client].classic.is_some() => self.next_classic_request(client),
            _ => self.next_heartbeat(client),
        };
        if let Some((at, frame)) = request {
            self.reconnect_and_deliver(FIRST_CONNECTION + client, at, frame);
        }
    }

    /// A group's coordinator, if it can store records. Otherwise a group continues without them, and may rebalance later.
    pub(super) fn coordinator(&self, group: &str) -> Option<usize> {
        let index = coordinator_partition(group);
        let at = self.current_leader("__consumer_offsets", index)?;
        let topic = self.nodes[at]
            .process
            .as_ref()?
            .broker
            .cluster_metadata()
            .topics
            .get("__consumer_offsets")?;
        (topic.partitions[index as usize].isr.len() >= topic.min_isr as usize).then_some(at)
    }

    fn next_classic_request(&mut self, client: usize) -> Option<(usize, Bytes)> {
        let at = self.coordinator(GROUP)?;
        let now = self.now();
        // A group leader assigns only the partitions that it finds in the metadata.
        self.nodes[at]
            .process
            .as_ref()?
            .broker
            .cluster_metadata()
            .topics
            .get(TOPIC)?;
        let consumer = &mut self.kind.consumers[client];
        let classic = consumer
            .classic
            .as_mut()
            .filter(|_| now >= consumer.busy_until)?;
        consumer.correlation_id += 1;
        if self.phase == Phase::Faults && self.rng.u8(..24) == 0 {
            let frame = classic.leave(GROUP);
            consumer.classic = ClassicConsumer::draw(&mut self.rng);
            return Some((at, frame));
        }
        consumer.busy_until = now + REQUEST_TIMEOUT;
        Some((at, classic.request(GROUP, consumer.correlation_id, now)))
    }

    fn next_heartbeat(&mut self, client: usize) -> Option<(usize, Bytes)> {
        // A static member would keep a mixed group from ever being classic again.
        let is_static =
            client == STATIC && self.kind.parameters.group != Some(GroupProtocol::Mixed);
        let (at, now) = (self.coordinator(GROUP)?, self.now());
        let consumer = &mut self.kind.consumers[client];
        if now < consumer.busy_until {
            return None;
        }
        if self.phase == Phase::Faults && self.rng.u8(..12) == 0 {
            consumer.reserved.append(&mut consumer.owned);
            consumer.epoch = if is_static { -2 } else { -1 };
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
            instance: is_static.then(|| "static".into()),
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
        consumer.busy_until = 0;
        if let Some(classic) = &mut consumer.classic {
            let error = classic.on_response(frame, self.kind.parameters.partitions, now);
            self.trace.event(now, &[15, client as u64], || {
                format!("consumer {client} <- {error:?}: {classic:?}")
            });
        } else {
            self.on_heartbeat_response(client, read::<ConsumerGroupHeartbeatRequest>(frame, 1));
            self.commit_with_stale_epoch(client);
        }
        self.check_ownership();
    }

    fn on_heartbeat_response(&mut self, client: usize, response: ConsumerGroupHeartbeatResponse) {
        let now = self.now();
        self.trace.event(now, &[15, client as u64], || {
            format!("consumer {client} <- {response:?}")
        });
        let consumer = &mut self.kind.consumers[client];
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
                    let before = consumer.partitions(now);
                    consumer.owned = assignment.topics;
                    if before
                        .iter()
                        .any(|it| !consumer.partitions(now).contains(it))
                    {
                        consumer.revoked_in = Some(response.epoch);
                    }
                }
                if response.epoch == -1 && self.kind.parameters.group == Some(GroupProtocol::Mixed)
                {
                    consumer.classic = ClassicConsumer::draw(&mut self.rng);
                }
                self.counters.add("consumer group heartbeats");
                if response.epoch > 0 {
                    self.kind.transactions.members.latest =
                        Some(self.group_member(client, response.epoch));
                }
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
    }

    fn group_member(&self, client: usize, generation: i32) -> GroupMember {
        GroupMember {
            group: GROUP,
            id: format!("{client}-{}", self.kind.consumers[client].restarts),
            instance: None,
            generation,
        }
    }

    /// A commit from an epoch in which the member had other partitions must be refused at once.
    fn commit_with_stale_epoch(&mut self, client: usize) -> Option<()> {
        let consumer = &mut self.kind.consumers[client];
        let epoch = consumer.epoch;
        let generation = consumer
            .revoked_in
            .take_if(|it| *it != epoch)
            .filter(|it| *it < epoch)?;
        let request = OffsetCommitRequest {
            group: GROUP.into(),
            generation,
            member: format!("{client}-{}", consumer.restarts),
            topics: vec![CommitTopic {
                name: TOPIC.into(),
                partitions: vec![CommitPartition::default()],
            }],
            ..Default::default()
        };
        let at = self.coordinator(GROUP)?;
        let response = self.query(at, 8, &request);
        assert!(
            response.is_some_and(|it| it.topics[0].partitions[0].error != ErrorCode::NONE),
            "groups: consumer {client} commits in epoch {generation}, whose partitions it has given up"
        );
        self.counters.add("commits with a stale member epoch");
        // A producer commits later. Without a static member, the group could be deleted by then,
        // and use the epoch again.
        if self.kind.parameters.group == Some(GroupProtocol::Consumer)
            && self.kind.consumers[STATIC].epoch > 0
        {
            self.kind.transactions.members.fenced = Some(self.group_member(client, generation));
        }
        Some(())
    }

    fn check_ownership(&mut self) {
        let consumers = &self.kind.consumers;
        let mut classic = consumers.iter().flat_map(|it| &it.classic);
        if classic.any(|it| it.partitions(self.now()).is_some())
            && consumers.iter().any(|it| it.epoch > 0)
        {
            self.counters.add("responses to a mixed group");
        }
        let owned = self.owned_partitions();
        assert!(
            owned.is_sorted_by(|one, next| one < next),
            "groups: a partition has two consumers: {owned:?}"
        );
    }

    fn owned_partitions(&self) -> Vec<i32> {
        let consumers = self.kind.consumers.iter();
        let mut owned: Vec<_> = consumers.flat_map(|it| it.partitions(self.now())).collect();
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
        if self
            .kind
            .parameters
            .group
            .is_some_and(|it| it != GroupProtocol::Classic)
            && owned.len() < self.kind.parameters.partitions as usize
        {
            return Some(format!("only the partitions {owned:?} have a consumer"));
        }
        let shares = self
            .kind
            .consumers
            .each_ref()
            .map(|it| it.partitions(self.now()).len());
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
