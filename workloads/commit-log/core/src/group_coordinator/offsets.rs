//! The group coordinator's handlers for Kafka's OffsetCommit and OffsetFetch. Offsets are written with `acks=all`, and become
//! visible once they are committed.

use std::collections::BTreeSet;

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, ProducerStamp};

use super::GroupCoordinator;
use super::records::{CommittedOffset, Offsets, append_as, await_commit, offset_records};
use crate::Millis;
use crate::clients::{Clients, RequestContext, RequestId};
use crate::dedup::dedup_by_key;
use crate::planted::planted;
use crate::replica_manager::ReplicaManager;

/// `offset.metadata.max.bytes`.
const MAX_METADATA_BYTES: usize = 4096;
/// Memory limit for the offsets of all groups. At the limit, existing offsets can still be updated.
const MAX_BYTES: usize = 64 << 20;
/// Estimated memory per group or offset, excluding its strings.
const OVERHEAD: usize = 128;

/// An OffsetCommit that waits for its records to be replicated.
pub struct DelayedCommit {
    call: RequestContext,
    pub group: String,
    offsets: Offsets,
    response: OffsetCommitResponse,
    /// The producer of a TxnOffsetCommit.
    transaction: Option<ProducerStamp>,
}

impl DelayedCommit {
    /// Drops the offsets of topics that were deleted while the commit waited.
    pub fn remove_topics(&mut self, deleted: &[String]) {
        self.offsets
            .retain(|(topic, _), _| !deleted.contains(topic));
    }

    fn respond(self, clients: &mut Clients) {
        if self.transaction.is_none() {
            return clients.respond_with::<OffsetCommitRequest>(&self.call, &self.response);
        }
        let response = TxnOffsetCommitResponse {
            throttle_ms: 0,
            topics: self.response.topics,
        };
        clients.respond_with::<TxnOffsetCommitRequest>(&self.call, &response);
    }
}

impl GroupCoordinator {
    /// Handles OffsetCommit. It responds once the offsets are committed.
    pub fn offset_commit(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: OffsetCommitRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<OffsetCommitResponse> {
        let allowed = self.may_commit(replicas, &request, now);
        let commit = self.prepare_commit(replicas, request, allowed, None, call, now);
        self.write_commit(replicas, clients, commit, now);
        None
    }

    /// Validates each offset of a request.
    pub(super) fn prepare_commit(
        &mut self,
        replicas: &ReplicaManager,
        request: OffsetCommitRequest,
        allowed: Result<(), ErrorCode>,
        transaction: Option<ProducerStamp>,
        call: &RequestContext,
        now: Millis,
    ) -> DelayedCommit {
        let mut offsets = Offsets::new();
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| {
                let index = partition.index;
                let topic_partition = (topic.name.clone(), index);
                let committed = allowed.and_then(|()| {
                    self.validate_commit(replicas, &request.group, &topic_partition, partition, now)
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
        DelayedCommit {
            call: call.clone(),
            group: request.group,
            offsets,
            response,
            transaction,
        }
    }

    /// Appends the valid offsets of a request.
    pub(super) fn write_commit(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        commit: DelayedCommit,
        now: Millis,
    ) {
        if commit.offsets.is_empty() {
            return commit.respond(clients);
        }
        let (group, request_id) = (&commit.group, commit.call.request_id);
        // An expiry during the replication would write its tombstones after these offsets.
        let mut active_at = self.group_active_at.get_mut(group);
        if planted!(ExpiryOvertakesCommit) {
            active_at = None;
        }
        if let Some(active_at) = active_at {
            *active_at = now;
        }
        let stamp = commit.transaction.unwrap_or(ProducerStamp::NONE);
        let waits = append_as(
            stamp,
            replicas,
            group,
            &offset_records(group, &commit.offsets),
            now,
        )
        .and_then(|end| await_commit(replicas, group, end, request_id, (0, 0)));
        for (partition, offset) in commit.offsets.iter().filter(|_| waits.is_ok()) {
            match commit.transaction {
                Some(_) => {
                    self.pending
                        .insert(stamp.producer, group, partition.clone(), offset.clone())
                }
                None => self.pending.supersede(group, partition),
            }
        }
        self.delayed_commits.insert(request_id, commit);
        if let Err(error) = waits {
            self.acknowledge_commit(clients, request_id, error);
        }
    }

    /// Handles OffsetFetch.
    pub fn offset_fetch(
        &self,
        replicas: &ReplicaManager,
        request: OffsetFetchRequest,
        call: &RequestContext,
    ) -> OffsetFetchResponse {
        let mut response = OffsetFetchResponse::default();
        if call.version < 2
            && let Err(error) = self.check_coordinator(replicas, &request.group)
        {
            // Version 1 has no top-level error, and an empty response would mean that nothing is committed.
            for TopicPartitions { name, partitions } in request.topics.into_iter().flatten() {
                let partitions = partitions
                    .into_iter()
                    .map(|index| OffsetFetchPartitionResult {
                        index,
                        error,
                        ..Default::default()
                    });
                response.topics.push(OffsetFetchTopicResult {
                    name,
                    partitions: partitions.collect(),
                });
            }
        } else if call.version < 8 {
            let found =
                self.fetch_offsets(replicas, request.group, request.topics, request.is_stable);
            (response.topics, response.error) = (found.topics, found.error);
        } else {
            let groups =
                dedup_by_key(request.groups, |requested| requested.group.clone()).into_iter();
            let groups = groups.map(|requested| {
                self.fetch_offsets(
                    replicas,
                    requested.group,
                    requested.topics,
                    request.is_stable,
                )
            });
            response.groups = groups.collect();
        }
        response
    }

    /// Recomputes the memory estimate, which deletions do not reduce.
    pub(super) fn recount_offset_bytes(&mut self) {
        let groups = self.offsets.iter().map(|(group, known)| {
            let each = known
                .iter()
                .map(|((topic, _), one)| offset_size(topic, &one.metadata));
            OVERHEAD + group.len() + each.sum::<usize>()
        });
        let pending = self
            .pending
            .iter()
            .map(|((group, (topic, _)), one)| group.len() + offset_size(topic, &one.metadata));
        self.offset_bytes = groups.chain(pending).sum();
    }

    pub(super) fn may_commit(
        &mut self,
        replicas: &ReplicaManager,
        request: &OffsetCommitRequest,
        now: Millis,
    ) -> Result<(), ErrorCode> {
        self.check_coordinator(replicas, &request.group)?;
        let OffsetCommitRequest {
            generation,
            member,
            instance,
            ..
        } = request;
        if let Some(group) = self.consumer_group(&request.group) {
            return group.may_commit(member, *generation);
        }
        match self.groups.get_mut(&request.group) {
            Some(group) => group.may_commit(*generation, member, instance.as_deref(), now),
            None if *generation < 0 => Ok(()),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    fn validate_commit(
        &mut self,
        replicas: &ReplicaManager,
        group: &str,
        topic_partition: &(String, i32),
        partition: CommitPartition,
        now: Millis,
    ) -> Result<CommittedOffset, ErrorCode> {
        let id = replicas
            .metadata()
            .partition_id(&topic_partition.0, topic_partition.1)?;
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
            topic_id: id.topic,
            ..CommittedOffset::default()
        })
    }

    /// Completes an OffsetCommit whose records have been replicated or have failed.
    pub(super) fn acknowledge_commit(
        &mut self,
        clients: &mut Clients,
        request_id: RequestId,
        error: ErrorCode,
    ) {
        let Some(mut waiting) = self.delayed_commits.remove(&request_id) else {
            return;
        };
        if error == ErrorCode::NONE {
            if waiting.transaction.is_none() && !waiting.offsets.is_empty() {
                self.offsets
                    .entry(std::mem::take(&mut waiting.group))
                    .or_default()
                    .append(&mut waiting.offsets);
            }
        } else {
            let partitions = waiting
                .response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            let error = match error {
                ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::NOT_COORDINATOR,
                ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::INVALID_TXN_STATE => error,
                _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            };
            partitions.for_each(|partition| partition.error = error);
        }
        waiting.respond(clients);
    }

    fn fetch_offsets(
        &self,
        replicas: &ReplicaManager,
        group: String,
        topics: Option<Vec<TopicPartitions>>,
        is_stable: bool,
    ) -> OffsetFetchGroupResult {
        if let Err(error) = self.check_coordinator(replicas, &group) {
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
                    let key = (topic.name.clone(), *index);
                    if is_stable && self.pending.contains(&group, &key) {
                        return Some(OffsetFetchPartitionResult {
                            index: *index,
                            metadata: Some(String::new()),
                            error: ErrorCode::UNSTABLE_OFFSET_COMMIT,
                            ..OffsetFetchPartitionResult::default()
                        });
                    }
                    let known = offsets.get_key_value(&key);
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

/// The estimated memory use of one offset.
fn offset_size(topic: &str, metadata: &str) -> usize {
    OVERHEAD + topic.len() + metadata.len()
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
