//! OffsetCommit and OffsetFetch. Offsets are stored in the compacted `__consumer_offsets` topic, in Kafka's format and with
//! `acks=all`. The leader of a partition coordinates its groups, and serves them only after it has loaded the partition.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{
    Batch, DecodeError, ErrorCode, NewRecord, ProducerStamp, Reader, Record, Value, Version,
    Writer, build_batch,
};

use super::dispatch::{Serve, dedup_by_key};
use super::topics::TopicSpec;
use super::{Broker, PartitionId, group_store};
use crate::clients::{RequestContext, RequestId};
use crate::cluster::Command;
use crate::partition::{Acks, Partition};
use crate::planted::planted;
use crate::{Millis, Offset};

/// The offsets topic.
pub const TOPIC: &str = "__consumer_offsets";
/// `offsets.topic.num.partitions`. Groups are hashed onto it, so it must never change.
pub const PARTITIONS: i32 = 8;
/// The topic's `segment.bytes`.
const SEGMENT_BYTES: &str = "4194304";
/// The topic's `max.message.bytes`: unlimited, so that any group's records fit.
const MAX_MESSAGE_BYTES: &str = "2147483647";
/// `offset.metadata.max.bytes`.
const MAX_METADATA_BYTES: usize = 4096;
/// Memory limit for the offsets of all groups. At the limit, existing offsets can still be updated.
const MAX_BYTES: usize = 64 << 20;
/// Estimated memory per group or offset, excluding its strings.
const OVERHEAD: usize = 128;
/// Bytes per read.
const LOAD_CHUNK_BYTES: usize = 1 << 20;
/// Keys and values use the non-flexible encoding.
const FORMAT: Version = Version::new(0, 1);

quorate_kafka::message! {
    /// Kafka's `OffsetCommitKey`.
    struct OffsetCommitKey {
        /// The key version. 0 and 1 mark an offset commit.
        format: i16 = 1,
        /// The group id.
        group: String,
        /// The topic name.
        topic: String,
        /// The partition index.
        partition: i32,
    }

    /// A committed offset: Kafka's `OffsetCommitValue`.
    struct CommittedOffset {
        /// The schema version.
        format: i16 = 3,
        /// The next offset to consume.
        offset: i64,
        /// The leader epoch of the last consumed record.
        leader_epoch: i32,
        /// The client's metadata.
        metadata: String,
        /// The commit timestamp.
        time: i64,
    }
}

/// A group's committed offsets, by topic and partition.
pub type Offsets = BTreeMap<(String, i32), CommittedOffset>;

/// A set of topic names and partition indexes.
pub type PartitionSet = BTreeSet<(String, i32)>;

/// An encoded key and value. A value of `None` is a tombstone.
pub type Encoded = (Vec<u8>, Option<Vec<u8>>);

/// An OffsetCommit that waits for its records to be replicated.
pub struct DelayedCommit {
    call: RequestContext,
    group: String,
    offsets: Offsets,
    response: OffsetCommitResponse,
}

impl Serve for OffsetCommitRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<OffsetCommitResponse> {
        let allowed = broker.may_commit(&self, now);
        let mut offsets = Offsets::new();
        let topics = self.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| {
                let index = partition.index;
                let topic_partition = (topic.name.clone(), index);
                let committed = allowed.and_then(|()| {
                    broker.validate_commit(&self.group, &topic_partition, partition, now)
                });
                let error = committed.as_ref().err().copied().unwrap_or_default();
                offsets.extend(committed.map(|committed| (topic_partition, committed)));
                CommittedPartition { index, error }
            });
            CommittedTopic {
                partitions: partitions.collect(),
                name: topic.name.clone(),
            }
        });
        let response = OffsetCommitResponse {
            throttle_ms: 0,
            topics: topics.collect(),
        };
        if offsets.is_empty() {
            return Some(response);
        }
        let waiting = DelayedCommit {
            call: call.clone(),
            group: self.group,
            offsets,
            response,
        };
        broker.commit(waiting, now);
        None
    }
}

impl Serve for OffsetFetchRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        _: Millis,
    ) -> Option<OffsetFetchResponse> {
        let mut response = OffsetFetchResponse::default();
        if call.version < 8 {
            let found = broker.fetch_offsets(self.group, self.topics);
            (response.topics, response.error) = (found.topics, found.error);
        } else {
            let groups = dedup_by_key(self.groups, |requested| requested.group.clone()).into_iter();
            let groups =
                groups.map(|requested| broker.fetch_offsets(requested.group, requested.topics));
            response.groups = groups.collect();
        }
        Some(response)
    }
}

impl Broker {
    /// The command that creates the offsets topic.
    pub(super) fn create_offsets_topic_command(&mut self) -> Command {
        self.create_topic_command(TopicSpec {
            partitions: Some(PARTITIONS),
            settings: settings(),
            ..TopicSpec::named(TOPIC.into())
        })
    }

    /// Checks that this broker is a group's coordinator and has loaded it.
    pub(super) fn check_coordinator(&self, group: &str) -> Result<(), ErrorCode> {
        let id = self.partition_id(TOPIC, partition_for(group));
        let partition = id.ok().and_then(|id| self.partitions.get(&id));
        let partition = partition.ok_or(ErrorCode::NOT_COORDINATOR)?;
        let leads = partition.epoch();
        leads.map_err(|_| ErrorCode::NOT_COORDINATOR)?;
        let log = partition.log();
        log.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        match self.loaded.contains_key(&partition_for(group)) || planted!(OffsetsBeforeLoaded) {
            true => Ok(()),
            false => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        }
    }

    /// Loads an offsets partition once this broker leads it and the high watermark covers all earlier epochs. Unloads it when the
    /// leader epoch changes.
    pub(super) fn update_coordinator(&mut self, id: PartitionId, now: Millis) {
        if self.partition_id(TOPIC, id.index) != Ok(id) {
            return;
        }
        let partition = self.partitions.get(&id);
        let epoch = partition.and_then(|partition| partition.epoch().ok());
        let served = epoch.map(|epoch| (id, epoch));
        if self.loaded.get(&id.index).copied() == served {
            return;
        }
        if self.loaded.remove(&id.index).is_some() {
            self.offsets
                .retain(|group, _| partition_for(group) != id.index);
            self.unload_groups(|group| partition_for(group) == id.index);
        }
        if is_loadable(self.partitions.get(&id))
            && let Some(served) = served
        {
            self.load_offsets(id, now);
            self.loaded.insert(id.index, served);
        }
    }

    /// Replays an offsets partition.
    fn load_offsets(&mut self, id: PartitionId, now: Millis) {
        let log = self.partitions.get(&id).and_then(|one| one.log().ok());
        let mut next = log.map_or(0, crate::log::Log::start_offset);
        // A read error takes the partition offline, and its groups with it.
        while let Some(partition) = self.partitions.get_mut(&id)
            && let Ok(bytes) = partition.read(next, LOAD_CHUNK_BYTES, true)
            && let Some(end) = self.load(&bytes, now)
        {
            next = end;
        }
        // Topics may have been deleted while these groups had no coordinator.
        let topics = &self.lifecycle.metadata.topics;
        self.offsets.retain(|group, known| {
            if partition_for(group) == id.index {
                known.retain(|(topic, _), _| topics.contains_key(topic));
            }
            !known.is_empty()
        });
        self.recount_offset_bytes();
    }

    /// Recomputes the memory estimate, which deletions do not reduce.
    pub(super) fn recount_offset_bytes(&mut self) {
        let groups = self.offsets.iter().map(|(group, known)| {
            let each = known
                .iter()
                .map(|((topic, _), one)| offset_size(topic, &one.metadata));
            OVERHEAD + group.len() + each.sum::<usize>()
        });
        self.offset_bytes = groups.sum();
    }

    /// Replays batches. Returns the offset after the last one, if there is any.
    fn load(&mut self, mut bytes: &[u8], now: Millis) -> Option<Offset> {
        let mut end = None;
        while let Ok(batch) = Batch::parse(bytes) {
            for record in batch.records().map_while(Result::ok) {
                // Records with unknown keys are skipped.
                let _ = match record.key.and_then(|key| decode(key).ok()) {
                    Some(group_store::KEY_VERSION) => self.load_group(&record, now),
                    _ => self.load_record(&record),
                };
            }
            end = Some(batch.header.last_offset() + 1);
            bytes = &bytes[batch.bytes.len()..];
        }
        end
    }

    fn load_record(&mut self, record: &Record<'_>) -> Result<(), DecodeError> {
        let key: OffsetCommitKey = decode(record.key.unwrap_or_default())?;
        let topic_partition = (key.topic, key.partition);
        let offsets = self.offsets.entry(key.group).or_default();
        match record.value {
            Some(value) => drop(offsets.insert(topic_partition, decode(value)?)),
            None => drop(offsets.remove(&topic_partition)),
        }
        Ok(())
    }

    fn may_commit(&mut self, request: &OffsetCommitRequest, now: Millis) -> Result<(), ErrorCode> {
        self.check_coordinator(&request.group)?;
        let OffsetCommitRequest {
            generation,
            member,
            instance,
            ..
        } = request;
        match self.groups.get_mut(&request.group) {
            Some(group) => group.may_commit(*generation, member, instance.as_deref(), now),
            None if *generation < 0 => Ok(()),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    fn validate_commit(
        &mut self,
        group: &str,
        topic_partition: &(String, i32),
        partition: CommitPartition,
        now: Millis,
    ) -> Result<CommittedOffset, ErrorCode> {
        self.partition_id(&topic_partition.0, topic_partition.1)?;
        let metadata = partition.metadata.unwrap_or_default();
        if metadata.len() > MAX_METADATA_BYTES {
            return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
        }
        let more = match self
            .offsets
            .get(group)
            .map(|known| known.get(topic_partition))
        {
            Some(Some(known)) => metadata.len().saturating_sub(known.metadata.len()),
            Some(None) => offset_size(&topic_partition.0, &metadata),
            None => offset_size(&topic_partition.0, &metadata) + OVERHEAD + group.len(),
        };
        if more > 0 && self.offset_bytes + more > MAX_BYTES {
            return Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
        }
        self.offset_bytes += more;
        Ok(CommittedOffset {
            offset: partition.offset,
            leader_epoch: partition.leader_epoch,
            metadata,
            time: now,
            ..CommittedOffset::default()
        })
    }

    /// Appends offsets. They become visible once they are replicated.
    fn commit(&mut self, waiting: DelayedCommit, now: Millis) {
        let (request_id, index) = (waiting.call.request_id, partition_for(&waiting.group));
        let records: Vec<_> = records(&waiting.group, &waiting.offsets).collect();
        self.delayed_commits.insert(request_id, waiting);
        let appended = self.append_offsets(index, &records, now);
        let waits = appended.and_then(|(_, end)| {
            let (_, partition) = self.partition(TOPIC, index)?;
            partition.delay_until_acked(end, Acks::All, request_id, (0, 0));
            Ok(())
        });
        if let Err(error) = waits {
            self.acknowledge_commit(request_id, error);
        }
    }

    /// Appends records to an offsets partition. Returns their base offset and end offset.
    pub(super) fn append_offsets(
        &mut self,
        index: i32,
        records: &[Encoded],
        now: Millis,
    ) -> Result<(Offset, Offset), ErrorCode> {
        let records = records.iter().map(|(key, value)| NewRecord {
            timestamp: now,
            key: Some(key),
            value: value.as_deref(),
        });
        let batch = build_batch(&records.collect::<Vec<_>>(), ProducerStamp::NONE);
        let (id, partition) = self.partition(TOPIC, index)?;
        let appended = partition.append(&batch, Acks::All, now);
        self.on_append(id);
        appended
    }

    /// Completes an OffsetCommit whose records have been replicated or have failed.
    pub(super) fn acknowledge_commit(&mut self, request_id: RequestId, error: ErrorCode) {
        let Some(mut waiting) = self.delayed_commits.remove(&request_id) else {
            return;
        };
        if error == ErrorCode::NONE {
            self.offsets
                .entry(waiting.group)
                .or_default()
                .append(&mut waiting.offsets);
        } else {
            let partitions = waiting
                .response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            let error = match error {
                ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::NOT_COORDINATOR,
                _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            };
            partitions.for_each(|partition| partition.error = error);
        }
        self.respond::<OffsetCommitRequest>(&waiting.call, &waiting.response);
    }

    fn fetch_offsets(
        &mut self,
        group: String,
        topics: Option<Vec<TopicPartitions>>,
    ) -> OffsetFetchGroupResult {
        if let Err(error) = self.check_coordinator(&group) {
            return OffsetFetchGroupResult {
                group,
                topics: Vec::new(),
                error,
            };
        }
        let none = Offsets::new();
        let offsets = self.offsets.get(&group).unwrap_or(&none);
        let mut seen = BTreeSet::new();
        let topics = topics
            .unwrap_or_else(|| all(offsets))
            .into_iter()
            .map(|topic| {
                let partitions = topic.partitions.iter().filter_map(|index| {
                    let known = offsets.get_key_value(&(topic.name.clone(), *index));
                    // Drop duplicates, because the metadata may be large.
                    if known.is_some_and(|(topic_partition, _)| !seen.insert(topic_partition)) {
                        return None;
                    }
                    let known = known.map(|(_, known)| known);
                    Some(OffsetFetchPartitionResult {
                        index: *index,
                        offset: known.map_or(-1, |known| known.offset),
                        leader_epoch: known.map_or(-1, |known| known.leader_epoch),
                        metadata: Some(
                            known.map_or_else(String::new, |known| known.metadata.clone()),
                        ),
                        error: ErrorCode::NONE,
                    })
                });
                OffsetFetchTopicResult {
                    partitions: partitions.collect(),
                    name: topic.name.clone(),
                }
            });
        OffsetFetchGroupResult {
            topics: topics.collect(),
            group,
            error: ErrorCode::NONE,
        }
    }
}

/// The configs of the offsets topic.
pub fn settings() -> Vec<ConfigEntry> {
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", SEGMENT_BYTES),
        ("max.message.bytes", MAX_MESSAGE_BYTES),
    ];
    let settings = settings.map(|(name, value)| ConfigEntry {
        name: name.into(),
        value: Some(value.into()),
    });
    settings.into()
}

/// The estimated memory use of one offset.
fn offset_size(topic: &str, metadata: &str) -> usize {
    OVERHEAD + topic.len() + metadata.len()
}

fn is_loadable(partition: Option<&Partition>) -> bool {
    partition.is_some_and(Partition::has_committed_previous_epochs)
}

/// Encodes a group's offsets as records.
fn records<'o>(group: &'o str, offsets: &'o Offsets) -> impl Iterator<Item = Encoded> + 'o {
    let records = offsets.iter();
    records.map(move |(topic_partition, committed)| {
        (key(group, topic_partition), Some(encode(committed)))
    })
}

/// The tombstones for a group's offsets in these partitions.
pub fn tombstones(group: &str, places: &PartitionSet) -> Vec<Encoded> {
    places
        .iter()
        .map(|topic_partition| (key(group, topic_partition), None))
        .collect()
}

fn key(group: &str, (topic, partition): &(String, i32)) -> Vec<u8> {
    encode(&OffsetCommitKey {
        group: group.to_owned(),
        topic: topic.clone(),
        partition: *partition,
        ..OffsetCommitKey::default()
    })
}

/// All partitions with a committed offset.
fn all(offsets: &Offsets) -> Vec<TopicPartitions> {
    let mut topics: Vec<TopicPartitions> = Vec::new();
    for (name, partition) in offsets.keys() {
        match topics.last_mut().filter(|last| last.name == *name) {
            Some(last) => last.partitions.push(*partition),
            None => topics.push(TopicPartitions {
                name: name.clone(),
                partitions: vec![*partition],
            }),
        }
    }
    topics
}

/// The offsets partition of a group, using Kafka's hash.
pub fn partition_for(group: &str) -> i32 {
    let units = group.encode_utf16();
    let hash = units.fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(unit.into())
    });
    (hash & i32::MAX) % PARTITIONS
}

/// Encodes the key or value of a record.
pub fn encode(value: &impl Value) -> Vec<u8> {
    let mut writer = Writer::default();
    value.write(&mut writer, FORMAT);
    writer.content()
}

/// Decodes the key or value of a record.
pub fn decode<T: Value>(bytes: &[u8]) -> Result<T, DecodeError> {
    let mut reader = Reader::new(Bytes::copy_from_slice(bytes), bytes.len());
    T::read(&mut reader, FORMAT)
}
