//! A standalone CommitLog: the production broker and controller on a simulated disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use fastrand::Rng;
use quorate_commit_log_core::{
    Broker, ClientId, OFFSETS_RETENTION, RETENTION_CHECK_INTERVAL, Settings, StandaloneController,
    TopicSettings,
};
use quorate_kafka::apis::{
    CreatePartitionsRequest, CreatePartitionsTopic, CreateTopicsRequest, NewTopic,
    ProducePartition, ProduceRequest, ProduceTopic,
};
use quorate_kafka::{ErrorCode, Reader, Request, encode_request, read_response};
use quorate_kafka_client::{Error, Reply};
use quorate_store::MemFs;

pub const ADDRESS: &str = "log:9092";
/// The ID of the simulation's own calls.
const OWN_CALL: u64 = 0;
const TIMEOUT_MS: i32 = 1000;

pub struct CommitLog {
    pub broker: Broker,
    controller: StandaloneController,
    disk: MemFs,
    /// Each call has its own connection, since calls may overtake each other.
    calls: BTreeMap<ClientId, u64>,
    replies: Vec<Reply>,
    next_tick: i64,
}

impl CommitLog {
    pub fn open(disk: MemFs, now: i64, rng: &mut Rng) -> Self {
        let settings = Settings {
            cluster: "c".into(),
            broker: 0,
            host: "log".into(),
            port: 9092,
            zone: String::new(),
            brokers: 1,
            heartbeat_interval: 100,
            max_replica_lag: 1000,
            partitions: 1,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 100,
            max_fetch_bytes: 1024 << rng.u32(..8),
            move_bytes_per_second: 1 << 20,
            initial_rebalance_delay: 0,
            scrub_interval: RETENTION_CHECK_INTERVAL,
            retention_check_interval: RETENTION_CHECK_INTERVAL,
            offsets_retention: OFFSETS_RETENTION,
            topic: TopicSettings {
                segment_bytes: 1024 << rng.u32(..8),
                ..TopicSettings::default()
            },
            boot_id: rng.u128(1..),
            seed: rng.u64(..),
        };
        let mut log = Self {
            controller: StandaloneController::open(Arc::new(disk.clone()), 0)
                .expect("the metadata is readable"),
            broker: Broker::open(Arc::new(disk.clone()), settings, now).expect("the broker starts"),
            disk,
            calls: BTreeMap::new(),
            replies: Vec::new(),
            next_tick: now,
        };
        log.run(now);
        log.flush(now);
        log
    }

    /// Loses the unsynced writes and the connections, and restarts at once.
    pub fn lose_power(&mut self, now: i64, rng: &mut Rng) {
        self.disk.crash(rng);
        let reopened = Self::open(self.disk.clone(), now, rng);
        let old = std::mem::replace(self, reopened);
        self.replies = old.replies;
        self.replies.extend(old.calls.into_values().map(|id| Reply {
            id,
            result: Err(Error::Unavailable("the connection was reset".into())),
        }));
    }

    pub fn handle(&mut self, id: u64, frame: &[Bytes], now: i64) {
        let client = self.broker.connect();
        self.calls.insert(client, id);
        let served = self
            .broker
            .request(client, Bytes::from(frame.concat()).slice(4..), now);
        assert!(served.is_ok(), "CommitLog refuses a request as malformed");
    }

    pub fn poll(&mut self, now: i64) -> Vec<Reply> {
        self.run(now);
        std::mem::take(&mut self.replies)
    }

    /// One round of syncs. A transaction takes several to end.
    pub fn flush(&mut self, now: i64) {
        for (id, mut flush) in self.broker.begin_flush(now) {
            let result = flush.run();
            self.broker.end_flush(id, flush, result, now);
        }
        self.run(now);
    }

    fn run(&mut self, now: i64) {
        if now >= self.next_tick || self.broker.deadline().is_some_and(|due| now >= due) {
            self.next_tick = self.broker.tick(now);
        }
        self.controller.exchange_messages(&mut self.broker, now);
        while let Some(mut job) = self.broker.begin_read(now) {
            job.run();
            self.broker.end_read(job, now);
        }
        for (client, frame) in self.broker.take_responses() {
            self.broker.disconnect(client);
            self.replies.push(Reply {
                id: self.calls.remove(&client).expect("a call has one response"),
                result: Ok(Bytes::from(frame.concat()).slice(4..)),
            });
        }
    }

    fn request<R: Request>(&mut self, version: i16, request: &R, now: i64) -> R::Response {
        self.handle(OWN_CALL, &encode_request(0, version, "sim", request), now);
        let reply = (0..8).find_map(|_| {
            self.flush(now);
            let at = self.replies.iter().position(|it| it.id == OWN_CALL)?;
            self.replies.remove(at).result.ok()
        });
        let mut reader = Reader::new(reply.expect("CommitLog responds"), 1000);
        read_response::<R>(&mut reader, version)
            .expect("the response decodes")
            .1
    }

    /// Creates a topic, or adds partitions to it.
    pub fn create_topic(&mut self, topic: &str, partitions: i32, now: i64) {
        let name = topic.to_owned();
        let error = if self.broker.committed_range(topic, 0).is_some() {
            let request = CreatePartitionsRequest {
                topics: vec![CreatePartitionsTopic {
                    name,
                    partitions,
                    assignments: None,
                }],
                timeout_ms: TIMEOUT_MS,
                validate_only: false,
            };
            self.request(2, &request, now).topics[0].error
        } else {
            let request = CreateTopicsRequest {
                topics: vec![NewTopic {
                    name,
                    partitions,
                    replicas: -1,
                    ..NewTopic::default()
                }],
                timeout_ms: TIMEOUT_MS,
                validate_only: false,
            };
            self.request(5, &request, now).topics[0].error
        };
        assert_eq!(error, ErrorCode::NONE, "CommitLog creates {topic}");
    }

    pub fn append(&mut self, topic: &str, index: i32, batch: Vec<u8>, now: i64) {
        let partitions = vec![ProducePartition {
            index,
            records: Some(batch.into()),
        }];
        let request = ProduceRequest {
            transaction: None,
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topics: vec![ProduceTopic {
                name: topic.into(),
                partitions,
            }],
        };
        let error = self.request(9, &request, now).topics[0].partitions[0].error;
        assert_eq!(error, ErrorCode::NONE, "CommitLog appends to {topic}");
    }
}
