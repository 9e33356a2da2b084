//! The group coordinator's handlers for Kafka's DeleteGroups and OffsetDelete, and offset expiry. Offsets are deleted by writing
//! tombstones to the offsets topic. Deleting a topic also deletes its offsets, so that a new topic of the same name starts clean.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::GroupCoordinator;
use super::records::{PartitionSet, append, await_commit, tombstones};
use crate::Millis;
use crate::clients::{Clients, RequestContext, RequestId};
use crate::cluster::ClusterMetadata;
use crate::dedup::dedup_by_key;
use crate::partition::ResponseSlot;
use crate::planted::planted;
use crate::replica_manager::ReplicaManager;

/// The callback that receives each group's result.
type Callback = Box<dyn FnOnce(&mut Clients, Vec<ErrorCode>) + Send>;

/// A deletion that waits for its tombstones to commit.
pub struct DelayedOffsetDelete {
    groups: Vec<(String, PartitionSet)>,
    results: Vec<ErrorCode>,
    /// The number of groups whose tombstones are not committed yet.
    pending: usize,
    then: Callback,
}

impl GroupCoordinator {
    /// Handles DeleteGroups. It responds once the tombstones are committed.
    pub fn delete_groups(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        mut request: DeleteGroupsRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<DeleteGroupsResponse> {
        request.groups = dedup_by_key(request.groups, String::clone);
        let validated = request
            .groups
            .iter()
            .map(|group| self.deletable_offsets(replicas, group));
        let validated: Vec<_> = validated.collect();
        let groups = request.groups.iter().zip(&validated);
        let groups = groups.filter_map(|(group, topic_partitions)| {
            let topic_partitions = topic_partitions.as_ref().ok()?;
            Some((group.clone(), topic_partitions.clone()))
        });
        let groups = groups.collect();
        let (call, request_id) = (call.clone(), call.request_id);
        let then = move |clients: &mut Clients, result: Vec<ErrorCode>| {
            let mut result = result.into_iter();
            let groups = request.groups.into_iter().zip(validated);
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
            clients.respond_with::<DeleteGroupsRequest>(&call, &response);
        };
        self.delete_offsets(replicas, clients, request_id, groups, Box::new(then), now);
        None
    }

    /// Handles OffsetDelete. Returns the response only if the request is rejected.
    pub fn offset_delete(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request: OffsetDeleteRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<OffsetDeleteResponse> {
        let is_known = self
            .check_coordinator(replicas, &request.group)
            .and_then(|()| {
                self.knows(&request.group)
                    .then_some(())
                    .ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
            });
        if let Err(error) = is_known {
            return Some(OffsetDeleteResponse {
                error,
                ..OffsetDeleteResponse::default()
            });
        }
        let mut topic_partitions = PartitionSet::new();
        let topics = request.topics.into_iter().map(|topic| {
            let group = self.groups.get(&request.group);
            let is_read = group.is_some_and(|group| group.is_subscribed_to(&topic.name))
                || self
                    .consumer_group(&request.group)
                    .is_some_and(|group| group.is_subscribed_to(&topic.name));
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
        let known = self.offsets.get(&request.group);
        topic_partitions.retain(|target| known.is_some_and(|known| known.contains_key(target)));
        let (call, request_id) = (call.clone(), call.request_id);
        let then = move |clients: &mut Clients, result: Vec<ErrorCode>| {
            let response = OffsetDeleteResponse {
                error: result.first().copied().unwrap_or_default(),
                throttle_ms: 0,
                topics,
            };
            clients.respond_with::<OffsetDeleteRequest>(&call, &response);
        };
        self.delete_offsets(
            replicas,
            clients,
            request_id,
            vec![(request.group, topic_partitions)],
            Box::new(then),
            now,
        );
        None
    }

    /// The partitions for which a group has offsets, if the group may be deleted.
    fn deletable_offsets(
        &self,
        replicas: &ReplicaManager,
        group: &str,
    ) -> Result<PartitionSet, ErrorCode> {
        self.check_coordinator(replicas, group)?;
        // A group whose last member has just left stays in the map until the next tick.
        if self.groups.get(group).is_some_and(|one| !one.is_empty())
            || self.consumer_group(group).is_some()
        {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        let known = self.offsets.get(group);
        let known = known.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        Ok(known.keys().cloned().collect())
    }

    /// Writes tombstones for these offsets. `then` gets each group's result once all have committed or failed.
    fn delete_offsets(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        request_id: RequestId,
        groups: Vec<(String, PartitionSet)>,
        then: Callback,
        now: Millis,
    ) {
        for (group, partitions) in &groups {
            partitions
                .iter()
                .for_each(|one| self.pending.supersede(group, one));
        }
        let requested = groups.iter().enumerate();
        let requested = requested.filter(|(_, (_, topic_partitions))| !topic_partitions.is_empty());
        let requested = requested.map(|(at, (group, topic_partitions))| {
            (at, group.clone(), tombstones(group, topic_partitions))
        });
        let requested: Vec<_> = requested.collect();
        let waiting = DelayedOffsetDelete {
            results: vec![ErrorCode::NONE; groups.len()],
            groups,
            pending: requested.len(),
            then,
        };
        if waiting.pending == 0 {
            return (waiting.then)(clients, waiting.results);
        }
        self.delayed_offset_deletes.insert(request_id, waiting);
        for (at, group, records) in requested {
            let waits = append(replicas, &group, &records, now)
                .and_then(|end| await_commit(replicas, &group, end, request_id, (0, at)));
            if let Err(error) = waits {
                self.acknowledge_offset_delete(clients, request_id, (0, at), error);
            }
        }
    }

    /// Handles the commit or failure of one group's tombstones.
    pub(super) fn acknowledge_offset_delete(
        &mut self,
        clients: &mut Clients,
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
            (waiting.then)(clients, waiting.results);
        }
    }

    /// Deletes the offsets of topics that were deleted or recreated.
    pub fn delete_offsets_of_deleted_topics(
        &mut self,
        replicas: &mut ReplicaManager,
        before: &ClusterMetadata,
        now: Millis,
    ) {
        let topics = &replicas.metadata().topics;
        let is_same = |name: &String, id| topics.get(name).is_some_and(|topic| topic.id == id);
        let gone = before.topics.iter();
        let gone = gone.filter(|(name, topic)| !is_same(name, topic.id));
        let gone: Vec<_> = gone.map(|(name, _)| name.clone()).collect();
        if gone.is_empty() {
            return;
        }
        for commit in self.delayed_commits.values_mut() {
            commit.remove_topics(&gone);
        }
        self.pending.remove_if(|_, (topic, _)| gone.contains(topic));
        self.remove_offsets(replicas, |_, (topic, _)| gone.contains(topic), now);
    }

    /// Expires the offsets of inactive groups; console consumers and tests leave a new group on every run. The period restarts
    /// when a new coordinator loads the group.
    pub(super) fn expire_offsets(&mut self, replicas: &mut ReplicaManager, now: Millis) {
        self.group_active_at
            .retain(|group, _| self.offsets.contains_key(group));
        for (group, known) in &self.offsets {
            let active_at = self.group_active_at.entry(group.clone()).or_insert(now);
            let committed = known.values().map(|committed| committed.time).max();
            *active_at =
                match self.groups.contains_key(group) || self.consumer_groups.contains_key(group) {
                    true => now,
                    false => committed.max(Some(*active_at)).unwrap_or(now),
                };
        }
        let expired = self.group_active_at.iter();
        let expired =
            expired.filter(|(_, active_at)| **active_at < now - self.settings.offsets_retention);
        let mut expired: BTreeSet<_> = expired.map(|(group, _)| group.clone()).collect();
        // A commit may wait for longer than the retention, and the tombstones would follow it.
        if !planted!(ExpiryOvertakesCommit) {
            for commit in self.delayed_commits.values() {
                expired.remove(&commit.group);
            }
        }
        if !expired.is_empty() {
            self.remove_offsets(replicas, |group, _| expired.contains(group), now);
        }
    }

    /// Removes offsets from memory at once and writes their tombstones without waiting.
    fn remove_offsets(
        &mut self,
        replicas: &mut ReplicaManager,
        should_remove: impl Fn(&String, &(String, i32)) -> bool,
        now: Millis,
    ) {
        let mut forgotten = Vec::new();
        self.offsets.retain(|group, known| {
            let topic_partitions = known.extract_if(.., |target, _| should_remove(group, target));
            let topic_partitions: PartitionSet =
                topic_partitions.map(|(target, _)| target).collect();
            if !topic_partitions.is_empty() {
                forgotten.push((group.clone(), tombstones(group, &topic_partitions)));
            }
            !known.is_empty()
        });
        for (group, records) in forgotten {
            // If the write fails, the next coordinator to load these offsets removes them again.
            let _ = append(replicas, &group, &records, now);
        }
    }
}
