//! An in-memory Kafka cluster for simulations and tests.
//!
//! It has Kafka's rules for sequence numbers, fencing, transaction timeouts and `read_committed`.
//! Replication and elections are instantaneous. The caller delays or drops calls and replies.

mod apis;
mod log;
mod state;

use std::collections::BTreeMap;

use quorate_kafka::apis::*;
use quorate_kafka::{
    NewRecord, ProducerStamp, READ_COMMITTED, Reader, Request, RequestHeader, build_batch,
    read_request,
};

use crate::error::Error;
use crate::offsets::Offsets;
use crate::reactor::{Call, MAX_ELEMENTS, Reply};
use apis::{HOST_PREFIX, PORT};
use state::State;

/// A committed record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FakeRecord {
    /// The partition index.
    pub partition: i32,
    /// Milliseconds since the epoch.
    pub timestamp: i64,
    pub key: Option<Vec<u8>>,
    /// The value; `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}

/// Brokers at `broker-N:9092`. Any other address reaches the first running broker.
#[derive(Default)]
pub struct FakeCluster {
    brokers: i32,
    state: State,
    /// The stale state from which each isolated broker still serves reads.
    isolated: BTreeMap<i32, State>,
    fetches: Vec<WaitingFetch>,
    replies: Vec<Reply>,
}

struct WaitingFetch {
    id: u64,
    broker: i32,
    header: RequestHeader,
    request: FetchRequest,
    deadline: i64,
}

impl FakeCluster {
    /// A cluster of this many running brokers.
    pub fn new(brokers: i32) -> Self {
        let mut cluster = Self {
            brokers,
            ..Self::default()
        };
        cluster.state.live_brokers.extend(0..brokers);
        cluster
    }

    /// The addresses of all brokers, separated by commas.
    pub fn bootstrap_servers(&self) -> String {
        let addresses: Vec<_> = (0..self.brokers)
            .map(|id| format!("{HOST_PREFIX}{id}:{PORT}"))
            .collect();
        addresses.join(",")
    }

    /// Creates a topic, or adds partitions to it.
    pub fn create_topic(&mut self, topic: &str, partitions: usize) {
        self.state.create_topic(topic, partitions);
    }

    /// Deletes a topic.
    pub fn delete_topic(&mut self, topic: &str) {
        self.state.topics.remove(topic);
        self.state.cleanup_policies.remove(topic);
    }

    /// A topic's `cleanup.policy`, if the topic exists. No record is ever cleaned up.
    pub fn cleanup_policy(&self, topic: &str) -> Option<&str> {
        self.state.cleanup_policy(topic)
    }

    /// Sets a topic's `cleanup.policy`.
    pub fn set_cleanup_policy(&mut self, topic: &str, policy: &str) {
        self.state
            .cleanup_policies
            .insert(topic.into(), policy.into());
    }

    /// Advances the start of a partition, as retention does.
    pub fn delete_records(&mut self, topic: &str, partition: i32, before: i64) {
        self.state
            .log(topic, partition)
            .expect("the partition exists")
            .start = before;
    }

    /// Appends one record, and returns its offset.
    pub fn append(
        &mut self,
        topic: &str,
        partition: i32,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        timestamp: i64,
    ) -> i64 {
        self.append_batch(
            topic,
            partition,
            build_batch(
                &[NewRecord {
                    timestamp,
                    key,
                    value,
                }],
                ProducerStamp::NONE,
            ),
        )
    }

    /// Appends an encoded batch, and returns its base offset.
    pub fn append_batch(&mut self, topic: &str, partition: i32, batch: Vec<u8>) -> i64 {
        self.state
            .log(topic, partition)
            .expect("the partition exists")
            .push(batch)
            .base_offset
    }

    /// What a `read_committed` consumer sees, partition by partition. Empty for an unknown topic.
    pub fn read_committed(&self, topic: &str) -> Vec<FakeRecord> {
        let logs = self
            .state
            .topics
            .get(topic)
            .into_iter()
            .flat_map(|(_, logs)| logs);
        let records = logs.zip(0..).flat_map(|(log, partition)| {
            log.committed().map(move |record| FakeRecord {
                partition,
                timestamp: record.timestamp,
                key: record.key.map(Vec::from),
                value: record.value.map(Vec::from),
            })
        });
        records.collect()
    }

    /// The response to a `read_committed` fetch, if the partition has this offset.
    pub fn fetch(&mut self, topic: &str, index: i32, offset: i64) -> Option<FetchedPartition> {
        let wanted = FetchPartition {
            index,
            offset,
            max_bytes: i32::MAX,
            ..FetchPartition::default()
        };
        self.state
            .log(topic, index)?
            .fetch(&wanted, READ_COMMITTED)
            .ok()
    }

    /// A group's committed offsets.
    pub fn group_offsets(&self, group: &str) -> Option<&Offsets> {
        self.state.groups.get(group)
    }

    /// Stops a broker. Leaders and coordinators are spread over the others.
    pub fn stop_broker(&mut self, broker: i32) {
        self.isolated.remove(&broker);
        self.state.live_brokers.remove(&broker);
    }

    /// Cuts a broker off from the others, but not from clients, to which it serves stale reads.
    pub fn isolate_broker(&mut self, broker: i32) {
        let stale = self.state.clone();
        if self.state.live_brokers.remove(&broker) {
            self.isolated.insert(broker, stale);
            self.state.leader_epoch += 1;
        }
    }

    /// Brings back a stopped or isolated broker.
    pub fn start_broker(&mut self, broker: i32) {
        self.isolated.remove(&broker);
        self.state.live_brokers.insert(broker);
    }

    /// Aborts open transactions and forgets all transactional IDs, as a week without use does.
    pub fn expire_producers(&mut self) {
        self.state.complete_transactions(i64::MAX);
        self.state.transactions.clear();
    }

    /// Executes a call. [`Self::poll`] returns its reply, so call IDs must be unique across clients.
    pub fn handle(&mut self, call: Call, now: i64) {
        self.state.now = now;
        let named = call
            .address
            .strip_prefix(HOST_PREFIX)
            .and_then(|it| it.split(':').next()?.parse().ok());
        let (id, broker) = (call.id, named.unwrap_or(self.state.leader(0)));
        let mut body = Reader::new(call.frame.concat().split_off(4).into(), MAX_ELEMENTS);
        let header = RequestHeader::read(&mut body).expect("a valid header");
        if header.api == FetchRequest::KEY {
            let request: FetchRequest =
                read_request(&mut body, header.version).expect("a valid request");
            let deadline = now + i64::from(request.max_wait_ms);
            return self.fetches.push(WaitingFetch {
                id,
                broker,
                header,
                request,
                deadline,
            });
        }
        let is_read = [
            MetadataRequest::KEY,
            ListOffsetsRequest::KEY,
            FindCoordinatorRequest::KEY,
        ]
        .contains(&header.api);
        let result = self
            .state_of(broker, is_read)
            .map(|state| apis::respond(state, broker, &header, &mut body));
        self.replies.push(Reply { id, result });
    }

    /// Completes transactions, and returns the replies that are ready.
    pub fn poll(&mut self, now: i64) -> Vec<Reply> {
        self.state.complete_transactions(now);
        for fetch in std::mem::take(&mut self.fetches) {
            let state = self.state_of(fetch.broker, true);
            let response = state.map(|state| {
                apis::fetch(state, fetch.broker, &fetch.request, now < fetch.deadline)
            });
            match response.transpose() {
                None => self.fetches.push(fetch),
                Some(response) => self.replies.push(Reply {
                    id: fetch.id,
                    result: response.map(|it| apis::encode::<FetchRequest>(&fetch.header, &it)),
                }),
            }
        }
        std::mem::take(&mut self.replies)
    }

    fn state_of(&mut self, broker: i32, is_read: bool) -> Result<&mut State, Error> {
        if self.state.live_brokers.contains(&broker) {
            return Ok(&mut self.state);
        }
        let stale = self.isolated.get_mut(&broker).filter(|_| is_read);
        stale.ok_or_else(|| Error::Unavailable("no response".into()))
    }
}
