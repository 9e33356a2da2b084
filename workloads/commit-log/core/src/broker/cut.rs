//! DeleteRecords. It completes once the whole ISR has advanced its log start offset, so that no later leader serves the records.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::serve::Serve;
use super::{Broker, PartitionId, offsets};
use crate::clients::{Call, Ticket};
use crate::{Millis, Offset};

/// A DeleteRecords request that waits for the low watermark.
pub struct Waiting {
    call: Call,
    due: Millis,
    /// The target log start offsets, by topic.
    wanted: Vec<(String, Vec<Wanted>)>,
}

/// A partition index with its target log start offset, or the error.
type Wanted = (i32, Result<(PartitionId, Offset), ErrorCode>);

impl Serve for DeleteRecordsRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<DeleteRecordsAnswer> {
        let wanted = self.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|asked| {
                let cut = broker.cut(&topic.name, &asked);
                (asked.index, cut)
            });
            let partitions = partitions.collect();
            (topic.name, partitions)
        });
        let waiting = Waiting {
            wanted: wanted.collect(),
            due: now + Millis::from(self.timeout_ms.max(0)),
            call: call.clone(),
        };
        broker.deadlines.insert((waiting.due, call.ticket));
        broker.cuts.insert(call.ticket, waiting);
        broker.look_after_cuts();
        None
    }
}

impl Broker {
    fn cut(
        &mut self,
        topic: &str,
        asked: &CutPartition,
    ) -> Result<(PartitionId, Offset), ErrorCode> {
        if topic == offsets::TOPIC {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        let (id, partition) = self.partition(topic, asked.index)?;
        let end = partition.high_watermark()?;
        let start = match asked.offset {
            -1 => end,
            start if (0..=end).contains(&start) => start,
            _ => return Err(ErrorCode::OFFSET_OUT_OF_RANGE),
        };
        partition.start_at(start);
        if partition.log()?.start() < start {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        self.changed(id);
        Ok((id, start))
    }

    /// Completes the delayed requests whose low watermarks have reached their targets.
    pub(super) fn look_after_cuts(&mut self) {
        let is_open = |(_, cut): &Wanted| {
            let cut = cut.as_ref().ok();
            cut.is_some_and(|(id, start)| self.begins(*id).is_ok_and(|begins| begins < *start))
        };
        let done = self.cuts.iter().filter(|(_, waiting)| {
            let mut partitions = waiting.wanted.iter().flat_map(|(_, partitions)| partitions);
            !partitions.any(is_open)
        });
        let done: Vec<_> = done.map(|(ticket, _)| *ticket).collect();
        done.into_iter().for_each(|ticket| self.answer_cut(ticket));
    }

    /// Responds now. Partitions that have not reached their target time out.
    pub(super) fn answer_cut(&mut self, ticket: Ticket) {
        let Some(waiting) = self.cuts.remove(&ticket) else {
            return;
        };
        self.deadlines.remove(&(waiting.due, ticket));
        let topics = waiting.wanted.into_iter().map(|(name, partitions)| {
            let partitions = partitions.into_iter().map(|(index, cut)| {
                let begins = cut.and_then(|(id, start)| match self.begins(id)? {
                    begins if begins < start => Err(ErrorCode::REQUEST_TIMED_OUT),
                    begins => Ok(begins),
                });
                ShortenedPartition {
                    index,
                    start: begins.unwrap_or(-1),
                    error: begins.err().unwrap_or_default(),
                }
            });
            ShortenedTopic {
                partitions: partitions.collect(),
                name,
            }
        });
        let answer = DeleteRecordsAnswer {
            throttle_ms: 0,
            topics: topics.collect(),
        };
        self.answer::<DeleteRecordsRequest>(&waiting.call, &answer);
    }

    /// The low watermark of a partition that this broker leads.
    fn begins(&self, id: PartitionId) -> Result<Offset, ErrorCode> {
        let partition = self.partitions.get(&id);
        let partition = partition.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        partition.begins()
    }
}
