//! Tests of transactions on one broker: isolation, fencing, offsets, compaction and recovery.

use quorate_kafka::{AbortedFilter, READ_COMMITTED, build_transactional_batch};

use super::*;

pub(super) const TIMEOUT_MS: i32 = 100_000;

/// A transactional producer that uses the KIP-890 protocol.
#[derive(Clone, Copy)]
pub(super) struct Producer {
    name: &'static str,
    pub(super) stamp: ProducerStamp,
}

impl Harness {
    /// Sends a request on a new connection.
    pub(super) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let client = self.broker.connect();
        self.request(client, version, request)
    }

    pub(super) fn with_policy(topic: TopicSettings) -> Self {
        let disk = MemFs::default();
        let mut lab = Self::with(
            &disk,
            &disk,
            Settings {
                topic,
                ..Self::settings()
            },
            0,
        );
        lab.call(
            9,
            &MetadataRequest {
                topics: Some(vec![MetadataRequestTopic::named("t")]),
                ..Default::default()
            },
        );
        lab
    }

    pub(super) fn init(&mut self, name: &'static str) -> Producer {
        self.call(
            3,
            &FindCoordinatorRequest {
                key: name.into(),
                kind: FindCoordinatorRequest::TRANSACTION,
                keys: Vec::new(),
            },
        );
        let request = InitProducerIdRequest {
            transaction: Some(name.into()),
            transaction_timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        let given = (0..2)
            .map(|_| self.call(4, &request))
            .find(|one| one.error == ErrorCode::NONE)
            .unwrap();
        Producer {
            name,
            stamp: ProducerStamp {
                producer: given.producer,
                epoch: given.epoch,
                sequence: 0,
            },
        }
    }

    fn write_in(&mut self, version: i16, producer: &mut Producer, text: &str) -> ErrorCode {
        let record = NewRecord {
            timestamp: 3,
            key: Some(b"k"),
            value: Some(text.as_bytes()),
        };
        let mut request = produce("", ProducerStamp::NONE);
        request.transaction = Some(producer.name.into());
        request.topics[0].partitions[0].records =
            Some(build_transactional_batch(&[record], producer.stamp).into());
        producer.stamp.sequence += 1;
        outcome(&self.call(version, &request)).0
    }

    pub(super) fn write(&mut self, producer: &mut Producer, text: &str) {
        assert_eq!(self.write_in(12, producer, text), ErrorCode::NONE);
    }

    pub(super) fn end(
        &mut self,
        Producer { name, stamp }: &mut Producer,
        commits: bool,
    ) -> ErrorCode {
        let ended = self.call(
            5,
            &EndTxnRequest {
                transaction: (*name).into(),
                producer: stamp.producer,
                epoch: stamp.epoch,
                commits,
            },
        );
        if ended.error == ErrorCode::NONE {
            (stamp.epoch, stamp.sequence) = (ended.epoch, 0);
        }
        ended.error
    }

    /// What a `read_committed` consumer sees.
    pub(super) fn committed(&mut self) -> Vec<String> {
        let mut response = self.call(
            12,
            &FetchRequest {
                isolation: READ_COMMITTED,
                ..fetch(0, 0)
            },
        );
        let found = response.topics.remove(0).partitions.remove(0);
        let (mut aborted, records) = (
            AbortedFilter::new(found.aborted.unwrap()),
            found.records.unwrap(),
        );
        Batch::all(&records)
            .filter(|batch| aborted.is_visible(batch))
            .flat_map(|batch| values(&records.slice_ref(batch.bytes)))
            .collect()
    }

    pub(super) fn compact(&mut self) {
        while let Some((id, job)) = self.broker.begin_clean(self.now) {
            let mut next = Some(job);
            while let Some(mut job) = next {
                let result = job.run();
                next = self.broker.end_clean(id, job, result, self.now);
            }
        }
    }
}

#[test]
fn open_and_aborted_transactions_stay_hidden_across_restarts() {
    let (mut lab, _) = Harness::with_topic();
    let (mut a, mut b) = (lab.init("a"), lab.init("b"));
    lab.write(&mut a, "aborted");
    lab.write(&mut b, "committed");
    lab.end(&mut b, true);
    lab.broker.close().unwrap();
    lab = lab.restart();
    assert!(lab.committed().is_empty());
    assert_eq!(lab.end(&mut a, false), ErrorCode::NONE);
    for is_clean in [false, true] {
        if is_clean {
            lab.broker.close().unwrap();
        }
        lab = lab.restart();
        assert_eq!(lab.committed(), ["committed"]);
    }
}

#[test]
fn late_requests_neither_join_the_next_transaction_nor_open_one() {
    let (mut lab, _) = Harness::with_topic();
    let mut producer = lab.init("a");
    let mut late = producer;
    assert_eq!(
        lab.write_in(9, &mut late, "not added"),
        ErrorCode::INVALID_TXN_STATE
    );
    lab.end(&mut producer, false);
    assert_eq!(
        lab.write_in(12, &mut late, "late"),
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(lab.broker.open_transactions(), 0);
    lab.write(&mut producer, "next");
    assert_eq!(
        lab.write_in(12, &mut late, "late"),
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(lab.end(&mut late, false), ErrorCode::PRODUCER_FENCED);
    lab.end(&mut producer, true);
    assert_eq!(lab.committed(), ["next"]);
}

#[test]
fn a_new_instance_or_a_timeout_aborts_and_fences() {
    let (mut lab, _) = Harness::with_topic();
    let mut old = lab.init("a");
    lab.write(&mut old, "zombie");
    let mut new = lab.init("a");
    for commits in [true, false] {
        assert_eq!(lab.end(&mut old, commits), ErrorCode::PRODUCER_FENCED);
    }
    lab.write(&mut new, "slow");
    (0..TIMEOUT_MS / 100).for_each(|_| lab.advance(100));
    assert_eq!(lab.end(&mut new, true), ErrorCode::PRODUCER_FENCED);
    assert_eq!(
        (lab.broker.open_transactions(), lab.committed().len()),
        (0, 0)
    );
}

#[test]
fn offsets_take_effect_with_the_commit() {
    let (mut lab, _) = Harness::with_topic();
    let mut producer = lab.init("a");
    let stable = |lab: &mut Harness| {
        let topics = Some(vec![TopicPartitions {
            name: "t".into(),
            partitions: vec![0],
        }]);
        let response = lab.call(
            7,
            &OffsetFetchRequest {
                group: "g".into(),
                topics,
                is_stable: true,
                groups: Vec::new(),
            },
        );
        (
            response.topics[0].partitions[0].error,
            response.topics[0].partitions[0].offset,
        )
    };
    for (offset, commits) in [(5, true), (9, false)] {
        let topics = vec![TxnCommitTopic {
            name: "t".into(),
            partitions: vec![TxnCommitPartition {
                offset,
                ..Default::default()
            }],
        }];
        lab.call(
            5,
            &TxnOffsetCommitRequest {
                transaction: "a".into(),
                group: "g".into(),
                producer: producer.stamp.producer,
                epoch: producer.stamp.epoch,
                topics,
                ..Default::default()
            },
        );
        assert_eq!(stable(&mut lab).0, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        lab = lab.restart();
        assert_eq!(stable(&mut lab).0, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        lab.end(&mut producer, commits);
        assert_eq!(stable(&mut lab), (ErrorCode::NONE, 5));
    }
}

#[test]
fn compaction_keeps_the_last_committed_value_and_removes_old_markers() {
    let mut lab = Harness::with_policy(TopicSettings {
        compacts: true,
        delete_retention: 10,
        segment_bytes: 1000,
        ..Default::default()
    });
    let mut producer = lab.init("a");
    for round in 0..200 {
        lab.write(&mut producer, &round.to_string());
        lab.end(&mut producer, round < 100);
        lab.advance(20);
        lab.compact();
    }
    for _ in 0..50 {
        lab.write(&mut producer, "open");
        lab.compact();
    }
    assert_eq!(lab.committed(), ["99"]);
    lab = lab.restart();
    assert_eq!(lab.committed(), ["99"]);
    let bytes = lab
        .broker
        .replicas
        .replica("t", 0)
        .unwrap()
        .log()
        .unwrap()
        .bytes();
    assert!(
        bytes < 10_000,
        "{bytes} bytes; the markers alone had 15,600"
    );
}

#[test]
fn retention_stops_at_an_open_transaction() {
    let retention = crate::log::Retention {
        age: Some(1000),
        bytes: None,
    };
    let mut lab = Harness::with_policy(TopicSettings {
        retention,
        ..Default::default()
    });
    let mut producer = lab.init("a");
    lab.write(&mut producer, "a");
    lab.advance(40_000);
    assert_eq!(lab.broker.committed_range("t", 0), Some(0..1));
    lab.end(&mut producer, true);
    lab.advance(40_000);
    assert_eq!(lab.broker.committed_range("t", 0), Some(2..2));
}
