//! How the CommitLog simulation's clients handle Kafka responses, and the invariants that responses must satisfy.

use bytes::Bytes;
use quorate_commit_log_core::coordinator_partition;
use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode};

use super::keys::value_of;
use super::state::{GROUP, RequestKind, Role, TOPIC};
use crate::commit_log::codec::read;
use crate::commit_log::committed_log::LogSlice;
use crate::commit_log::oracle::OffsetCommit;
use crate::commit_log::state::World;
use crate::harness::Phase;

impl World {
    pub(in crate::commit_log) fn handle_response(
        &mut self,
        client: usize,
        frame: Bytes,
        is_leader: bool,
    ) {
        let number = frame
            .first_chunk()
            .map_or(0, |number| i32::from_be_bytes(*number));
        let state = &mut self.kind.clients[client];
        let completed = state
            .in_flight
            .take_if(|(pending_number, _, _)| *pending_number == number as u64);
        let Some((_, at, kind)) = completed else {
            return;
        };
        let now = self.now();
        self.trace.event(now, &[7, client as u64, at as u64], || {
            format!("client {client} <- {at}: response to {kind:?}")
        });
        match kind {
            RequestKind::Metadata => {
                self.kind.clients[client].update_metadata(read::<MetadataRequest>(frame, 9))
            }
            RequestKind::ProducerId => {
                let response = read::<InitProducerIdRequest>(frame, 4);
                if response.producer >= 0 {
                    self.kind
                        .oracle
                        .new_producer((response.producer, response.epoch));
                }
                if let Role::Producer { producer, .. } = &mut self.kind.clients[client].role {
                    *producer = Some(response.producer).filter(|one| *one >= 0);
                }
            }
            RequestKind::Produce => self.on_produce(client, read::<ProduceRequest>(frame, 9)),
            RequestKind::Fetch(partition) => {
                self.on_fetch(client, at, partition, read::<FetchRequest>(frame, 12));
            }
            RequestKind::Coordinator => {
                let response = read::<FindCoordinatorRequest>(frame, 3);
                if let Role::Member { coordinator, .. } = &mut self.kind.clients[client].role {
                    *coordinator = Some(response.broker).filter(|one| *one >= 0);
                }
            }
            RequestKind::Commit(offset) => {
                let response = read::<OffsetCommitRequest>(frame, 8);
                self.on_offset_commit(client, offset, response.topics[0].partitions[0].error);
            }
            RequestKind::OffsetFetch(floor) => {
                let response = read::<OffsetFetchRequest>(frame, 7);
                self.on_offset_fetch(client, floor, &response, is_leader);
            }
        }
        self.schedule_client(client);
    }

    fn on_produce(&mut self, client: usize, response: ProduceResponse) {
        let response = &response.topics[0].partitions[0];
        let state = &mut self.kind.clients[client];
        let Role::Producer {
            is_idempotent,
            sequences,
            batch,
            ..
        } = &mut state.role
        else {
            return;
        };
        if response.error != ErrorCode::NONE {
            let retriable = [
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
                ErrorCode::REQUEST_TIMED_OUT,
                ErrorCode::NOT_ENOUGH_REPLICAS,
                ErrorCode::KAFKA_STORAGE_ERROR,
            ];
            let error = response.error;
            assert!(retriable.contains(&error), "producers: {error:?}");
            self.counters.add("batches refused");
            self.counters.add_if(
                "batches refused below the minimum ISR",
                state.must_be_refused,
            );
            state.needs_metadata = true;
            // The outcome is unknown, so only an idempotent producer retries.
            batch.take_if(|_| !*is_idempotent);
            return;
        }
        assert!(
            !state.must_be_refused,
            "min.insync.replicas: too small an ISR accepts a batch"
        );
        if let Some((partition, values)) = batch.take() {
            *sequences.entry(partition).or_default() += values.len() as i32;
            state.served.insert(partition);
            self.kind
                .oracle
                .acknowledged(client, (partition, response.base_offset), &values);
            self.counters.add("batches acknowledged");
            if let Some(log) = self.committed_log(TOPIC, partition) {
                self.kind.oracle.check_log_end(partition, log.end());
            }
        }
    }

    fn on_fetch(&mut self, client: usize, at: usize, partition: i32, response: FetchResponse) {
        // A deposed leader that does not know it yet may serve stale data.
        let topic = self.kind.metadata.topics.get(TOPIC);
        let partition_state = topic.and_then(|topic| topic.partitions.get(partition as usize));
        let leads =
            partition_state.is_some_and(|partition_state| partition_state.leader == at as i32);
        let is_full = self.is_full(at);
        let id = self.kind.metadata.partition_id(TOPIC, partition);
        let tombstone_expiry = self.tombstone_expiry();
        let (now, ends) = (self.now(), self.phase >= Phase::Draining);
        let state = &mut self.kind.clients[client];
        let response = &response.topics[0].partitions[0];
        if response.error != ErrorCode::NONE {
            let error = response.error;
            assert!(
                error != ErrorCode::OFFSET_OUT_OF_RANGE,
                "readers: {error:?}"
            );
            let faults = &self.kind.faults;
            let may_be_offline = faults.lost_reserves.contains(&at)
                || id.is_ok_and(|id| faults.damaged.contains(&(at, id)));
            assert!(
                may_be_offline || error != ErrorCode::KAFKA_STORAGE_ERROR,
                "readers: broker {at} does not serve an intact log"
            );
            let is_newer = error == ErrorCode::UNKNOWN_LEADER_EPOCH;
            self.counters
                .add_if("fetches with a newer leader epoch", is_newer);
            state.needs_metadata = true;
            return;
        }
        let Role::Consumer {
            positions,
            high_watermarks: marks,
            ended,
        } = &mut state.role
        else {
            return;
        };
        let mark = marks.entry(partition).or_default();
        let high_watermark = response.high_watermark;
        // A new leader may not have a high watermark yet.
        let is_known = high_watermark != -1;
        assert!(
            high_watermark >= *mark || !is_known,
            "high watermark: {high_watermark} in partition {partition} is below the earlier {mark}"
        );
        *mark = high_watermark.max(*mark);
        let position = positions.entry(partition).or_default();
        let from = *position;
        let mut rest = response.records.clone().unwrap_or_default();
        let has_ended = rest.is_empty();
        while let Ok(batch) = Batch::parse(&rest) {
            for record in batch.records().map_while(Result::ok) {
                // A batch may start before the fetch offset.
                if record.offset < *position {
                    continue;
                }
                let offset = record.offset;
                assert!(
                    offset < high_watermark || !is_known,
                    "high watermark: offset {offset} was read, but it is {high_watermark}"
                );
                let value = value_of(&record);
                self.kind.oracle.read(*position, (partition, offset), value);
                *position = offset + 1;
                self.counters.add("records read");
                self.counters
                    .add_if("records read from a full volume", is_full);
            }
            *position = (*position).max(batch.header.last_offset() + 1);
            let length = batch.bytes.len();
            rest = rest.slice(length..);
        }
        if let Some(log) = id.ok().and_then(|id| self.kind.logs.get(&id)) {
            assert!(
                *position <= log.end(),
                "high watermark: an uncommitted offset below {position} was read"
            );
            let slice = LogSlice {
                offsets: from..*position,
                batches: response.records.clone().unwrap_or_default(),
                aborted: Vec::new(),
            };
            log.compare(slice, log.end(), tombstone_expiry)
                .unwrap_or_else(|why| panic!("fetch: {why}"));
        }
        if ends && !has_ended {
            // Reading a long log is progress, so restart the liveness timer.
            self.phase_since = now;
        }
        if ends && state.sent_after_last_write && leads && *position == high_watermark {
            self.kind.oracle.check_log_end(partition, high_watermark);
            ended.insert(partition);
            state.is_done = ended.len() == self.kind.parameters.partitions as usize;
        }
    }

    fn on_offset_commit(&mut self, client: usize, offset: OffsetCommit, error: ErrorCode) {
        if error == ErrorCode::NONE {
            let stored = self.group_offset(GROUP, TOPIC).map(|it| it.0);
            // A commit that was delayed for long may already have expired.
            let retention = self.kind.parameters.offsets_retention;
            let may_expire = retention.is_some_and(|it| self.now() >= offset.sent_at + it);
            assert!(
                stored.is_none_or(|it| it == offset.offset || it < 0 && may_expire),
                "offsets: {offset:?} is acknowledged, but the log has {stored:?}"
            );
            self.kind.oracle.committed = offset;
            self.counters.add("offsets committed");
        } else if let Role::Member { coordinator, .. } = &mut self.kind.clients[client].role {
            *coordinator = None;
        }
    }

    fn on_offset_fetch(
        &mut self,
        client: usize,
        floor: OffsetCommit,
        response: &OffsetFetchResponse,
        is_leader: bool,
    ) {
        let retention = self.kind.parameters.offsets_retention;
        let may_have_expired =
            retention.is_some_and(|retention| self.now() >= floor.sent_at + retention);
        // The timestamp of a clock that was ahead delays the expiry.
        let expires = retention.is_some()
            && !self.has_future_timestamp("__consumer_offsets", coordinator_partition(GROUP));
        let state = &mut self.kind.clients[client];
        let Role::Member { coordinator, .. } = &mut state.role else {
            return;
        };
        if response.error != ErrorCode::NONE {
            *coordinator = None;
            return;
        }
        let offset = response.topics[0].partitions[0].offset;
        // A deposed coordinator that does not know it yet may serve a stale offset.
        assert!(
            !is_leader || offset.max(0) >= floor.offset || offset < 0 && may_have_expired,
            "offsets: OffsetFetch returned {offset}, but {floor:?} was committed"
        );
        self.counters.add("offsets read");
        self.counters.add_if(
            "expired offsets read",
            is_leader && offset < 0 && floor.offset > 0,
        );
        let must_expire = expires && offset >= 0;
        state.is_done = is_leader && !must_expire && self.phase >= Phase::Draining;
        if !is_leader {
            *coordinator = None;
        }
    }
}
