//! Read-only views of the CommitLog broker, for its metrics, its status and the HTTP API.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_kafka::ErrorCode;
use quorate_store::LogError;

use super::Broker;
use crate::cluster::{PartitionId, PartitionState};
use crate::error_log::{Errors, Task};
use crate::group_coordinator::GroupOverview;
use crate::partition::Partition;
use crate::replica_manager::{RecordPage, RecoveryCounters};
use crate::{Millis, Offset, internal_topics, offsets_topic};

/// ISR health of the partitions that a broker leads. Only the leader counts a partition, so the counts add up across brokers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IsrStats {
    /// Partitions that this broker leads.
    pub leaders: usize,
    /// Led partitions with a replica outside the ISR.
    pub under_replicated: usize,
    /// Led partitions whose ISR is smaller than `min.insync.replicas`.
    pub under_min_isr: usize,
}

/// The idempotent producer state of a broker's logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProducerStats {
    /// One for each producer and partition.
    pub states: usize,
    /// Idle states that were dropped early to save memory, since the process started.
    pub forgotten: u64,
    /// Batches of new producers that were refused at the limit, since the process started.
    pub refused_batches: u64,
}

impl Broker {
    pub fn producer_stats(&self) -> ProducerStats {
        let memory = &self.replicas.memory;
        ProducerStats {
            states: memory.producers,
            forgotten: memory.forgotten_producers,
            refused_batches: memory.refused_batches,
        }
    }

    pub fn recovery_counters(&self) -> RecoveryCounters {
        self.replicas.counters
    }

    /// Whether a coordinator is replaying a partition.
    pub fn is_replaying(&self) -> bool {
        self.groups.is_replaying() || self.transactions.is_replaying()
    }

    /// The bytes that the truncation of corrupt logs has verified; `None` unless one runs.
    pub fn salvaged_bytes(&self) -> Option<u64> {
        self.replicas.salvaged_bytes()
    }

    /// The number of partitions that move to this broker and are not in sync yet.
    pub fn incoming_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|state, _| state.adding.contains(&own) && !state.isr.contains(&own))
    }

    pub fn id(&self) -> i32 {
        self.settings.broker
    }

    /// The number of topics, and of local replicas.
    pub fn size(&self) -> (usize, usize) {
        (
            self.cluster_metadata().topics.len(),
            self.replicas.partitions().len(),
        )
    }

    /// Takes the errors that no caller has received, for the server to log and count.
    pub fn take_errors(&mut self) -> BTreeMap<Task, Errors> {
        self.replicas.take_errors()
    }

    /// Adds an error of the server's background work to [`Broker::take_errors`].
    pub fn record_error(&mut self, task: Task, message: &str) {
        self.replicas.errors.record(task, message);
    }

    /// The local replicas whose segments cannot be deleted: topic, partition index and error.
    pub fn failing_retention(&self) -> impl Iterator<Item = (&str, i32, &str)> {
        let partitions = self.replicas.partitions().iter();
        partitions.filter_map(|(id, partition)| {
            let error = partition.retention_error()?;
            let (name, _) = self.cluster_metadata().topic(id.topic)?;
            Some((name.as_str(), id.index, error))
        })
    }

    /// The offline local replicas: topic, partition index and error.
    pub fn offline_replicas(&self) -> impl Iterator<Item = (&str, i32, &LogError)> {
        self.replicas
            .partitions()
            .iter()
            .filter_map(|(id, partition)| {
                let fault = partition.fault()?;
                let (name, _) = self.cluster_metadata().topic(id.topic)?;
                Some((name.as_str(), id.index, fault))
            })
    }

    /// Counts the partitions led here by the state of their ISR.
    pub fn isr_stats(&self) -> IsrStats {
        let own = self.settings.broker;
        IsrStats {
            leaders: self.count(|state, _| state.leader == own),
            under_replicated: self.count(|state, _| {
                let is_out_of_sync =
                    |replica| !state.isr.contains(replica) && !state.adding.contains(replica);
                state.leader == own && state.replicas.iter().any(is_out_of_sync)
            }),
            under_min_isr: self
                .count(|state, min_isr| state.leader == own && state.isr.len() < min_isr),
        }
    }

    /// Topic, partition and high watermark of each partition led here, except those of internal topics.
    pub fn high_watermarks(&self) -> impl Iterator<Item = (&str, i32, Offset)> {
        let topics = self.cluster_metadata().topics.iter();
        let topics = topics.filter(|(name, _)| !internal_topics::contains(name));
        topics.flat_map(move |(name, topic)| {
            (0..topic.partitions.len() as i32).filter_map(move |index| {
                let partition = self.replicas.replica(name, index)?;
                Some((name.as_str(), index, partition.high_watermark().ok()?))
            })
        })
    }

    /// The number of partitions that would fall below `min.insync.replicas` if this broker stopped, although they have spare
    /// replicas.
    pub fn at_min_isr_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, min_isr| partition_state.is_needed_for_min_isr(own, min_isr))
    }

    /// The number of under-replicated partitions in which this broker is a follower outside the ISR.
    pub fn under_replicated_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, _| partition_state.is_out_of_sync(own))
    }

    /// The number of partitions that prefer this broker but are led by another.
    pub fn non_preferred_leader_partitions(&self) -> usize {
        let own = self.settings.broker;
        self.count(|partition_state, _| {
            partition_state.replicas.first() == Some(&own)
                && ![own, PartitionState::NO_LEADER].contains(&partition_state.leader)
        })
    }

    /// This broker's count of the partitions that no live broker holds.
    pub fn partitions_without_live_replica(&self) -> usize {
        self.cluster_metadata()
            .partitions_without_live_replica(self.settings.broker)
    }

    /// The partitions with a replica here that have no leader although this broker is live, by topic and index. Those in
    /// [`Broker::offline_replicas`] are left out.
    pub fn leaderless(&self) -> Vec<(&str, i32)> {
        let (state, own) = (self.cluster_metadata(), self.settings.broker);
        let mut found = Vec::new();
        if !self.lifecycle.is_registered() || !state.is_live(own) {
            return found;
        }
        for (name, topic) in &state.topics {
            for (index, partition_state) in (0..).zip(&topic.partitions) {
                let is_faulty = || {
                    let replica = self.replicas.replica(name, index);
                    replica.is_some_and(|replica| replica.fault().is_some())
                };
                if partition_state.leader == PartitionState::NO_LEADER
                    && partition_state.replicas.contains(&own)
                    && !is_faulty()
                {
                    found.push((name.as_str(), index));
                }
            }
        }
        found
    }

    /// Recomputes the state of every log from its files, for simulations.
    ///
    /// # Panics
    /// The state in memory differs.
    pub fn audit(&self) {
        for log in self
            .replicas
            .partitions()
            .values()
            .flat_map(|one| one.log())
        {
            log.audit();
        }
    }

    /// The local replicas, for simulations.
    pub fn partitions(&self) -> &BTreeMap<PartitionId, Partition> {
        self.replicas.partitions()
    }

    /// The committed offset range of a local replica.
    pub fn committed_range(&self, topic: &str, index: i32) -> Option<Range<Offset>> {
        self.replicas.committed_range(topic, index)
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
        self.replicas.browse(topic, index, from, offsets, bytes)
    }

    /// The number of open transactions in the partitions led here. One transaction counts once per partition.
    pub fn open_transactions(&self) -> usize {
        let led = self
            .replicas
            .partitions()
            .values()
            .filter(|one| one.epoch().is_ok());
        led.filter_map(|one| Some(one.log().ok()?.open_transactions()))
            .sum()
    }

    /// The groups that this broker coordinates.
    pub fn groups(&self) -> Vec<String> {
        let known = self.groups.known_groups().into_iter();
        known.map(|(name, _)| name.to_owned()).collect()
    }

    /// The state and offsets of a group.
    ///
    /// # Errors
    /// This broker is not its coordinator, or the group does not exist.
    pub fn group_overview(&self, name: &str) -> Result<GroupOverview, ErrorCode> {
        self.groups
            .group_overview(&self.replicas, &self.clients, name)
    }

    /// Group, topic, partition and committed offset, for the consumer groups that this broker coordinates.
    pub fn committed_offsets(&self) -> impl Iterator<Item = (&str, &str, i32, Offset)> {
        self.groups.committed_offsets()
    }

    /// The number of partitions unassigned for too long in this coordinator's groups, and the group, topic and index of the
    /// first.
    pub fn unassigned_partitions(&self, now: Millis) -> (usize, Option<(&str, &str, i32)>) {
        self.groups.unassigned_partitions(now)
    }

    /// The host of a group's coordinator.
    pub fn coordinator_host(&self, group: &str) -> Option<&str> {
        let (_, member) = offsets_topic::coordinator(self.cluster_metadata(), group).ok()?;
        Some(&member.host)
    }

    /// The hosts of the other group coordinators.
    pub fn other_coordinator_hosts(&self) -> BTreeSet<&str> {
        let state = self.cluster_metadata();
        let topic = state.topics.get(offsets_topic::NAME);
        let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
        let is_other =
            |leader: &i32| ![PartitionState::NO_LEADER, self.settings.broker].contains(leader);
        let leaders = partitions
            .map(|partition_state| partition_state.leader)
            .filter(is_other);
        let hosts = leaders.filter_map(|leader| Some(&*state.brokers.get(&leader)?.host));
        hosts.collect()
    }

    fn count(&self, predicate: impl Fn(&PartitionState, usize) -> bool) -> usize {
        let topics = self.cluster_metadata().topics.values();
        let counted = topics.map(|topic| {
            let min_isr = topic.min_isr as usize;
            let assigned = topic.partitions.iter();
            assigned
                .filter(|partition_state| predicate(partition_state, min_isr))
                .count()
        });
        counted.sum()
    }
}
