//! The broker's handler for Kafka's Produce: appends at once, and responds when the whole ISR has flushed the batch, or only the
//! leader with `acks=1`.

use std::collections::BTreeSet;

use quorate_kafka::apis::{
    ProducePartition, ProduceRequest, ProduceResponse, ProducedPartition, ProducedTopic,
    RecordError,
};
use quorate_kafka::{BatchHeader, EncodedResponse, ErrorCode};

use super::{Effect, ReplicaManager, Verdict};
use crate::clients::{Frame, RequestContext, RequestId};
use crate::partition::{Acks, ResponseSlot};
use crate::{Millis, Offset, internal_topics};

/// The errors that count against the service, not the client.
const SERVER_ERRORS: [ErrorCode; 3] = [
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::REQUEST_TIMED_OUT,
];

/// The outcome of a produce request, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProduceOutcome {
    /// When the request arrived.
    pub received_at: Millis,
    /// Whether it succeeded or failed only through the client's fault.
    pub is_served: bool,
}

/// A produce request that waits in the purgatory for its acks.
pub struct DelayedProduce {
    call: RequestContext,
    received_at: Millis,
    response: ProduceResponse,
    /// The partitions that are not acknowledged yet.
    pending: BTreeSet<ResponseSlot>,
    due: Millis,
}

impl ReplicaManager {
    /// Handles Produce. Returns the response unless it is delayed, or the request has `acks=0`.
    pub fn produce(
        &mut self,
        request: ProduceRequest,
        verdict: Verdict,
        call: &RequestContext,
        now: Millis,
    ) -> Option<ProduceResponse> {
        // Authorization goes by the transactional id, so a transactional batch must come with one.
        let verdict = request
            .transaction
            .as_ref()
            .filter(|id| !id.is_empty())
            .map(|_| verdict);
        let is_known = (-1..=1).contains(&request.acks);
        let acks = match request.acks {
            -1 => Acks::All,
            _ => Acks::Leader,
        };
        let mut response = ProduceResponse::default();
        let mut open = BTreeSet::new();
        for (at, topic) in request.topics.into_iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (slot, partition) in topic.partitions.iter().enumerate() {
                let slot = (at, slot);
                let appended = match is_known {
                    true => self.append(&topic.name, partition, acks, verdict, now),
                    false => Err(ErrorCode::INVALID_REQUIRED_ACKS),
                };
                if let Ok((_, end)) = appended
                    && request.acks != 0
                    && let Ok((_, written)) = self.partition(&topic.name, partition.index)
                    && written.delay_until_acked(end, acks, call.request_id, slot)
                {
                    open.insert(slot);
                }
                if let Err(error) = appended {
                    self.on_batch_refused(&topic.name, partition, error, now);
                }
                let invalid = match appended {
                    Err(ErrorCode::INVALID_RECORD) => self.record_errors(&topic.name, partition),
                    _ => Vec::new(),
                };
                partitions.push(ProducedPartition {
                    index: partition.index,
                    error: appended.err().unwrap_or_default(),
                    record_errors: invalid,
                    base_offset: appended.map_or(-1, |(first, _)| first),
                    append_time: appended
                        .ok()
                        .and_then(|_| self.append_time(&topic.name, partition.index, now))
                        .unwrap_or(-1),
                    log_start: self.log_start(&topic.name, partition.index),
                    ..ProducedPartition::default()
                });
            }
            response.topics.push(ProducedTopic {
                name: topic.name,
                partitions,
            });
        }
        if request.acks == 0 {
            self.finish_acks0(call.request_id, &response, now);
            return None;
        }
        if open.is_empty() {
            self.record_produce_outcome(now, &response);
            return Some(response);
        }
        let due = now + Millis::from(request.timeout_ms.max(0));
        self.deadlines.insert((due, call.request_id));
        let waiting = DelayedProduce {
            call: call.clone(),
            received_at: now,
            response,
            pending: open,
            due,
        };
        self.delayed_produces.insert(call.request_id, waiting);
        None
    }

    /// The rejection of a conditional write, whose only batch must get the base offset that it names.
    pub fn offset_conflict(&self, request: &ProduceRequest) -> Option<ProduceResponse> {
        let topic = request.topics.first()?;
        let batch = topic.partitions.first()?;
        let expected = BatchHeader::read(batch.records.as_ref()?).ok()?.base_offset;
        let end = self
            .replica(&topic.name, batch.index)?
            .log()
            .ok()?
            .end_offset();
        let partitions = vec![ProducedPartition {
            index: batch.index,
            error: ErrorCode::OFFSET_OUT_OF_RANGE,
            ..Default::default()
        }];
        (expected != end).then(|| ProduceResponse {
            topics: vec![ProducedTopic {
                name: topic.name.clone(),
                partitions,
            }],
            throttle_ms: 0,
        })
    }

    /// Sets how far the machine's clock is ahead of `now`. A record timestamp is valid if it is valid by either clock.
    pub fn set_clock_skew(&mut self, skew: Millis) {
        self.clock_skew = skew;
    }

    /// Takes the outcomes of the produce requests completed since the last call, for metrics.
    pub fn take_produce_outcomes(&mut self) -> Vec<ProduceOutcome> {
        std::mem::take(&mut self.produce_outcomes)
    }

    /// Takes the error of the `acks=0` request that was just handled. It must close the connection.
    pub fn take_acks0_error(&mut self) -> Option<ErrorCode> {
        self.acks0_error.take()
    }

    /// Completes a request that has no response. The client will not retry, so a stale leader counts as a failure of the service.
    fn finish_acks0(&mut self, request_id: RequestId, response: &ProduceResponse, now: Millis) {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let mut errors = partitions.map(|partition| partition.error);
        let is_served = !errors.clone().any(|error| {
            SERVER_ERRORS.contains(&error) || error == ErrorCode::NOT_LEADER_OR_FOLLOWER
        });
        self.produce_outcomes.push(ProduceOutcome {
            received_at: now,
            is_served,
        });
        self.acks0_error = errors.find(|error| *error != ErrorCode::NONE);
        let silence = EncodedResponse {
            frame: Frame::new(),
            errors: Vec::from_iter(self.acks0_error),
        };
        self.effects.push_back(Effect::Respond(request_id, silence));
    }

    fn append(
        &mut self,
        topic: &str,
        batch: &ProducePartition,
        acks: Acks,
        verdict: Option<Verdict>,
        now: Millis,
    ) -> Result<(Offset, Offset), ErrorCode> {
        if internal_topics::contains(topic) {
            return Err(ErrorCode::INVALID_TOPIC);
        }
        let clocks = now + self.clock_skew.min(0)..=now + self.clock_skew.max(0);
        let records = batch.records.as_deref().unwrap_or_default();
        if let Some(header) = BatchHeader::read(records)
            .ok()
            .filter(BatchHeader::is_transactional)
        {
            // A failover could otherwise drop part of a committed transaction.
            if acks != Acks::All {
                return Err(ErrorCode::INVALID_REQUIRED_ACKS);
            }
            self.check_transaction(
                topic,
                batch.index,
                &header,
                verdict.ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?,
            )?;
        }
        self.check_first_batch(topic, batch)?;
        self.admit_producer(topic, batch.index, records)?;
        let fits = self
            .free_space
            .take(records.len(), super::free_space::PRODUCER_RESERVE);
        let (id, partition) = self.partition(topic, batch.index)?;
        partition.check_limits(records, clocks)?;
        if let Err(error) = fits {
            self.free_space.refused.insert(id);
            return Err(error);
        }
        let appended = partition.append(records, acks, now);
        let is_unflushed = partition.is_unflushed();
        self.on_append(id);
        // Acknowledge now: the next flush round may be delayed by other topics.
        if is_unflushed {
            self.complete_delayed(id, now);
        }
        // A deposed leader lacks the batches that its successor accepted, and a sequence error is fatal for the producer.
        if !self.has_controller && appended == Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        appended
    }

    /// The records that caused a batch to be rejected. The client may resend the others.
    fn record_errors(&mut self, topic: &str, batch: &ProducePartition) -> Vec<RecordError> {
        let partition = self.partition(topic, batch.index).ok();
        let records = batch.records.as_deref().unwrap_or_default();
        let invalid = partition.map(|(_, partition)| partition.invalid_records(records));
        let errors = invalid.into_iter().flatten().map(|index| RecordError {
            index,
            message: Some("a compacted topic requires a key on every record".into()),
        });
        errors.collect()
    }

    fn append_time(&mut self, topic: &str, index: i32, now: Millis) -> Option<Millis> {
        self.partition(topic, index).ok()?.1.append_time(now)
    }

    fn log_start(&mut self, topic: &str, index: i32) -> Offset {
        let partition = self.partition(topic, index).ok();
        let log = partition.and_then(|(_, partition)| partition.log().ok());
        log.map_or(-1, crate::log::Log::start_offset)
    }

    /// Handles the acknowledgement or failure of one partition of a write.
    pub(super) fn acknowledge(
        &mut self,
        request_id: RequestId,
        slot: ResponseSlot,
        error: ErrorCode,
    ) {
        let Some(waiting) = self.delayed_produces.get_mut(&request_id) else {
            return self
                .effects
                .push_back(Effect::Acknowledged(request_id, slot, error));
        };
        waiting.pending.remove(&slot);
        if error != ErrorCode::NONE {
            waiting.fail(slot, error);
        }
        if waiting.pending.is_empty() {
            self.complete_produce(request_id);
        }
    }

    /// Expires a delayed produce: the unacknowledged partitions time out.
    pub(super) fn expire_produce(&mut self, request_id: RequestId) {
        if let Some(waiting) = self.delayed_produces.get_mut(&request_id) {
            for slot in std::mem::take(&mut waiting.pending) {
                waiting.fail(slot, ErrorCode::REQUEST_TIMED_OUT);
            }
            self.complete_produce(request_id);
        }
    }

    fn complete_produce(&mut self, request_id: RequestId) {
        if let Some(waiting) = self.delayed_produces.remove(&request_id) {
            self.deadlines.remove(&(waiting.due, request_id));
            self.record_produce_outcome(waiting.received_at, &waiting.response);
            self.respond::<ProduceRequest>(&waiting.call, &waiting.response);
        }
    }

    fn record_produce_outcome(&mut self, received_at: Millis, response: &ProduceResponse) {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let mut errors = partitions.map(|partition| partition.error);
        let is_served = !errors.any(|error| SERVER_ERRORS.contains(&error));
        self.produce_outcomes.push(ProduceOutcome {
            received_at,
            is_served,
        });
    }
}

impl DelayedProduce {
    fn fail(&mut self, (topic, partition): ResponseSlot, error: ErrorCode) {
        let partition = &mut self.response.topics[topic].partitions[partition];
        partition.error = error;
        partition.base_offset = -1;
    }
}
