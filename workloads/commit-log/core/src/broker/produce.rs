//! Produce: appends at once, and responds when the whole ISR has flushed the batch, or only the leader with `acks=1`.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{
    ProduceAnswer, ProducePartition, ProduceRequest, ProducedPartition, ProducedTopic, RecordError,
};

use super::serve::Serve;
use super::{Broker, offsets};
use crate::clients::{Call, Frame, Ticket};
use crate::partition::{Place, Until};
use crate::{Millis, Offset};

/// The errors that count against the service, not the client.
const OWN_FAULTS: [ErrorCode; 3] = [
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::REQUEST_TIMED_OUT,
];

/// The outcome of a produce request, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Produced {
    /// When the request arrived.
    pub came: Millis,
    /// Whether it succeeded or failed only through the client's fault.
    pub is_served: bool,
}

/// A produce request that waits in the purgatory for its acks.
pub struct Waiting {
    call: Call,
    came: Millis,
    answer: ProduceAnswer,
    /// The partitions that are not acknowledged yet.
    open: BTreeSet<Place>,
    due: Millis,
}

impl Serve for ProduceRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<ProduceAnswer> {
        let is_known = (-1..=1).contains(&self.acks);
        let until = match self.acks {
            -1 => Until::Everywhere,
            _ => Until::OnDisk,
        };
        let mut answer = ProduceAnswer::default();
        let mut open = BTreeSet::new();
        for (at, topic) in self.topics.into_iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (place, partition) in topic.partitions.iter().enumerate() {
                let place = (at, place);
                let appended = match is_known {
                    true => broker.append(&topic.name, partition, until, now),
                    false => Err(ErrorCode::INVALID_REQUIRED_ACKS),
                };
                if let Ok((_, end)) = appended
                    && self.acks != 0
                    && let Ok((_, written)) = broker.partition(&topic.name, partition.index)
                    && written.wait(end, until, call.ticket, place)
                {
                    open.insert(place);
                }
                let blamed = match appended {
                    Err(ErrorCode::INVALID_RECORD) => broker.blamed(&topic.name, partition),
                    _ => Vec::new(),
                };
                partitions.push(ProducedPartition {
                    index: partition.index,
                    error: appended.err().unwrap_or_default(),
                    record_errors: blamed,
                    base_offset: appended.map_or(-1, |(first, _)| first),
                    append_time: appended
                        .ok()
                        .and_then(|_| broker.append_time(&topic.name, partition.index, now))
                        .unwrap_or(-1),
                    log_start: broker.log_start(&topic.name, partition.index),
                    ..ProducedPartition::default()
                });
            }
            answer.topics.push(ProducedTopic {
                name: topic.name,
                partitions,
            });
        }
        if self.acks == 0 {
            broker.finish_acks0(call.ticket, &answer, now);
            return None;
        }
        if open.is_empty() {
            broker.tell_produced(now, &answer);
            return Some(answer);
        }
        let due = now + Millis::from(self.timeout_ms.max(0));
        broker.deadlines.insert((due, call.ticket));
        let waiting = Waiting {
            call: call.clone(),
            came: now,
            answer,
            open,
            due,
        };
        broker.produces.insert(call.ticket, waiting);
        None
    }
}

impl Broker {
    /// Sets how far the machine's clock is ahead of `now`. A record timestamp is valid if it is valid by either clock.
    pub fn set_clock_skew(&mut self, skew: Millis) {
        self.clock_skew = skew;
    }

    /// Completes a request that has no response. The client will not retry, so a stale leader counts as a failure of the service.
    fn finish_acks0(&mut self, ticket: Ticket, answer: &ProduceAnswer, now: Millis) {
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let mut errors = partitions.map(|partition| partition.error);
        let is_served = !errors
            .clone()
            .any(|error| OWN_FAULTS.contains(&error) || error == ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.produced.push(Produced {
            came: now,
            is_served,
        });
        self.acks0_error = errors.find(|error| *error != ErrorCode::NONE);
        self.clients.answer(ticket, Frame::new());
    }

    fn append(
        &mut self,
        topic: &str,
        batch: &ProducePartition,
        until: Until,
        now: Millis,
    ) -> Result<(Offset, Offset), ErrorCode> {
        if topic == offsets::TOPIC {
            return Err(ErrorCode::INVALID_TOPIC);
        }
        let clocks = now + self.clock_skew.min(0)..=now + self.clock_skew.max(0);
        let (id, partition) = self.partition(topic, batch.index)?;
        let records = batch.records.as_deref().unwrap_or_default();
        partition.check_limits(records, clocks)?;
        let appended = partition.append(records, until, now);
        let is_unflushed = partition.is_unflushed();
        self.appended(id);
        // Acknowledge now: the next flush round may be delayed by other topics.
        if is_unflushed {
            self.look_after(id, now);
        }
        appended
    }

    /// The records that caused a batch to be rejected. The client may resend the others.
    fn blamed(&mut self, topic: &str, batch: &ProducePartition) -> Vec<RecordError> {
        let partition = self.partition(topic, batch.index).ok();
        let records = batch.records.as_deref().unwrap_or_default();
        let blamed = partition.map(|(_, partition)| partition.blamed(records));
        let errors = blamed.into_iter().flatten().map(|index| RecordError {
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
        log.map_or(-1, crate::log::Log::start)
    }

    /// Handles the acknowledgement or failure of one partition.
    pub(super) fn acknowledge_produce(&mut self, ticket: Ticket, place: Place, error: ErrorCode) {
        let Some(waiting) = self.produces.get_mut(&ticket) else {
            return;
        };
        waiting.open.remove(&place);
        if error != ErrorCode::NONE {
            waiting.refuse(place, error);
        }
        if waiting.open.is_empty() {
            self.answer_produce(ticket);
        }
    }

    /// Expires a delayed produce: the unacknowledged partitions time out.
    pub(super) fn give_up_produce(&mut self, ticket: Ticket) {
        if let Some(waiting) = self.produces.get_mut(&ticket) {
            for place in std::mem::take(&mut waiting.open) {
                waiting.refuse(place, ErrorCode::REQUEST_TIMED_OUT);
            }
            self.answer_produce(ticket);
        }
    }

    fn answer_produce(&mut self, ticket: Ticket) {
        if let Some(waiting) = self.produces.remove(&ticket) {
            self.deadlines.remove(&(waiting.due, ticket));
            self.tell_produced(waiting.came, &waiting.answer);
            self.answer::<ProduceRequest>(&waiting.call, &waiting.answer);
        }
    }

    fn tell_produced(&mut self, came: Millis, answer: &ProduceAnswer) {
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let mut errors = partitions.map(|partition| partition.error);
        let is_served = !errors.any(|error| OWN_FAULTS.contains(&error));
        self.produced.push(Produced { came, is_served });
    }
}

impl Waiting {
    fn refuse(&mut self, (topic, partition): Place, error: ErrorCode) {
        let partition = &mut self.answer.topics[topic].partitions[partition];
        partition.error = error;
        partition.base_offset = -1;
    }
}
