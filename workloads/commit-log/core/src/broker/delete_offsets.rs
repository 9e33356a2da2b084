//! DeleteGroups, OffsetDelete and offset expiry. Offsets are deleted by writing tombstones to the offsets topic. Deleting a topic
//! also deletes its offsets, so that a new topic of the same name starts clean.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::Broker;
use super::dispatch::{Serve, dedup_by_key};
use super::offsets::{PartitionSet, TOPIC, partition_for, tombstones};
use crate::Millis;
use crate::clients::{RequestContext, RequestId};
use crate::cluster::ClusterMetadata;
use crate::partition::{Acks, ResponseSlot};

/// `offsets.retention.minutes`: an empty group's offsets expire after a week without a commit, as in Kafka.
pub const OFFSETS_RETENTION: Millis = 7 * 24 * 3600 * 1000;

/// The callback that receives each group's result.
type Callback = Box<dyn FnOnce(&mut Broker, Vec<ErrorCode>) + Send>;

/// A deletion that waits for its tombstones to commit.
pub struct DelayedOffsetDelete {
    groups: Vec<(String, PartitionSet)>,
    results: Vec<ErrorCode>,
    /// The number of groups whose tombstones are not committed yet.
    pending: usize,
    then: Callback,
}

impl Serve for DeleteGroupsRequest {
    fn serve(
        mut self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<DeleteGroupsResponse> {
        self.groups = dedup_by_key(self.groups, String::clone);
        let validated = self
            .groups
            .iter()
            .map(|group| broker.deletable_offsets(group));
        let validated: Vec<_> = validated.collect();
        let groups = self.groups.iter().zip(&validated);
        let groups = groups.filter_map(|(group, topic_partitions)| {
            let topic_partitions = topic_partitions.as_ref().ok()?;
            Some((group.clone(), topic_partitions.clone()))
        });
        let groups = groups.collect();
        let (call, request_id) = (call.clone(), call.request_id);
        let then = move |broker: &mut Broker, result: Vec<ErrorCode>| {
            let mut result = result.into_iter();
            let groups = self.groups.into_iter().zip(validated);
            let groups = groups.map(|(group, validated)| DeletedGroup {
                group,
                error: match validated {
                    Ok(_) => result.next().unwrap_or_default(),
                    Err(error) => error,
                },
            });
            let response = DeleteGroupsResponse {
                throttle_ms: 0,
                groups: groups.collect(),
            };
            broker.respond::<Self>(&call, &response);
        };
        broker.delete_offsets(request_id, groups, Box::new(then), now);
        None
    }
}

impl Serve for OffsetDeleteRequest {
    fn serve(
        self,
        broker: &mut Broker,
        call: &RequestContext,
        now: Millis,
    ) -> Option<OffsetDeleteResponse> {
        let is_known = broker.check_coordinator(&self.group).and_then(|()| {
            let knows =
                broker.groups.contains_key(&self.group) || broker.offsets.contains_key(&self.group);
            knows.then_some(()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
        });
        if let Err(error) = is_known {
            return Some(OffsetDeleteResponse {
                error,
                ..OffsetDeleteResponse::default()
            });
        }
        let mut topic_partitions = PartitionSet::new();
        let topics = self.topics.into_iter().map(|topic| {
            let group = broker.groups.get(&self.group);
            let is_read = group.is_some_and(|group| group.is_subscribed_to(&topic.name));
            let partitions = topic.partitions.iter().map(|index| CommittedPartition {
                index: *index,
                error: match is_read {
                    true => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
                    false => ErrorCode::NONE,
                },
            });
            let partitions = partitions.collect();
            if !is_read {
                let indices = topic.partitions.into_iter();
                topic_partitions.extend(indices.map(|index| (topic.name.clone(), index)));
            }
            CommittedTopic {
                partitions,
                name: topic.name,
            }
        });
        let topics: Vec<_> = topics.collect();
        let known = broker.offsets.get(&self.group);
        topic_partitions.retain(|target| known.is_some_and(|known| known.contains_key(target)));
        let (call, request_id) = (call.clone(), call.request_id);
        let then = move |broker: &mut Broker, result: Vec<ErrorCode>| {
            let response = OffsetDeleteResponse {
                error: result.first().copied().unwrap_or_default(),
                throttle_ms: 0,
                topics,
            };
            broker.respond::<Self>(&call, &response);
        };
        broker.delete_offsets(
            request_id,
            vec![(self.group, topic_partitions)],
            Box::new(then),
            now,
        );
        None
    }
}

impl Broker {
    /// The partitions for which a group has offsets, if the group may be deleted.
    fn deletable_offsets(&self, group: &str) -> Result<PartitionSet, ErrorCode> {
        self.check_coordinator(group)?;
        // A group whose last member has just left stays in the map until the next tick.
        if self.groups.get(group).is_some_and(|one| !one.is_empty()) {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        let known = self.offsets.get(group);
        let known = known.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        Ok(known.keys().cloned().collect())
    }

    /// Writes tombstones for these offsets. `then` gets each group's result once all have committed or failed.
    fn delete_offsets(
        &mut self,
        request_id: RequestId,
        groups: Vec<(String, PartitionSet)>,
        then: Callback,
        now: Millis,
    ) {
        let requested = groups.iter().enumerate();
        let requested = requested.filter(|(_, (_, topic_partitions))| !topic_partitions.is_empty());
        let requested = requested.map(|(at, (group, topic_partitions))| {
            (
                at,
                partition_for(group),
                tombstones(group, topic_partitions),
            )
        });
        let requested: Vec<_> = requested.collect();
        let waiting = DelayedOffsetDelete {
            results: vec![ErrorCode::NONE; groups.len()],
            groups,
            pending: requested.len(),
            then,
        };
        if waiting.pending == 0 {
            return (waiting.then)(self, waiting.results);
        }
        self.delayed_offset_deletes.insert(request_id, waiting);
        for (at, index, records) in requested {
            let appended = self.append_offsets(index, &records, now);
            let waits = appended.and_then(|(_, end)| {
                let (_, partition) = self.partition(TOPIC, index)?;
                partition.delay_until_acked(end, Acks::All, request_id, (0, at));
                Ok(())
            });
            if let Err(error) = waits {
                self.acknowledge_offset_delete(request_id, (0, at), error);
            }
        }
    }

    /// Handles the commit or failure of one group's tombstones.
    pub(super) fn acknowledge_offset_delete(
        &mut self,
        request_id: RequestId,
        target: ResponseSlot,
        error: ErrorCode,
    ) {
        let Some(waiting) = self.delayed_offset_deletes.get_mut(&request_id) else {
            return;
        };
        waiting.pending -= 1;
        if let Some(result) = waiting.results.get_mut(target.1) {
            *result = match error {
                ErrorCode::NONE => ErrorCode::NONE,
                ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::NOT_COORDINATOR,
                _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            };
        }
        if error == ErrorCode::NONE
            && let Some((group, topic_partitions)) = waiting.groups.get(target.1)
            && let Some(known) = self.offsets.get_mut(group)
        {
            known.retain(|target, _| !topic_partitions.contains(target));
            if known.is_empty() {
                self.offsets.remove(group);
            }
        }
        if waiting.pending == 0
            && let Some(waiting) = self.delayed_offset_deletes.remove(&request_id)
        {
            (waiting.then)(self, waiting.results);
        }
    }

    /// Deletes the offsets of topics that were deleted or recreated.
    pub(super) fn delete_offsets_of_deleted_topics(
        &mut self,
        before: &ClusterMetadata,
        now: Millis,
    ) {
        let topics = &self.lifecycle.metadata.topics;
        let is_same = |name: &String, id| topics.get(name).is_some_and(|topic| topic.id == id);
        let gone = before.topics.iter();
        let gone = gone.filter(|(name, topic)| !is_same(name, topic.id));
        let gone: Vec<_> = gone.map(|(name, _)| name.clone()).collect();
        if gone.is_empty() {
            return;
        }
        self.remove_offsets(|_, (topic, _)| gone.contains(topic), now);
    }

    /// Expires the offsets of inactive groups; console consumers and tests leave a new group on every run. The period restarts
    /// when a new coordinator loads the group.
    pub(super) fn expire_offsets(&mut self, now: Millis) {
        self.group_active_at
            .retain(|group, _| self.offsets.contains_key(group));
        for (group, known) in &self.offsets {
            let active_at = self.group_active_at.entry(group.clone()).or_insert(now);
            let committed = known.values().map(|committed| committed.time).max();
            *active_at = match self.groups.contains_key(group) {
                true => now,
                false => committed.max(Some(*active_at)).unwrap_or(now),
            };
        }
        let expired = self.group_active_at.iter();
        let expired = expired.filter(|(_, active_at)| **active_at < now - OFFSETS_RETENTION);
        let expired: BTreeSet<_> = expired.map(|(group, _)| group.clone()).collect();
        if !expired.is_empty() {
            self.remove_offsets(|group, _| expired.contains(group), now);
        }
    }

    /// Removes offsets from memory at once and writes their tombstones without waiting.
    fn remove_offsets(
        &mut self,
        should_remove: impl Fn(&String, &(String, i32)) -> bool,
        now: Millis,
    ) {
        let mut forgotten = Vec::new();
        self.offsets.retain(|group, known| {
            let topic_partitions = known.extract_if(.., |target, _| should_remove(group, target));
            let topic_partitions: PartitionSet =
                topic_partitions.map(|(target, _)| target).collect();
            if !topic_partitions.is_empty() {
                forgotten.push((partition_for(group), tombstones(group, &topic_partitions)));
            }
            !known.is_empty()
        });
        for (index, records) in forgotten {
            // If the write fails, the next coordinator to load these offsets removes them again.
            let _ = self.append_offsets(index, &records, now);
        }
    }
}
