//! Requests whose response follows from the committed log. They go to the current leader, which
//! responds at once.

use quorate_commit_log_core::coordinator_partition;
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode, NewRecord, ProducerStamp, READ_COMMITTED, build_batch};

use super::client::state::{GROUP, TOPIC};
use super::codec::{decode_value, encode_value};
use super::committed_log::{CommittedLog, LogSlice};
use super::state::{Event, World};
use super::{bulk, transactions};
use crate::harness::Phase;
use crate::queue::ms;

/// The number of batches that an idempotent producer may have in flight.
const MAX_IN_FLIGHT: usize = 5;

quorate_kafka::message! {
    /// Kafka's `OffsetCommitKey`.
    struct OffsetKey {
        version: i16 = 1,
        group: String,
        topic: String,
        partition: i32,
    }
}

impl World {
    pub(super) fn step_queries(&mut self) {
        // Producer ids and offsets expire in skipped time.
        if self.kind.skipped_ms > 0 {
            return;
        }
        let pause = self
            .rng
            .u64(..ms(if self.phase == Phase::Faults { 20 } else { 80 }));
        self.after(pause, Event::Queries);
        if self.kind.parameters.aborts_transactions {
            self.abort_as_admin();
        }
        let index = self.rng.i32(0..self.kind.parameters.partitions);
        match self.rng.u8(..7) {
            0 => self.query_latest_offset(TOPIC, index),
            1 => self.query_latest_offset(transactions::TOPIC, index),
            2 => self.query_epoch_end(index),
            3 => self.resend_batch(index),
            4 => self.query_group_offset(GROUP, TOPIC),
            5 if self.kind.parameters.bulk_client => self.query_timestamp(bulk::TOPIC, 0),
            5 => self.query_timestamp(TOPIC, index),
            _ => {
                let group = self
                    .rng
                    .choice(self.kind.transactions.model.ids.keys())
                    .cloned();
                group.and_then(|it| self.query_group_offset(&it, transactions::TOPIC))
            }
        };
    }

    pub(super) fn committed_log(&self, topic: &str, index: i32) -> Option<&CommittedLog> {
        self.kind
            .logs
            .get(&self.kind.metadata.partition_id(topic, index).ok()?)
    }

    /// The latest offset is never stale (KIP-207), and is served only in the right epoch (KIP-320).
    fn query_latest_offset(&mut self, topic: &str, index: i32) -> Option<()> {
        let at = self.current_leader(topic, index)?;
        let epoch = self.kind.metadata.partition(topic, index)?.epoch;
        let leader_epoch = epoch + self.rng.choice([-1, 0, 0, 0, 1])?;
        let partitions = vec![ListOffsetsPartition {
            index,
            leader_epoch,
            timestamp: -1,
        }];
        let request = ListOffsetsRequest {
            replica: -1,
            isolation: self.rng.i8(0..=READ_COMMITTED),
            topics: vec![ListOffsetsTopic {
                name: topic.into(),
                partitions,
            }],
        };
        let response = self
            .query(at, 5, &request)?
            .topics
            .pop()?
            .partitions
            .pop()?;
        let log = self.committed_log(topic, index)?;
        let expected = if request.isolation == READ_COMMITTED {
            log.last_stable()
        } else {
            log.end()
        };
        assert!(
            response.error != ErrorCode::NONE
                || (leader_epoch, response.offset) == (epoch, expected),
            "ListOffsets: {request:?} gets {response:?} at offset {expected} in epoch {epoch}"
        );
        Some(())
    }

    /// A lookup finds the first committed record at or after a time, or the first with the largest
    /// timestamp (KIP-734). It skips the records that were deleted or compacted away.
    fn query_timestamp(&mut self, topic: &str, index: i32) -> Option<()> {
        let at = self.current_leader(topic, index)?;
        let id = self.kind.metadata.partition_id(topic, index).ok()?;
        let (committed, log) = (self.kind.logs.get(&id)?, self.log(at, id)?);
        // A new leader refuses lookups until it has established its high watermark.
        let end = committed.end().min(log.end_offset());
        let slice = LogSlice::read(log, log.start_offset()..end)?;
        let records: Vec<_> = Batch::all(&slice.batches)
            .flat_map(|batch| batch.records().flatten())
            .filter(|it| slice.offsets.contains(&it.offset))
            .map(|it| (committed.entries[it.offset as usize].created_at, it.offset))
            .collect();
        let max = records.iter().map(|it| it.0).max().unwrap_or(0);
        let (timestamp, since) = if self.rng.u8(..4) == 0 {
            (ListOffsetsPartition::MAX_TIMESTAMP, max)
        } else {
            let time = self.rng.i64(0..=max + 10);
            (time, time)
        };
        let request = ListOffsetsRequest {
            replica: -1,
            isolation: 0,
            topics: vec![ListOffsetsTopic {
                name: topic.into(),
                partitions: vec![ListOffsetsPartition {
                    index,
                    leader_epoch: -1,
                    timestamp,
                }],
            }],
        };
        let response = self
            .query(at, 7, &request)?
            .topics
            .pop()?
            .partitions
            .pop()?;
        if response.error == ErrorCode::NONE {
            let expected = records.into_iter().find(|it| it.0 >= since);
            assert_eq!(
                (response.timestamp, response.offset),
                expected.unwrap_or((-1, -1)),
                "ListOffsets: the timestamp and the offset for {request:?}"
            );
            self.counters
                .add_if("records found by timestamp", expected.is_some());
        }
        Some(())
    }

    /// An epoch ends where the next one begins (KIP-101).
    fn query_epoch_end(&mut self, index: i32) -> Option<()> {
        let at = self.current_leader(TOPIC, index)?;
        let leader_epoch = self.kind.metadata.partition(TOPIC, index)?.epoch;
        let first = self
            .committed_log(TOPIC, index)?
            .entries
            .first()?
            .leader_epoch;
        let epoch = self.rng.i32(first..=leader_epoch);
        let partitions = vec![EpochPartition {
            index,
            leader_epoch,
            epoch,
        }];
        let topics = vec![EpochTopic {
            name: TOPIC.into(),
            partitions,
        }];
        let request = OffsetForLeaderEpochRequest {
            replica: -1,
            topics,
        };
        let response = self
            .query(at, 3, &request)?
            .topics
            .pop()?
            .partitions
            .pop()?;
        if response.error == ErrorCode::NONE {
            let log = self.committed_log(TOPIC, index)?;
            let end = log.entries.partition_point(|it| it.leader_epoch <= epoch) as i64;
            assert!(
                response.end.min(log.end()) == end && response.epoch <= epoch,
                "truncation: epoch {epoch} has committed up to {end}, but {response:?}"
            );
            self.counters.add("ends of leader epochs checked");
        }
        Some(())
    }

    /// Repeats an earlier batch as a pipelining producer does, or sends one after a gap. The
    /// committed log notices if either is appended.
    fn resend_batch(&mut self, index: i32) -> Option<()> {
        let at = self.current_leader(TOPIC, index)?;
        let age = self.rng.usize(..=MAX_IN_FLIGHT);
        let skips = self.rng.u8(..4) == 0;
        let id = self.kind.metadata.partition_id(TOPIC, index).ok()?;
        let log = self.kind.logs.get(&id)?;
        let producer = log.idempotent_batches.last()?.0.producer_id;
        let newest_first = log.idempotent_batches.iter().rev();
        let (header, mut batch) = newest_first
            .filter(|it| it.0.producer_id == producer)
            .nth(age)?
            .clone();
        // The producer has at most one batch that is not committed.
        let uncommitted = usize::from(self.log(at, id)?.end_offset() > log.end());
        if skips {
            let record = NewRecord {
                timestamp: 0,
                key: Some(b"0".as_slice()),
                value: None,
            };
            let sequence = header.base_sequence + 100;
            batch = build_batch(
                &[record],
                ProducerStamp {
                    producer,
                    epoch: 0,
                    sequence,
                },
            )
            .into();
        }
        let partitions = vec![ProducePartition {
            index,
            records: Some(batch),
        }];
        let topics = vec![ProduceTopic {
            name: TOPIC.into(),
            partitions,
        }];
        let request = ProduceRequest {
            transaction: None,
            acks: -1,
            timeout_ms: 100,
            topics,
        };
        let response = self
            .query(at, 9, &request)?
            .topics
            .pop()?
            .partitions
            .pop()?;
        let is_valid = match response.error {
            ErrorCode::NONE => !skips && response.base_offset == header.base_offset,
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => skips || age + uncommitted >= MAX_IN_FLIGHT,
            _ => true,
        };
        assert!(
            is_valid,
            "idempotence: {age} batches later, {header:?} gets {response:?}"
        );
        self.counters.add("earlier batches sent again");
        Some(())
    }

    /// A group's offset for partition 0, its timestamp, and whether an open transaction has a
    /// later one.
    pub(super) fn group_offset(&self, group: &str, topic: &str) -> Option<(i64, i64, bool)> {
        let log = self.committed_log("__consumer_offsets", coordinator_partition(group))?;
        let key = encode_value(&OffsetKey {
            group: group.into(),
            topic: topic.into(),
            ..Default::default()
        });
        let entry = |offset: i64| &log.entries[offset as usize];
        let has_key = |offset: i64| entry(offset).key.as_deref() == Some(key.as_slice());
        let last = (0..log.end()).rfind(|it| has_key(*it) && entry(*it).is_visible(log.end()));
        let value = last.and_then(|it| entry(it).value.as_ref());
        // The offset follows the schema version.
        let offset = value.map_or(-1, |it| decode_value::<i64>(&it[2..]));
        let timestamp = last.map_or(0, |it| entry(it).timestamp);
        Some((
            offset,
            timestamp,
            log.open.values().flatten().any(|it| has_key(*it)),
        ))
    }

    /// A coordinator serves the last committed offset, and no stable one during a transaction.
    pub(super) fn query_group_offset(&mut self, group: &str, topic: &str) -> Option<()> {
        let at = self.current_leader("__consumer_offsets", coordinator_partition(group))?;
        let request = OffsetFetchRequest {
            group: group.into(),
            topics: Some(vec![TopicPartitions {
                name: topic.into(),
                partitions: vec![0],
            }]),
            groups: Vec::new(),
            is_stable: self.rng.bool(),
        };
        let response = self
            .query(at, 7, &request)?
            .topics
            .pop()?
            .partitions
            .pop()?;
        let (offset, timestamp, is_pending) = self.group_offset(group, topic)?;
        // An expiry takes effect before its tombstone is committed.
        let retention = self.kind.parameters.offsets_retention;
        let age = self.broker_time(at) - timestamp;
        let may_expire = retention.is_some_and(|it| age >= (it / ms(1)) as i64);
        if response.error == ErrorCode::NONE && (response.offset >= 0 || !may_expire) {
            assert!(
                response.offset == offset && !(is_pending && request.is_stable),
                "offsets: {request:?} gets {response:?}, but the log has {offset} (pending: {is_pending})"
            );
        }
        Some(())
    }
}
