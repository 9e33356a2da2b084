//! The offsets of logs and of consumer groups.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use crate::client::{Client, Partition, by_topic};
use crate::error::{Result, check, check_partition};

/// An offset for each of some partitions.
pub type Offsets = BTreeMap<Partition, i64>;

impl Client {
    /// The offsets at a time or at a [`ListOffsetsPartition`] constant. A partition whose leader is
    /// unknown or has moved is omitted. The offset is -1 if no record is that recent.
    pub async fn list_offsets(
        &self,
        topics: &[MetadataTopic],
        timestamp: i64,
        isolation: i8,
    ) -> Result<Offsets> {
        let mut by_leader = BTreeMap::<i32, Vec<_>>::new();
        for topic in topics {
            for partition in topic.partitions.iter().filter(|it| it.leader >= 0) {
                let wanted = ListOffsetsPartition {
                    index: partition.index,
                    timestamp,
                    ..ListOffsetsPartition::default()
                };
                by_leader
                    .entry(partition.leader)
                    .or_default()
                    .push((topic.name.as_str(), wanted));
            }
        }
        let mut found = Offsets::new();
        for (leader, wanted) in by_leader {
            let request = ListOffsetsRequest {
                topics: by_topic(wanted.into_iter())
                    .map(|(name, partitions)| ListOffsetsTopic { name, partitions })
                    .collect(),
                isolation,
                ..ListOffsetsRequest::default()
            };
            for topic in self.request(leader, 6, &request).await?.topics {
                let known = topic
                    .partitions
                    .iter()
                    .filter(|it| it.error == ErrorCode::NONE);
                found.extend(known.map(|it| ((topic.name.clone(), it.index), it.offset)));
            }
        }
        Ok(found)
    }

    /// The offsets that a group has committed.
    pub async fn committed_offsets(&self, group: &str) -> Result<Offsets> {
        let coordinator = self
            .coordinator(FindCoordinatorRequest::GROUP, group)
            .await?;
        let request = OffsetFetchRequest {
            group: group.into(),
            ..OffsetFetchRequest::default()
        };
        let response = self.request_at(&coordinator, 7, &request).await?;
        check(response.error, "group", group)?;
        let mut found = Offsets::new();
        for topic in response.topics {
            for partition in topic.partitions {
                check_partition(partition.error, &topic.name, partition.index)?;
                if partition.offset >= 0 {
                    found.insert((topic.name.clone(), partition.index), partition.offset);
                }
            }
        }
        Ok(found)
    }

    /// Commits offsets for a group that has no members.
    pub async fn commit_offsets(&self, group: &str, offsets: &Offsets) -> Result<()> {
        let coordinator = self
            .coordinator(FindCoordinatorRequest::GROUP, group)
            .await?;
        let response = self
            .request_at(&coordinator, 8, &commit_request(group, offsets))
            .await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|it| check(it.error, "group", group))
    }
}

fn commit_request(group: &str, offsets: &Offsets) -> OffsetCommitRequest {
    let partitions = offsets.iter().map(|(&(ref topic, index), &offset)| {
        (
            topic.as_str(),
            CommitPartition {
                index,
                offset,
                ..CommitPartition::default()
            },
        )
    });
    OffsetCommitRequest {
        group: group.into(),
        topics: by_topic(partitions)
            .map(|(name, partitions)| CommitTopic { name, partitions })
            .collect(),
        ..OffsetCommitRequest::default()
    }
}
