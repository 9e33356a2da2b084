//! The broker's handlers for Kafka's ListOffsets and OffsetForLeaderEpoch: offset lookups by timestamp and by leader epoch.

use std::collections::BTreeSet;

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, READ_COMMITTED};

use super::ReplicaManager;
use crate::log::TimestampAndOffset;

impl ReplicaManager {
    /// Handles ListOffsets.
    pub fn list_offsets(&mut self, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let mut seen = BTreeSet::new();
        let topics = request.topics.into_iter().map(|topic| ListedTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|requested| {
                    // Each lookup may cost a read. Kafka also rejects duplicate partitions.
                    let found = match self.metadata.partition_id(&topic.name, requested.index) {
                        Ok(id) if !seen.insert(id) => Err(ErrorCode::INVALID_REQUEST),
                        _ => self.list(&topic.name, requested, request.isolation),
                    };
                    found.unwrap_or_else(|error| ListedPartition {
                        index: requested.index,
                        error,
                        ..ListedPartition::default()
                    })
                })
                .collect(),
            name: topic.name,
        });
        ListOffsetsResponse {
            throttle_ms: 0,
            topics: topics.collect(),
        }
    }

    /// Handles OffsetForLeaderEpoch.
    pub fn offset_for_leader_epoch(
        &mut self,
        request: OffsetForLeaderEpochRequest,
    ) -> OffsetForLeaderEpochResponse {
        let topics = request.topics.into_iter().map(|topic| EpochEndTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|requested| {
                    let found = self.end_of_epoch(&topic.name, requested);
                    found.unwrap_or_else(|error| EpochEndOffset {
                        index: requested.index,
                        error,
                        ..EpochEndOffset::default()
                    })
                })
                .collect(),
            name: topic.name,
        });
        OffsetForLeaderEpochResponse {
            throttle_ms: 0,
            topics: topics.collect(),
        }
    }

    fn list(
        &mut self,
        topic: &str,
        requested: &ListOffsetsPartition,
        isolation: i8,
    ) -> Result<ListedPartition, ErrorCode> {
        let (_, partition) = self.partition(topic, requested.index)?;
        partition.check_epoch(requested.leader_epoch)?;
        let end = partition.high_watermark().and_then(|end| match isolation {
            READ_COMMITTED => Ok(partition.log()?.last_stable(end)),
            _ => Ok(end),
        });
        let of_record = |found: Option<TimestampAndOffset>| {
            let found = found.filter(|one| end.is_ok_and(|end| one.offset < end));
            found.map_or((-1, -1), |one| (one.timestamp, one.offset))
        };
        let (timestamp, offset) = match requested.timestamp {
            ListOffsetsPartition::LATEST => (-1, end?),
            ListOffsetsPartition::EARLIEST | ListOffsetsPartition::EARLIEST_LOCAL => {
                (-1, partition.log()?.start_offset())
            }
            ListOffsetsPartition::MAX_TIMESTAMP => of_record(partition.find_max_timestamp()?),
            time => of_record(partition.find_by_timestamp(time)?),
        };
        Ok(ListedPartition {
            index: requested.index,
            error: ErrorCode::NONE,
            timestamp,
            offset,
            leader_epoch: partition.epoch()?,
        })
    }

    fn end_of_epoch(
        &mut self,
        topic: &str,
        requested: &EpochPartition,
    ) -> Result<EpochEndOffset, ErrorCode> {
        let (_, partition) = self.partition(topic, requested.index)?;
        partition.check_epoch(requested.leader_epoch)?;
        let (own, log) = (partition.epoch()?, partition.log()?);
        let found = match requested.epoch {
            // The current epoch may have no records yet.
            epoch if epoch == own => Some((epoch, log.end_offset())),
            epoch if epoch > own => None,
            epoch => log.end_of_epoch(epoch),
        };
        let (epoch, end) = found.unwrap_or((-1, -1));
        Ok(EpochEndOffset {
            error: ErrorCode::NONE,
            index: requested.index,
            epoch,
            end,
        })
    }
}
