//! ListOffsets and OffsetForLeaderEpoch: offset lookups by timestamp and by leader epoch.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::Broker;
use super::serve::Serve;
use crate::Millis;
use crate::clients::Call;
use crate::log::Found;

impl Serve for ListOffsetsRequest {
    fn serve(self, broker: &mut Broker, _: &Call, _: Millis) -> Option<ListOffsetsAnswer> {
        let mut seen = BTreeSet::new();
        let topics = self.topics.into_iter().map(|topic| ListedTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|asked| {
                    // Each lookup may cost a read. Kafka also rejects duplicate partitions.
                    let found = match broker.id(&topic.name, asked.index) {
                        Ok(id) if !seen.insert(id) => Err(ErrorCode::INVALID_REQUEST),
                        _ => broker.list(&topic.name, asked),
                    };
                    found.unwrap_or_else(|error| ListedPartition {
                        index: asked.index,
                        error,
                        ..ListedPartition::default()
                    })
                })
                .collect(),
            name: topic.name,
        });
        Some(ListOffsetsAnswer {
            throttle_ms: 0,
            topics: topics.collect(),
        })
    }
}

impl Serve for OffsetForLeaderEpochRequest {
    fn serve(self, broker: &mut Broker, _: &Call, _: Millis) -> Option<OffsetForLeaderEpochAnswer> {
        let topics = self.topics.into_iter().map(|topic| EndedTopic {
            partitions: topic
                .partitions
                .iter()
                .map(|asked| {
                    let found = broker.end_of_epoch(&topic.name, asked);
                    found.unwrap_or_else(|error| EndedPartition {
                        index: asked.index,
                        error,
                        ..EndedPartition::default()
                    })
                })
                .collect(),
            name: topic.name,
        });
        Some(OffsetForLeaderEpochAnswer {
            throttle_ms: 0,
            topics: topics.collect(),
        })
    }
}

impl Broker {
    fn list(
        &mut self,
        topic: &str,
        asked: &ListOffsetsPartition,
    ) -> Result<ListedPartition, ErrorCode> {
        let (_, partition) = self.partition(topic, asked.index)?;
        partition.check_epoch(asked.leader_epoch)?;
        let of_record =
            |found: Option<Found>| found.map_or((-1, -1), |one| (one.timestamp, one.offset));
        let (timestamp, offset) = match asked.timestamp {
            ListOffsetsPartition::LATEST => (-1, partition.high_watermark()?),
            ListOffsetsPartition::EARLIEST | ListOffsetsPartition::EARLIEST_LOCAL => {
                (-1, partition.log()?.start())
            }
            ListOffsetsPartition::NEWEST => of_record(partition.find_max_timestamp()?),
            time => of_record(partition.find(time)?),
        };
        Ok(ListedPartition {
            index: asked.index,
            error: ErrorCode::NONE,
            timestamp,
            offset,
            leader_epoch: partition.epoch()?,
        })
    }

    fn end_of_epoch(
        &mut self,
        topic: &str,
        asked: &EpochPartition,
    ) -> Result<EndedPartition, ErrorCode> {
        let (_, partition) = self.partition(topic, asked.index)?;
        partition.check_epoch(asked.leader_epoch)?;
        let (own, log) = (partition.epoch()?, partition.log()?);
        let found = match asked.epoch {
            // The current epoch may have no records yet.
            epoch if epoch == own => Some((epoch, log.end())),
            epoch if epoch > own => None,
            epoch => log.end_of_epoch(epoch),
        };
        let (epoch, end) = found.unwrap_or((-1, -1));
        Ok(EndedPartition {
            error: ErrorCode::NONE,
            index: asked.index,
            epoch,
            end,
        })
    }
}
