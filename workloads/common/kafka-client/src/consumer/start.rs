//! The first position of a partition.

use std::collections::BTreeMap;

use quorate_kafka::apis::{ListOffsetsPartition, MetadataTopic};

use super::partition::Position;
use crate::client::Client;
use crate::error::{Error, Result};

/// Where reading begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartOffset {
    /// At the start of the log.
    Earliest,
    /// At its end.
    Latest,
    /// At the first record from this time on, or at the end if there is none.
    Timestamp(i64),
    /// At a group's committed offset.
    Committed {
        group: String,
        /// Whether a partition without one starts at its end instead of its start.
        or_latest: bool,
    },
}

impl Client {
    /// The positions from `start` to the present end of some partitions.
    pub async fn positions(
        &self,
        topic: &str,
        indexes: &[i32],
        start: &StartOffset,
        isolation: i8,
    ) -> Result<BTreeMap<i32, Position>> {
        let mut described = self.topic(topic, false).await?;
        described
            .partitions
            .retain(|it| indexes.contains(&it.index));
        let topics: [MetadataTopic; 1] = [described];
        // The ends come first: a record that arrives between the two requests must not be skipped.
        let ends = self
            .list_offsets(&topics, ListOffsetsPartition::LATEST, isolation)
            .await?;
        let mut starts = match start {
            StartOffset::Latest
            | StartOffset::Committed {
                or_latest: true, ..
            } => ends.clone(),
            StartOffset::Timestamp(time) => {
                self.list_offsets(&topics, (*time).max(0), isolation)
                    .await?
            }
            _ => {
                self.list_offsets(&topics, ListOffsetsPartition::EARLIEST, isolation)
                    .await?
            }
        };
        if let StartOffset::Committed { group, .. } = start {
            starts.extend(self.committed_offsets(group).await?);
        }
        let positions = indexes.iter().map(|&index| {
            let id = (topic.to_owned(), index);
            let (Some(&next), Some(&stop)) = (starts.get(&id), ends.get(&id)) else {
                return Err(Error::Unavailable(format!(
                    "partition {index} of {topic} has no leader"
                )));
            };
            let next = if next < 0 { stop } else { next };
            Ok((index, Position { next, stop }))
        });
        positions.collect()
    }
}
