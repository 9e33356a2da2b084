//! A client with a topic of its own, which produces with `acks=1` and deletes records. It stays with a broker for as long as that
//! believes it leads, so a deposed leader's log diverges far.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_batch};

use super::client::keys::value_of;
use super::codec::{encode, read};
use super::state::{Event, RECORD_DELETION, World};
use crate::harness::Phase;
use crate::queue::ms;

/// The client's connection on every broker.
pub const CONNECTION: usize = super::transactions::state::FIRST_CONNECTION - 1;
pub const TOPIC: &str = "bulk";
const TIMEOUT_MS: i32 = 200;
/// Correlation ids, which identify the type of a response.
const PRODUCE: i32 = 1;
const DELETE_RECORDS: i32 = 2;

impl World {
    pub(super) fn step_bulk_client(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        let pause = self.rng.u64(..ms(50));
        self.after(pause, Event::Bulk);
        self.elect_unclean();
        self.stop_bulk_follower();
        if self.now() < self.kind.bulk.busy_until {
            return;
        }
        let at = self.kind.bulk.broker;
        match self.next_bulk_request(at) {
            Some(frame) => {
                self.kind.bulk.busy_until = self.now() + ms(TIMEOUT_MS as u64);
                self.reconnect_and_deliver(CONNECTION, at, frame);
            }
            None => self.kind.bulk.broker = (at + 1) % self.nodes.len(),
        }
    }

    /// Stops a follower for the rest of the faults. It misses the removal of tombstones, and so must
    /// copy the whole log while the cluster recovers.
    fn stop_bulk_follower(&mut self) {
        let is_due = self.kind.parameters.long_copies
            && !self.kind.bulk.has_stopped_follower
            && self.phase == Phase::Faults
            && self.now() > self.nemesis.start + self.nemesis.duration / 3;
        let Some(partition) = self.kind.metadata.partition(TOPIC, 0).filter(|_| is_due) else {
            return;
        };
        let mut replicas = partition.replicas.iter().copied();
        if let Some(follower) = replicas.rfind(|it| *it != partition.leader) {
            self.kind.bulk.has_stopped_follower = true;
            self.counters.add("followers that must copy a long log");
            self.kill(follower as usize);
        }
    }

    /// `None` if the client must try another broker.
    fn next_bulk_request(&mut self, at: usize) -> Option<Bytes> {
        if self.nodes[at].is_paused() {
            return None;
        }
        let process = self.nodes[at].process.as_ref()?;

        let Some(partition) = process.broker.cluster_metadata().partition(TOPIC, 0) else {
            let topics = Some(vec![MetadataRequestTopic::named(TOPIC)]);
            return Some(encode(
                0,
                9,
                &MetadataRequest {
                    topics,
                    ..Default::default()
                },
            ));
        };
        if partition.leader != at as i32 {
            return None;
        }
        let (name, timeout_ms) = (TOPIC.to_owned(), TIMEOUT_MS);
        let long_copies = self.kind.parameters.long_copies;
        let (records, deletes_one_in) = if self.shape.is_large || long_copies {
            (30, 30)
        } else {
            (3, 5)
        };
        if !long_copies && self.rng.u8(..deletes_one_in) == 0 {
            let follower = *self.rng.choice(&partition.replicas)? as usize;
            let range = process.broker.committed_range(TOPIC, 0)?;
            // A deletion near the end passes the followers that are down.
            let lowest = if self.rng.bool() {
                range.start
            } else {
                range.start.max(range.end - 3)
            };
            let offset = self.rng.i64(lowest..=range.end);
            let id = self.kind.metadata.partition_id(TOPIC, 0).ok()?;
            if let Some(log) = self.kind.logs.get_mut(&id) {
                log.deletable_below = log.deletable_below.max(offset);
            }
            let partitions = vec![DeleteRecordsPartition { index: 0, offset }];
            self.in_progress(RECORD_DELETION, [at, follower]);
            let topics = vec![DeleteRecordsTopic { name, partitions }];
            return Some(encode(
                DELETE_RECORDS,
                1,
                &DeleteRecordsRequest { topics, timeout_ms },
            ));
        }
        let keys = (0..records).map(|index| self.now() + if long_copies { index } else { 0 });
        let keys = Vec::from_iter(keys.map(|key| key.to_string()));
        let now = self.now();
        let records = keys.iter().enumerate().map(|(index, key)| NewRecord {
            // Out of order, so that a deleted record may have the largest timestamp.
            timestamp: (now / ms(4) + (now + 37 * index as u64) % 61) as i64,
            key: Some(key.as_bytes()),
            value: (!long_copies || index > 0).then_some(key.as_bytes()),
        });
        let batch = build_batch(&Vec::from_iter(records), ProducerStamp::NONE);
        let partitions = vec![ProducePartition {
            index: 0,
            records: Some(batch.into()),
        }];
        let topics = vec![ProduceTopic { name, partitions }];
        Some(encode(
            PRODUCE,
            9,
            &ProduceRequest {
                transaction: None,
                acks: 1,
                timeout_ms,
                topics,
            },
        ))
    }

    /// Checks a response at the moment at which the broker sends it.
    pub(super) fn on_bulk_response(&mut self, at: usize, frame: Bytes) {
        self.kind.bulk.busy_until = 0;
        let Ok(id) = self.kind.metadata.partition_id(TOPIC, 0) else {
            return;
        };
        match frame.first_chunk().map(|id| i32::from_be_bytes(*id)) {
            Some(PRODUCE) => {
                let response = &read::<ProduceRequest>(frame, 9).topics[0].partitions[0];
                if response.error == ErrorCode::NONE
                    && !self.kind.parameters.is_unflushed
                    && let Some(log) = self.log(at, id)
                {
                    let end = log.flushed();
                    assert!(
                        end > response.base_offset,
                        "acks=1: broker {at} has {end} on disk and sends {response:?}"
                    );
                    self.counters.add("batches acknowledged with acks=1");
                }
            }
            Some(DELETE_RECORDS) => {
                let response = &read::<DeleteRecordsRequest>(frame, 1).topics[0].partitions[0];
                if response.error == ErrorCode::NONE
                    && let Some(log) = self.kind.logs.get_mut(&id)
                {
                    log.deleted_below = log.deleted_below.max(response.low_watermark);
                    self.check_durability(id, None);
                    self.counters.add("record deletions acknowledged");
                    self.trace.event(self.now(), &[13, at as u64], || {
                        format!("n-{at} acknowledges {response:?}")
                    });
                }
            }
            _ => {}
        }
    }

    /// Checks that the replicas agree, even after an unclean election.
    pub(super) fn check_bulk_replica(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let start = process
            .broker
            .committed_range(TOPIC, 0)
            .map(|range| range.start);
        if let Ok(page) = process
            .broker
            .browse(TOPIC, 0, start, i32::MAX.into(), 1 << 30)
        {
            page.records(|record| {
                let (offset, value) = (record.offset, value_of(record));
                assert_eq!(
                    *self.kind.bulk.committed.entry(offset).or_insert(value),
                    value,
                    "divergence: offset {offset} on broker {at}"
                );
                true
            });
        }
    }
}
