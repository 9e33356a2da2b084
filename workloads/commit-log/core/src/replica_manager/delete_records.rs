//! The broker's handler for Kafka's DeleteRecords. It completes once every leader candidate has advanced its log start offset, so
//! that no later leader serves the records.

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::ReplicaManager;
use crate::clients::{RequestContext, RequestId};
use crate::cluster::PartitionId;
use crate::{Millis, Offset, internal_topics};

/// A DeleteRecords request that waits for the low watermark.
pub struct DelayedDeleteRecords {
    call: RequestContext,
    due: Millis,
    /// The target log start offsets, by topic.
    targets: Vec<(String, Vec<Target>)>,
}

/// A partition index with its target log start offset, or the error.
type Target = (i32, Result<(PartitionId, Offset), ErrorCode>);

impl ReplicaManager {
    /// Handles DeleteRecords. The response is always an effect.
    pub fn delete_records(
        &mut self,
        request: DeleteRecordsRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<DeleteRecordsResponse> {
        let wanted = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|requested| {
                let target = self.advance_start_offset(&topic.name, &requested);
                (requested.index, target)
            });
            let partitions = partitions.collect();
            (topic.name, partitions)
        });
        let waiting = DelayedDeleteRecords {
            targets: wanted.collect(),
            due: now + Millis::from(request.timeout_ms.max(0)),
            call: call.clone(),
        };
        self.deadlines.insert((waiting.due, call.request_id));
        self.delayed_delete_records.insert(call.request_id, waiting);
        self.try_complete_delete_records();
        None
    }

    fn advance_start_offset(
        &mut self,
        topic: &str,
        requested: &DeleteRecordsPartition,
    ) -> Result<(PartitionId, Offset), ErrorCode> {
        if internal_topics::contains(topic) {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        let (id, partition) = self.partition(topic, requested.index)?;
        let end = partition.high_watermark()?;
        let start = match requested.offset {
            -1 => end,
            start if (0..=end).contains(&start) => start,
            _ => return Err(ErrorCode::OFFSET_OUT_OF_RANGE),
        };
        partition.advance_start_offset(start);
        if partition.log()?.start_offset() < start {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        self.schedule_replication(id);
        Ok((id, start))
    }

    /// Completes the delayed requests whose low watermarks have reached their targets.
    pub(super) fn try_complete_delete_records(&mut self) {
        let is_open = |(_, target): &Target| {
            let target = target.as_ref().ok();
            target.is_some_and(|(id, start)| {
                self.low_watermark(*id)
                    .is_ok_and(|low_watermark| low_watermark < *start)
            })
        };
        let done = self.delayed_delete_records.iter().filter(|(_, waiting)| {
            let mut partitions = waiting
                .targets
                .iter()
                .flat_map(|(_, partitions)| partitions);
            !partitions.any(is_open)
        });
        let done: Vec<_> = done.map(|(request_id, _)| *request_id).collect();
        done.into_iter()
            .for_each(|request_id| self.complete_delete_records(request_id));
    }

    /// Responds now. Partitions that have not reached their target time out.
    pub(super) fn complete_delete_records(&mut self, request_id: RequestId) {
        let Some(waiting) = self.delayed_delete_records.remove(&request_id) else {
            return;
        };
        self.deadlines.remove(&(waiting.due, request_id));
        let topics = waiting.targets.into_iter().map(|(name, partitions)| {
            let partitions = partitions.into_iter().map(|(index, target)| {
                let low_watermark =
                    target.and_then(|(id, start)| match self.low_watermark(id)? {
                        low_watermark if low_watermark < start => Err(ErrorCode::REQUEST_TIMED_OUT),
                        low_watermark => Ok(low_watermark),
                    });
                DeleteRecordsPartitionResult {
                    index,
                    low_watermark: low_watermark.unwrap_or(-1),
                    error: low_watermark.err().unwrap_or_default(),
                }
            });
            DeleteRecordsTopicResult {
                partitions: partitions.collect(),
                name,
            }
        });
        let response = DeleteRecordsResponse {
            throttle_ms: 0,
            topics: topics.collect(),
        };
        self.respond::<DeleteRecordsRequest>(&waiting.call, &response);
    }

    /// The low watermark of a partition that this broker leads.
    fn low_watermark(&self, id: PartitionId) -> Result<Offset, ErrorCode> {
        let partition = self.partitions.get(&id);
        let partition = partition.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        partition.low_watermark()
    }
}
