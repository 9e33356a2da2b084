//! Read-only access to records and groups, for the HTTP API. Any replica serves the records that it knows to be committed. The
//! coordinator describes a group.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quorate_kafka::{Batch, ErrorCode, Record, assigned_partitions};

use super::{Broker, offsets};
use crate::Offset;
use crate::cluster::PartitionState;
use crate::partition::Partition;

/// A batch that decompresses to more than this is not shown.
const MAX_DECOMPRESSED_BYTES: usize = 16 << 20;

/// A page of batches from a partition.
#[derive(Debug)]
pub struct RecordPage {
    /// The partition's committed offset range.
    pub committed: Range<Offset>,
    from: Offset,
    batches: Vec<Bytes>,
}

/// The result of iterating over a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageEnd {
    /// The offset to continue from.
    pub next: Offset,
    /// The number of records skipped because they cannot be decompressed.
    pub unreadable: usize,
}

/// The state and offsets of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOverview {
    /// The group state, by its Kafka name.
    pub state: String,
    /// The number of members.
    pub members: usize,
    /// The assigned or committed partitions, by topic and index.
    pub partitions: BTreeMap<(String, i32), ConsumerPosition>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerPosition {
    /// The committed offset, if any.
    pub committed: Option<Offset>,
    /// The end of the committed records, if this broker has a replica.
    pub end: Option<Offset>,
    /// The assigned member's client id and host.
    pub reader: Option<String>,
}

impl RecordPage {
    /// Visits the records until `takes` returns false.
    pub fn records(&self, mut takes: impl FnMut(&Record<'_>) -> bool) -> PageEnd {
        let mut page_end = PageEnd {
            next: self.from,
            unreadable: 0,
        };
        for batch in self
            .batches
            .iter()
            .flat_map(|batches| iter_batches(batches))
        {
            let mut left = None;
            let is_read = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
                let is_wanted = left.is_none() && record.offset >= self.from;
                if is_wanted && !takes(record) {
                    left = Some(record.offset);
                }
            });
            if let Some(left) = left {
                page_end.next = left;
                return page_end;
            }
            if !is_read {
                page_end.unreadable += batch.header.count as usize;
            }
            page_end.next = batch.header.last_offset() + 1;
        }
        page_end
    }
}

impl Broker {
    /// The committed offset range of a local replica.
    pub fn committed_range(&self, topic: &str, index: i32) -> Option<Range<Offset>> {
        let id = self.partition_id(topic, index).ok()?;
        self.partitions.get(&id)?.committed_range().ok()
    }

    /// Reads batches that cover `offsets` offsets, up to about `bytes`. Starts at `from`, or else reads the last records.
    ///
    /// # Errors
    /// The partition does not exist, has no replica here, or cannot be read.
    pub fn browse(
        &mut self,
        topic: &str,
        index: i32,
        from: Option<Offset>,
        offsets: Offset,
        bytes: usize,
    ) -> Result<RecordPage, ErrorCode> {
        let (_, partition) = self.partition(topic, index)?;
        let there = partition.committed_range()?;
        let from = from.unwrap_or(there.end.saturating_sub(offsets));
        let from = from.clamp(there.start, there.end);
        let end = from.saturating_add(offsets).min(there.end);
        let batches = read(partition, from..end, bytes)?;
        Ok(RecordPage {
            committed: there,
            from,
            batches,
        })
    }

    /// The groups that this broker coordinates.
    pub fn groups(&self) -> Vec<String> {
        let known = self.known_groups().into_iter();
        known.map(|(name, _)| name.to_owned()).collect()
    }

    /// The state and offsets of a group.
    ///
    /// # Errors
    /// This broker is not its coordinator, or the group does not exist.
    pub fn group_overview(&self, name: &str) -> Result<GroupOverview, ErrorCode> {
        self.check_coordinator(name)?;
        let known = self.offsets.get(name);
        if known.is_none() && !self.groups.contains_key(name) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        let described = self.describe_group(name.to_owned());
        let mut partitions = BTreeMap::<_, ConsumerPosition>::new();
        for (topic_partition, committed) in known.into_iter().flatten() {
            let partition = partitions.entry(topic_partition.clone()).or_default();
            partition.committed = Some(committed.offset);
        }
        for member in &described.members {
            for topic_partition in assigned_partitions(&member.assignment) {
                let reader = format!("{} at {}", member.client, member.host);
                partitions.entry(topic_partition).or_default().reader = Some(reader);
            }
        }
        for ((topic, index), partition) in &mut partitions {
            partition.end = self.committed_range(topic, *index).map(|there| there.end);
        }
        Ok(GroupOverview {
            state: described.state,
            members: described.members.len(),
            partitions,
        })
    }

    /// The host of a group's coordinator.
    pub fn coordinator_host(&self, group: &str) -> Option<&str> {
        let (_, member) = self.coordinator(group).ok()?;
        Some(&member.host)
    }

    /// The hosts of the other group coordinators.
    pub fn other_coordinator_hosts(&self) -> BTreeSet<&str> {
        let state = &self.lifecycle.metadata;
        let topic = state.topics.get(offsets::TOPIC);
        let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
        let is_other =
            |leader: &i32| ![PartitionState::NO_LEADER, self.settings.broker].contains(leader);
        let leaders = partitions
            .map(|partition_state| partition_state.leader)
            .filter(is_other);
        let hosts = leaders.filter_map(|leader| Some(&*state.brokers.get(&leader)?.host));
        hosts.collect()
    }
}

/// Reads batches that cover these offsets, and possibly more. It loops because one read stays within a segment.
fn read(
    partition: &mut Partition,
    mut offsets: Range<Offset>,
    mut bytes: usize,
) -> Result<Vec<Bytes>, ErrorCode> {
    let mut batches = Vec::new();
    while !offsets.is_empty() && bytes > 0 {
        let read = partition.read_committed(offsets.start, bytes)?;
        let Some(last) = iter_batches(&read).last() else {
            break;
        };
        offsets.start = last.header.last_offset() + 1;
        bytes = bytes.saturating_sub(read.len());
        batches.push(read);
    }
    Ok(batches)
}

/// Iterates over consecutive batches.
fn iter_batches(mut batches: &[u8]) -> impl Iterator<Item = Batch<'_>> {
    std::iter::from_fn(move || {
        let batch = Batch::parse(batches).ok()?;
        batches = &batches[batch.bytes.len()..];
        Some(batch)
    })
}
