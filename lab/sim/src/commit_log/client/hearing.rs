//! How simulated clients handle responses, and the invariants that responses must satisfy.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode, Reader, Request, read_answer};

use super::keys::key_of;
use super::{Question, Role, TOPIC};
use crate::commit_log::world::{Phase, World};

fn read<R: Request>(frame: Bytes, version: i16) -> R::Answer {
    let answer = read_answer::<R>(&mut Reader::new(frame, 10_000), version);
    answer.map_or_else(|error| panic!("protocol: {error}"), |(_, answer)| answer)
}

impl World {
    pub(in crate::commit_log) fn client_hears(
        &mut self,
        client: usize,
        frame: Bytes,
        is_leader: bool,
    ) {
        let number = frame
            .first_chunk()
            .map_or(0, |number| i32::from_be_bytes(*number));
        let state = &mut self.clients[client];
        let answered = state.asked.take_if(|(asked, _, _)| *asked == number as u64);
        let Some((_, at, question)) = answered else {
            return;
        };
        let now = self.queue.now();
        self.trace.event(now, &[7, client as u64, at as u64], || {
            format!("client {client} <- {at}: response to {question:?}")
        });
        match question {
            Question::Leaders => self.clients[client].learn(read::<MetadataRequest>(frame, 9)),
            Question::ProducerId => {
                let answer = read::<InitProducerIdRequest>(frame, 4);
                if let Role::Writer { producer, .. } = &mut self.clients[client].role {
                    *producer = Some(answer.producer).filter(|one| *one >= 0);
                }
            }
            Question::Produce => self.produced(client, read::<ProduceRequest>(frame, 9)),
            Question::Fetch(partition) => {
                self.fetched(client, at, partition, read::<FetchRequest>(frame, 12));
            }
            Question::Coordinator => {
                let answer = read::<FindCoordinatorRequest>(frame, 3);
                if let Role::Member { coordinator, .. } = &mut self.clients[client].role {
                    *coordinator = Some(answer.broker).filter(|one| *one >= 0);
                }
            }
            Question::Commit(offset) => {
                let answer = read::<OffsetCommitRequest>(frame, 8);
                self.committed(client, offset, answer.topics[0].partitions[0].error);
            }
            Question::Committed(floor) => {
                let answer = read::<OffsetFetchRequest>(frame, 7);
                self.told(client, floor, &answer, is_leader);
            }
        }
        self.think(client);
    }

    fn produced(&mut self, client: usize, answer: ProduceAnswer) {
        let answer = &answer.topics[0].partitions[0];
        let state = &mut self.clients[client];
        let Role::Writer {
            is_idempotent,
            sequences,
            batch,
            ..
        } = &mut state.role
        else {
            return;
        };
        if answer.error != ErrorCode::NONE {
            let is_lost = [
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
                ErrorCode::INVALID_PRODUCER_EPOCH,
                ErrorCode::CORRUPT_MESSAGE,
                ErrorCode::INVALID_RECORD,
            ];
            let error = answer.error;
            assert!(!is_lost.contains(&error), "producers: {error:?}");
            self.counters.add("batches refused");
            state.doubts = true;
            // The outcome is unknown, so only an idempotent producer retries.
            batch.take_if(|_| !*is_idempotent);
            return;
        }
        if let Some((partition, values)) = batch.take() {
            *sequences.entry(partition).or_default() += values.len() as i32;
            state.served.insert(partition);
            self.oracle
                .acknowledged(client, (partition, answer.base_offset), &values);
            self.counters.add("batches acknowledged");
        }
    }

    fn fetched(&mut self, client: usize, at: usize, partition: i32, answer: FetchAnswer) {
        // A deposed leader that does not know it yet may serve stale data.
        let topic = self.group.state.topics.get(TOPIC);
        let keepers = topic.and_then(|topic| topic.partitions.get(partition as usize));
        let leads = keepers.is_some_and(|keepers| keepers.leader == at as i32);
        let ends = self.phase >= Phase::Draining;
        let state = &mut self.clients[client];
        let answer = &answer.topics[0].partitions[0];
        if answer.error != ErrorCode::NONE {
            let error = answer.error;
            assert!(
                error != ErrorCode::OFFSET_OUT_OF_RANGE,
                "readers: {error:?}"
            );
            let is_newer = error == ErrorCode::UNKNOWN_LEADER_EPOCH;
            self.counters
                .add_if("fetches with a newer leader epoch", is_newer);
            state.doubts = true;
            return;
        }
        let Role::Reader {
            positions,
            marks,
            ended,
            latest,
        } = &mut state.role
        else {
            return;
        };
        let mark = marks.entry(partition).or_default();
        let told = answer.high_watermark;
        // A new leader may not have a high watermark yet.
        let is_known = told != -1;
        assert!(
            told >= *mark || !is_known,
            "high watermark: {told} in partition {partition} is below the earlier {mark}"
        );
        *mark = told.max(*mark);
        let position = positions.entry(partition).or_default();
        let mut rest = answer.records.clone().unwrap_or_default();
        let has_ended = rest.is_empty();
        while let Ok(batch) = Batch::first(&rest) {
            for record in batch.records().map_while(Result::ok) {
                // A batch may start before the fetch offset.
                if record.offset < *position {
                    continue;
                }
                let offset = record.offset;
                assert!(
                    offset < told || !is_known,
                    "high watermark: offset {offset} was read, but it is {told}"
                );
                let text = std::str::from_utf8(record.value.or(record.key).unwrap_or_default());
                let value = text.ok().and_then(|text| text.parse().ok()).unwrap_or(0);
                self.oracle.read(*position, (partition, offset), value);
                *position = offset + 1;
                if state.has_keys {
                    latest.insert((partition, key_of(value)), offset);
                }
                self.counters.add("records read");
            }
            *position = (*position).max(batch.head.last_offset() + 1);
            let length = batch.bytes.len();
            rest = rest.slice(length..);
        }
        if ends && !has_ended {
            // Reading a long log is progress, so restart the liveness timer.
            self.phase_since = self.queue.now();
        }
        if ends && state.asked_in_peace && leads && *position == told {
            self.oracle.is_all(partition, told);
            if state.has_keys {
                self.oracle.is_latest(partition, latest);
            }
            ended.insert(partition);
            state.is_done = ended.len() == self.swarm.partitions as usize;
        }
    }

    fn committed(&mut self, client: usize, offset: i64, error: ErrorCode) {
        if error == ErrorCode::NONE {
            self.oracle.committed = offset;
            self.counters.add("offsets committed");
        } else if let Role::Member { coordinator, .. } = &mut self.clients[client].role {
            *coordinator = None;
        }
    }

    fn told(&mut self, client: usize, floor: i64, answer: &OffsetFetchAnswer, is_leader: bool) {
        let state = &mut self.clients[client];
        let Role::Member { coordinator, .. } = &mut state.role else {
            return;
        };
        if answer.error != ErrorCode::NONE {
            *coordinator = None;
            return;
        }
        let offset = answer.topics[0].partitions[0].offset;
        // A deposed coordinator that does not know it yet may serve a stale offset.
        assert!(
            !is_leader || offset.max(0) >= floor,
            "offsets: OffsetFetch returned {offset}, but {floor} was committed"
        );
        self.counters.add("offsets read");
        state.is_done = is_leader && self.phase >= Phase::Draining;
        if !is_leader {
            *coordinator = None;
        }
    }
}
