//! Drives connectors by hand, one round trip at a time. There is one key group.

use bytes::Bytes;
use prost::Message;
use quorate_kafka_client::Reply;
use quorate_kafka_client::fake::FakeCluster;
use quorate_stream_processor_operators::{Change, ChangeKind};
use quorate_stream_sql::{Row, compile};

use crate::connectors::snapshot::SinkSnapshot;
use crate::connectors::{ConnectorConfig, Connectors};

const STEP_MS: i64 = 20;

pub struct Fixture {
    pub kafka: FakeCluster,
    pub config: ConnectorConfig,
    pub sql: String,
    pub now: i64,
    /// Replies that wait for the next step of their connectors.
    pub undelivered: Vec<Reply>,
}

pub struct Checkpoint(u64, Bytes, Bytes);

impl Checkpoint {
    /// Drops the partition counts of the output, which feature level 1 did not store.
    pub fn at_level_1(self) -> Self {
        let mut sinks = SinkSnapshot::decode(self.2).unwrap();
        for chunk in sinks.outboxes.iter_mut().flat_map(|it| &mut it.chunks) {
            chunk.partitions = 0;
        }
        Self(self.0, self.1, sinks.encode_to_vec().into())
    }
}

impl Fixture {
    pub fn new(sql: &str) -> Self {
        let mut kafka = FakeCluster::new(3);
        kafka.create_topic("in", 2);
        kafka.create_topic("out", 3);
        let config = ConnectorConfig {
            job: "job".into(),
            key_groups: 1,
            default_brokers: Some(kafka.bootstrap_servers()),
            exactly_once: true,
            output_bytes: 2 << 20,
            transaction_bytes: 2 << 20,
            ..ConnectorConfig::default()
        };
        Self {
            kafka,
            config,
            sql: sql.into(),
            now: 0,
            undelivered: Vec::new(),
        }
    }

    pub fn start(&mut self, from: Option<&Checkpoint>) -> Connectors {
        self.config.first_call_id += 1 << 32;
        let mut connectors =
            Connectors::new(&compile(&self.sql).unwrap(), self.config.clone(), self.now);
        let epoch = from.map_or(0, |it| it.0);
        connectors
            .add_sources(0, from.map(|it| it.1.clone()))
            .unwrap();
        connectors
            .add_sinks(0, from.map(|it| it.2.clone()), epoch)
            .unwrap();
        connectors.checkpoint_completed(epoch);
        connectors
    }

    pub fn step(&mut self, connectors: &mut Connectors) {
        self.now += STEP_MS;
        for (group, chunk) in connectors.take_output() {
            connectors.accept(group, chunk);
        }
        // Connectors ignore the replies that they do not await.
        for reply in &self.undelivered {
            connectors.on_reply(reply.clone());
        }
        connectors.poll(self.now);
        for call in connectors.take_calls() {
            self.undelivered
                .retain(|reply| reply.id >> 32 != call.id >> 32);
            self.kafka.handle(call, self.now);
        }
        self.undelivered.extend(self.kafka.poll(self.now));
    }

    /// Runs without reading, as under backpressure.
    pub fn run(&mut self, connectors: &mut Connectors, millis: i64) {
        for _ in 0..millis / STEP_MS {
            self.step(connectors);
        }
    }

    pub fn read(&mut self, connectors: &mut Connectors, millis: i64) -> Vec<Row> {
        let mut rows = Vec::new();
        for _ in 0..millis / STEP_MS {
            self.step(connectors);
            while let Some(batch) = connectors.read(100, self.now) {
                rows.extend(batch.changes.into_iter().map(|it| it.row));
            }
        }
        rows
    }

    pub fn write(&self, connectors: &mut Connectors, row: Row) {
        let change = Change {
            kind: ChangeKind::Insert,
            row,
        };
        connectors.write(connectors.nodes.len() - 1, &change, self.now);
    }

    /// Takes a snapshot, whose checkpoint is not complete yet.
    pub fn snapshot(&mut self, connectors: &mut Connectors, epoch: u64) -> Checkpoint {
        // As a barrier does, it waits for the lookup of a topic's partitions.
        for _ in 0..20 {
            if connectors.has_unpartitioned_output() {
                self.step(connectors);
            }
        }
        self.step(connectors);
        Checkpoint(
            epoch,
            connectors.snapshot_sources(0, epoch),
            connectors.snapshot_sinks(0, epoch),
        )
    }
}

/// The committed values of a topic, sorted.
pub fn values(kafka: &FakeCluster, topic: &str) -> Vec<String> {
    let records = kafka.read_committed(topic).into_iter();
    let mut values: Vec<_> = records
        .map(|it| String::from_utf8(it.value.unwrap_or("tombstone".into())).unwrap())
        .collect();
    values.sort();
    values
}
