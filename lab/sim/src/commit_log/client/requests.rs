//! Builds the Kafka requests of the CommitLog simulation's clients.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{NewRecord, ProducerStamp, Request, build_batch};

use super::keys::key_of;
use super::state::{Client, GROUP, RequestKind, Role, TOPIC};
use crate::commit_log::codec::encode;
use crate::commit_log::oracle::OffsetCommit;

impl Client {
    pub(super) fn frame(&self, kind: RequestKind) -> Bytes {
        match kind {
            RequestKind::Metadata => self.call(
                9,
                &MetadataRequest {
                    topics: Some(vec![MetadataRequestTopic::named(TOPIC)]),
                    ..MetadataRequest::default()
                },
            ),
            RequestKind::ProducerId => self.call(4, &InitProducerIdRequest::default()),
            RequestKind::Produce => self.call(9, &self.produce()),
            RequestKind::Fetch(partition) => self.call(12, &self.fetch(partition)),
            RequestKind::Coordinator => self.call(
                3,
                &FindCoordinatorRequest {
                    key: GROUP.into(),
                    ..FindCoordinatorRequest::default()
                },
            ),
            RequestKind::Commit(OffsetCommit { offset, .. }) => {
                let partition = CommitPartition {
                    offset,
                    ..CommitPartition::default()
                };
                let topic = CommitTopic {
                    name: TOPIC.into(),
                    partitions: vec![partition],
                };
                self.call(
                    8,
                    &OffsetCommitRequest {
                        group: GROUP.into(),
                        topics: vec![topic],
                        ..OffsetCommitRequest::default()
                    },
                )
            }
            RequestKind::OffsetFetch(_) => {
                let topic = TopicPartitions {
                    name: TOPIC.into(),
                    partitions: vec![0],
                };
                self.call(
                    7,
                    &OffsetFetchRequest {
                        group: GROUP.into(),
                        topics: Some(vec![topic]),
                        ..OffsetFetchRequest::default()
                    },
                )
            }
        }
    }

    fn call<R: Request>(&self, version: i16, request: &R) -> Bytes {
        encode(self.number as i32, version, request)
    }

    fn produce(&self) -> ProduceRequest {
        let Role::Producer {
            producer,
            sequences,
            batch: Some((partition, values)),
            ..
        } = &self.role
        else {
            return ProduceRequest::default();
        };
        let sequence = sequences.get(partition).copied().unwrap_or(0);
        let stamp = producer.map_or(ProducerStamp::NONE, |producer| ProducerStamp {
            producer,
            epoch: 0,
            sequence,
        });
        let texts = |of: fn(u64) -> u64| values.iter().map(move |value| of(*value).to_string());
        let texts: Vec<_> = texts(key_of).zip(texts(|value| value)).collect();
        let records = texts
            .iter()
            .zip(values)
            .map(|((key, value), random)| NewRecord {
                // Timestamps mostly grow, but are out of order within a batch and between producers.
                timestamp: (4 * self.number + random % 61) as i64,
                key: self.has_keys.then_some(key.as_bytes()),
                value: (!self.has_keys || key != value).then_some(value.as_bytes()),
            });
        let records = build_batch(&records.collect::<Vec<_>>(), stamp);
        let partition = ProducePartition {
            index: *partition,
            records: Some(records.into()),
        };
        ProduceRequest {
            acks: -1,
            timeout_ms: 300,
            topics: vec![ProduceTopic {
                name: TOPIC.into(),
                partitions: vec![partition],
            }],
            ..ProduceRequest::default()
        }
    }

    fn fetch(&self, index: i32) -> FetchRequest {
        let Role::Consumer { positions, .. } = &self.role else {
            return FetchRequest::default();
        };
        let partition = FetchPartition {
            index,
            leader_epoch: self.leaders.get(&index).map_or(-1, |known| known.1),
            offset: positions.get(&index).copied().unwrap_or(0),
            max_bytes: 700,
            ..FetchPartition::default()
        };
        FetchRequest {
            max_wait_ms: 20,
            min_bytes: 1,
            max_bytes: 700,
            topics: vec![FetchTopic {
                name: TOPIC.into(),
                id: 0,
                partitions: vec![partition],
            }],
            ..FetchRequest::default()
        }
    }
}
