//! The broker test harness, and tests of the basic produce, fetch and topic paths.

mod admin;
mod adrift;
mod configs;
mod fetch;
mod groups;
mod look;
mod scrub;
mod taken;

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, NewRecord, Reader, Stamp, batch_of, call, read_answer};
use quorate_store::{FileSystem, MemFs};

use super::*;
use crate::{Alone, Offset, TopicSettings};

/// A standalone broker with a fake clock, an in-memory disk and its unread responses.
pub(super) struct Lab {
    disk: MemFs,
    pub(super) broker: Broker,
    alone: Alone,
    now: Millis,
    answers: BTreeMap<ClientId, VecDeque<Bytes>>,
}

impl Lab {
    fn new() -> Self {
        Self::open(&MemFs::default(), 0)
    }

    /// Restarts the broker on the same disk.
    fn again(&self) -> Self {
        Self::open(&self.disk, self.now)
    }

    pub(super) fn settings() -> Settings {
        Settings {
            cluster: "c".into(),
            broker: 7,
            host: "here".into(),
            port: 9092,
            zone: String::new(),
            brokers: 1,
            beat_every: 100,
            lag: 1000,
            partitions: 2,
            auto_create_topics: true,
            max_request_bytes: 4 << 20,
            max_partitions: 50,
            max_fetch_bytes: 1 << 20,
            first_rebalance_delay: 100,
            scrub_every: 10_000,
            topic: TopicSettings {
                segment_bytes: 4000,
                ..TopicSettings::default()
            },
            machine: 1,
            seed: 1,
        }
    }

    pub(super) fn open(disk: &MemFs, now: Millis) -> Self {
        Self::with(disk, disk, Self::settings(), now)
    }

    /// Stores the metadata on a separate disk, as a raft group would.
    pub(super) fn with(disk: &MemFs, agreed: &MemFs, settings: Settings, now: Millis) -> Self {
        let settings = Settings {
            // Each process needs different random ids.
            seed: disk.counters().written,
            ..settings
        };
        let mut lab = Self {
            disk: disk.clone(),
            alone: Alone::open(Arc::new(agreed.clone()), settings.broker).unwrap(),
            broker: Broker::open(Arc::new(disk.clone()), settings, now).unwrap(),
            now,
            answers: BTreeMap::new(),
        };
        lab.wait(0);
        assert!(lab.broker.is_member());
        lab
    }

    fn decide(&mut self) {
        self.alone.converse(&mut self.broker, self.now);
    }

    fn send<R: Request>(&mut self, client: ClientId, version: i16, request: &R) {
        let frame = Bytes::from(call(5, version, "me", request).concat()).slice(4..);
        self.broker.request(client, frame, self.now).unwrap();
    }

    fn flush(&mut self) {
        for (id, mut flush) in self.broker.begin_flush(self.now) {
            let became = flush.run();
            self.broker.end_flush(id, flush, became, self.now);
        }
    }

    fn wait(&mut self, time: Millis) {
        self.now += time;
        self.broker.tick(self.now);
        self.decide();
    }

    /// The next response for a client.
    fn answer<R: Request>(&mut self, client: ClientId, version: i16) -> Option<R::Answer> {
        self.decide();
        for (client, frame) in self.broker.answers() {
            let frame = Bytes::from(frame.concat()).slice(4..);
            self.answers.entry(client).or_default().push_back(frame);
        }
        let frame = self.answers.get_mut(&client)?.pop_front()?;
        let (correlation, answer) =
            read_answer::<R>(&mut Reader::new(frame, 1000), version).unwrap();
        assert_eq!(correlation, 5);
        Some(answer)
    }

    fn ask<R: Request>(&mut self, client: ClientId, version: i16, request: &R) -> R::Answer {
        self.send(client, version, request);
        self.decide();
        self.flush();
        self.answer::<R>(client, version).unwrap()
    }

    fn with_topic() -> (Self, ClientId) {
        let mut lab = Self::new();
        let client = lab.broker.connect();
        let topics = vec![MetadataRequestTopic::named("t")];
        let request = MetadataRequest {
            topics: Some(topics),
            ..MetadataRequest::default()
        };
        let answer = lab.ask(client, 9, &request);
        assert_eq!(
            answer.topics[0].partitions.len(),
            2,
            "the topic is auto-created"
        );
        (lab, client)
    }

    fn with_groups() -> (Self, ClientId) {
        let (mut lab, client) = Self::with_topic();
        let request = FindCoordinatorRequest {
            key: "g".into(),
            ..FindCoordinatorRequest::default()
        };
        let found = lab.ask(client, 3, &request);
        assert_eq!((found.error, found.broker), (ErrorCode::NONE, 7));
        (lab, client)
    }

    pub(super) fn fetch(&mut self, client: ClientId, offset: Offset) -> FetchedPartition {
        let mut answer = self.ask(client, 12, &fetch(offset, 0));
        answer.topics.remove(0).partitions.remove(0)
    }
}

fn produce(text: &str, stamp: Stamp) -> ProduceRequest {
    let record = NewRecord {
        timestamp: 3,
        key: None,
        value: Some(text.as_bytes()),
    };
    let partition = ProducePartition {
        index: 0,
        records: Some(batch_of(&[record], stamp).into()),
    };
    ProduceRequest {
        acks: -1,
        timeout_ms: 1000,
        topics: vec![ProduceTopic {
            name: "t".into(),
            partitions: vec![partition],
        }],
        ..ProduceRequest::default()
    }
}

fn fetch(offset: Offset, max_wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition {
        index: 0,
        offset,
        max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            name: "t".into(),
            id: 0,
            partitions: vec![partition],
        }],
        ..FetchRequest::default()
    }
}

fn outcome(answer: &ProduceAnswer) -> (ErrorCode, Offset) {
    let partition = &answer.topics[0].partitions[0];
    (partition.error, partition.base_offset)
}

fn values(records: &Bytes) -> Vec<String> {
    let (mut rest, mut found) = (&records[..], Vec::new());
    while let Ok(batch) = Batch::first(rest) {
        let values = batch.records().map(|record| record.unwrap().value.unwrap());
        found.extend(values.map(|value| String::from_utf8_lossy(value).into_owned()));
        rest = &rest[batch.bytes.len()..];
    }
    found
}

#[test]
fn nothing_is_acknowledged_nor_read_before_the_disk_has_it() {
    let (mut lab, client) = Lab::with_topic();
    for version in [3, 9] {
        let offset = Offset::from(version / 9);
        lab.send(client, version, &produce("a", Stamp::NONE));
        assert_eq!(lab.answer::<ProduceRequest>(client, version), None);
        let other = lab.broker.connect();
        lab.send(other, 4, &fetch(offset, 0));
        let read = lab.answer::<FetchRequest>(other, 4).unwrap();
        assert_eq!(read.topics[0].partitions[0].records, Some(Bytes::new()));
        lab.flush();
        let answer = lab.answer::<ProduceRequest>(client, version).unwrap();
        assert_eq!(outcome(&answer), (ErrorCode::NONE, offset));
        let read = lab.fetch(other, offset);
        assert_eq!(
            (values(&read.records.unwrap()), read.high_watermark),
            (vec!["a".into()], offset + 1)
        );
    }
}

#[test]
fn a_disk_that_fails_acknowledges_nothing() {
    let (mut lab, client) = Lab::with_topic();
    lab.disk.fail_syncs(1);
    let answer = lab.ask(client, 9, &produce("a", Stamp::NONE));
    assert_eq!(outcome(&answer), (ErrorCode::KAFKA_STORAGE_ERROR, -1));
    assert_eq!(lab.broker.faults().count(), 1);
    assert_eq!(lab.fetch(client, 0).error, ErrorCode::KAFKA_STORAGE_ERROR);
}

#[test]
fn what_a_producer_sends_twice_is_there_once() {
    let (mut lab, client) = Lab::with_topic();
    let InitProducerIdAnswer {
        producer, epoch, ..
    } = lab.ask(client, 4, &InitProducerIdRequest::default());
    for (sequence, expected) in [
        (0, (ErrorCode::NONE, 0)),
        (1, (ErrorCode::NONE, 1)),
        (0, (ErrorCode::NONE, 0)),
        (1, (ErrorCode::NONE, 1)),
        (3, (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, -1)),
    ] {
        let stamp = Stamp {
            producer,
            epoch,
            sequence,
        };
        let answer = lab.ask(client, 9, &produce("a", stamp));
        assert_eq!(outcome(&answer), expected);
    }
    let mut again = lab.again();
    let client = again.broker.connect();
    let other = again.ask(client, 4, &InitProducerIdRequest::default());
    assert!(other.producer > producer, "a restart gives no id twice");
}

#[test]
fn a_reader_waits_and_is_woken() {
    let (mut lab, client) = Lab::with_topic();
    let reader = lab.broker.connect();
    lab.send(reader, 12, &fetch(0, 500));
    lab.wait(499);
    assert_eq!(lab.answer::<FetchRequest>(reader, 12), None);
    lab.wait(1);
    let read = lab.answer::<FetchRequest>(reader, 12).unwrap();
    assert_eq!(read.topics[0].partitions[0].records, Some(Bytes::new()));
    lab.send(reader, 12, &fetch(0, 500));
    lab.ask(client, 9, &produce("a", Stamp::NONE));
    let read = lab.answer::<FetchRequest>(reader, 12).unwrap();
    assert_eq!(
        values(read.topics[0].partitions[0].records.as_ref().unwrap()),
        ["a"]
    );
    assert_eq!(lab.fetch(reader, 2).error, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert!(lab.broker.deadlines.is_empty() && lab.broker.fetches.is_empty());
}

#[test]
fn a_power_loss_takes_nothing_that_was_acknowledged() {
    for seed in 0..40 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut lab, mut client) = Lab::with_topic();
        let mut acknowledged = 0;
        for number in 0..60 {
            lab.send(client, 9, &produce(&number.to_string(), Stamp::NONE));
            if rng.bool() {
                lab.flush();
            }
            while let Some(answer) = lab.answer::<ProduceRequest>(client, 9) {
                acknowledged = outcome(&answer).1 + 1;
            }
            if rng.u8(..20) == 0 {
                lab.disk.crash(&mut rng);
                lab = lab.again();
                client = lab.broker.connect();
                let end = lab.fetch(client, 0).high_watermark;
                assert!(end >= acknowledged, "seed {seed}: {end} of {acknowledged}");
            }
        }
    }
}

#[test]
fn what_comes_to_a_broker_that_was_closed_takes_nothing() {
    let (mut lab, client) = Lab::with_topic();
    lab.ask(client, 9, &produce("a", Stamp::NONE));
    lab.broker.close().unwrap();
    let topics = vec![MetadataRequestTopic::named("another")];
    let request = MetadataRequest {
        topics: Some(topics),
        ..MetadataRequest::default()
    };
    lab.send(client, 9, &request);
    lab.wait(1000);
    assert_eq!(lab.broker.size(), (2, 0), "it receives new metadata");
    let mut lab = lab.again();
    let client = lab.broker.connect();
    let read = lab.fetch(client, 0).records.unwrap();
    assert_eq!(values(&read), ["a"]);
}

#[test]
fn a_damaged_partition_is_out_of_use_and_no_other() {
    let (mut lab, client) = Lab::with_topic();
    lab.ask(client, 9, &produce("a", Stamp::NONE));
    let topics = lab.disk.list(Path::new("topics")).unwrap();
    lab.disk.kill();
    let file = format!("topics/{}/0/{:020}.log", topics[0], 0);
    assert!(lab.disk.flip(Path::new(&file), 65, 3));
    let mut lab = lab.again();
    let client = lab.broker.connect();
    assert_eq!(
        lab.broker
            .faults()
            .map(|(topic, index, _)| (topic, index))
            .collect::<Vec<_>>(),
        [("t", 0)]
    );
    assert_eq!(lab.fetch(client, 0).error, ErrorCode::KAFKA_STORAGE_ERROR);
    let answer = lab.ask(client, 9, &MetadataRequest::default());
    let leaders = answer.topics[0]
        .partitions
        .iter()
        .map(|partition| partition.leader);
    assert_eq!(leaders.collect::<Vec<_>>(), [-1, 7]);
}

#[test]
fn who_has_heard_of_nothing_does_not_say_that_there_is_nothing() {
    let (lab, _) = Lab::with_topic();
    let broker = Broker::open(Arc::new(lab.disk.clone()), Lab::settings(), lab.now).unwrap();
    let mut lab = Lab { broker, ..lab };
    let client = lab.broker.connect();
    let topics = vec![MetadataRequestTopic::named("t")];
    let request = MetadataRequest {
        topics: Some(topics),
        creates: false,
        ..MetadataRequest::default()
    };
    lab.send(client, 9, &request);
    assert!(lab.broker.answers().is_empty());
    lab.wait(0);
    let answer = lab.answer::<MetadataRequest>(client, 9).unwrap();
    assert_eq!(answer.topics[0].partitions.len(), 2);
}

#[test]
fn topics_are_made_and_removed() {
    let (mut lab, client) = Lab::with_topic();
    let new = |name: &str, partitions| NewTopic {
        name: name.into(),
        partitions,
        replicas: -1,
        ..NewTopic::default()
    };
    let topics = vec![new("t", 1), new("a/b", 1), new("many", 49), new("u", 3)];
    let request = CreateTopicsRequest {
        topics,
        ..CreateTopicsRequest::default()
    };
    let answer = lab.ask(client, 6, &request);
    let errors: Vec<_> = answer.topics.iter().map(|topic| topic.error).collect();
    assert_eq!(
        errors,
        [
            ErrorCode::TOPIC_ALREADY_EXISTS,
            ErrorCode::INVALID_TOPIC,
            ErrorCode::INVALID_PARTITIONS,
            ErrorCode::NONE,
        ]
    );
    let request = DeleteTopicsRequest {
        names: vec!["t".into(), "v".into()],
        ..DeleteTopicsRequest::default()
    };
    let answer = lab.ask(client, 5, &request);
    assert_eq!(
        answer.topics[1].error,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    lab.disk.kill();
    let mut lab = lab.again();
    let client = lab.broker.connect();
    let names = lab.ask(
        client,
        0,
        &MetadataRequest {
            topics: Some(vec![]),
            ..MetadataRequest::default()
        },
    );
    assert_eq!(
        names
            .topics
            .iter()
            .map(|topic| topic.name.as_str())
            .collect::<Vec<_>>(),
        ["u"]
    );
}

#[test]
fn a_newer_client_learns_what_is_spoken() {
    let mut lab = Lab::new();
    let client = lab.broker.connect();
    let mut frame = call(5, 3, "me", &ApiVersionsRequest::default()).concat();
    frame[7] = 99;
    lab.broker
        .request(client, Bytes::from(frame).slice(4..), 0)
        .unwrap();
    let answer = lab.answer::<ApiVersionsRequest>(client, 0).unwrap();
    assert_eq!(answer.error, ErrorCode::UNSUPPORTED_VERSION);
    assert!(
        answer
            .apis
            .iter()
            .any(|api| (api.key, api.oldest, api.newest) == (0, 0, 9))
    );
}

#[test]
fn a_disk_of_another_broker_is_refused() {
    let lab = Lab::new();
    let other = Settings {
        broker: 8,
        ..Lab::settings()
    };
    let refused = Broker::open(Arc::new(lab.disk.clone()), other, 0).map(drop);
    assert!(
        refused
            .unwrap_err()
            .to_string()
            .contains("belongs to broker 7 of cluster c")
    );
    assert_eq!(lab.again().broker.incarnation(), lab.broker.incarnation());
}

#[test]
fn any_bytes_are_answered() {
    let (mut lab, mut client) = Lab::with_topic();
    let mut rng = fastrand::Rng::with_seed(4);
    let frames = [
        call(1, 9, "me", &produce("a", Stamp::NONE)).concat(),
        call(1, 12, "me", &fetch(0, 100)).concat(),
        call(
            1,
            6,
            "me",
            &CreateTopicsRequest {
                topics: vec![NewTopic::default()],
                ..CreateTopicsRequest::default()
            },
        )
        .concat(),
    ];
    let soaks = std::env::var_os("QUORATE_SOAK").is_some();
    let (mut taken, mut refused) = (0, 0);
    for _ in 0..if soaks { 5_000_000 } else { 20_000 } {
        let mut frame = frames[rng.usize(..frames.len())][4..].to_vec();
        frame[1] = if rng.bool() { frame[1] } else { rng.u8(..61) };
        frame[3] = if rng.bool() { frame[3] } else { rng.u8(..13) };
        for _ in 0..rng.usize(..4) {
            let at = rng.usize(8..frame.len());
            frame[at] = rng.u8(..);
        }
        match lab.broker.request(client, frame.into(), lab.now) {
            Ok(()) => taken += 1,
            Err(_) => {
                refused += 1;
                lab.broker.disconnect(client);
                client = lab.broker.connect();
            }
        }
        if rng.u8(..50) == 0 {
            lab.flush();
            lab.wait(rng.i64(0..100));
            lab.broker.answers();
        }
    }
    assert!(taken > 1000 && refused > 1000, "{taken} {refused}");
    let client = lab.broker.connect();
    let answer = lab.ask(client, 9, &produce("a", Stamp::NONE));
    assert_eq!(outcome(&answer).0, ErrorCode::NONE);
}
