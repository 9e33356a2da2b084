//! Checks the brokers' logs and the replication invariants of `quorate_commit_log_core::cluster`.

use std::collections::BTreeSet;

use quorate_commit_log_core::cluster::{ClusterMetadata, PartitionState};

use super::bulk;
use super::client::state::TOPIC;
use super::files::{durable_end, log_dir};
use super::state::World;
use crate::harness::Phase;

/// More than any simulated log holds.
const MAX_LOG_BYTES: usize = 1 << 30;

/// Checks that a leader epoch has one leader process, across a change of the metadata.
pub fn check_leader_epochs(before: &ClusterMetadata, after: &ClusterMetadata) {
    let session = |metadata: &ClusterMetadata, broker| {
        metadata.brokers.get(&broker).map(|broker| broker.session)
    };
    for (name, topic) in &after.topics {
        let old = before
            .topics
            .get(name)
            .filter(|old| old.id == topic.id)
            .into_iter()
            .flat_map(|old| &old.partitions);
        for (index, (old, new)) in old.zip(&topic.partitions).enumerate() {
            assert!(
                new.epoch > old.epoch || session(before, old.leader) == session(after, new.leader),
                "epochs: partition {index} of {name} has two leader processes in epoch {}",
                new.epoch
            );
        }
    }
}

impl World {
    /// Checks a broker's logs against their files, and its high watermarks against the disks of all leader candidates.
    pub(super) fn audit_broker(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        process.broker.audit();
        if self.phase == Phase::Over {
            self.check_bulk_replica(at);
        }
        if !self.kind.parameters.may_lose_acknowledged_data() {
            self.check_high_watermarks(at);
        }
    }

    /// Unlike [`Self::check_durability`], this covers every client's topic.
    fn check_high_watermarks(&self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        for (name, index, committed) in process
            .broker
            .high_watermarks()
            .filter(|(.., committed)| *committed > 0)
            .filter(|(name, ..)| !self.may_have_lost_records(name))
        {
            let Some(topic) = self.kind.metadata.topics.get(name) else {
                continue;
            };
            let state = &topic.partitions[index as usize];
            for broker in state.isr.union(&state.elr) {
                let end = durable_end(
                    &self.nodes[*broker as usize].disk.fs,
                    &log_dir(topic.id, index as usize),
                );
                assert!(
                    end >= Some(committed),
                    "durability: {name}-{index} is committed up to {committed}, but broker {broker} has {end:?} on disk"
                );
            }
        }
    }

    /// Checks that every ISR and ELR member has all acknowledged records of a partition on disk. Clients would notice a
    /// violation only after a rare sequence of faults. It does not hold in seeds that damage disks or skip fsync.
    pub(super) fn check_durability(&mut self, partition: i32) {
        let topic = self.kind.metadata.topics.get(TOPIC);
        let Some(topic) = topic.filter(|_| !self.kind.parameters.may_lose_acknowledged_data())
        else {
            return;
        };
        let state = &topic.partitions[partition as usize];
        let log = log_dir(topic.id, partition as usize);
        for broker in state.isr.union(&state.elr) {
            let end = durable_end(&self.nodes[*broker as usize].disk.fs, &log).unwrap_or(0);
            let verdict = self.kind.oracle.records.check_end((partition, end));
            verdict.unwrap_or_else(|anomaly| panic!("durability: on broker {broker}: {anomaly}"));
        }
        self.counters.add("durability checks");
    }

    /// Checks that a controller with a working group has fenced the brokers that are long dead.
    pub(super) fn check_failover_time(&mut self, at: usize) {
        let leader = self.raft(at).filter(|raft| raft.is_ready());
        let Some(term) = leader.map(|raft| raft.term()) else {
            return;
        };
        let is_scripted = self.is_scripted();
        let (now, parameters, faults) = (self.now(), &self.kind.parameters, &mut self.kind.faults);
        if faults.term.0 != term {
            faults.term = (term, now);
        }
        // These faults can delay a dead broker's last heartbeat, or the controller, for long.
        let has_delays = is_scripted
            || parameters.one_way
            || parameters.partitioned
            || parameters.pauses
            || parameters.slow_disks
            || parameters.network.delay > 0;
        if has_delays
            || now < faults.last_exit_at.max(faults.term.1) + 2 * parameters.session_timeout
        {
            return;
        }
        for (broker, _) in (0..)
            .zip(&self.nodes)
            .filter(|(_, it)| it.process.is_none())
        {
            assert!(
                !self.kind.metadata.is_live(broker),
                "failover time: broker {broker} is not fenced within two session timeouts"
            );
            self.counters.add("failover times checked");
        }
    }

    fn may_have_lost_records(&self, topic: &str) -> bool {
        topic == bulk::TOPIC && self.kind.bulk.may_have_lost_records
    }

    /// Checks each partition's sets of replicas, and who leads after it was offline.
    pub(super) fn check_partition_states(&self, before: &ClusterMetadata, after: &ClusterMetadata) {
        for (name, topic) in &after.topics {
            let old = before.topic(topic.id).map(|(_, old)| &old.partitions);
            for (index, state) in topic.partitions.iter().enumerate() {
                let candidates = state
                    .replicas
                    .iter()
                    .filter(|it| state.is_leader_candidate(**it));
                assert!(
                    candidates.count()
                        == state.isr.len() + state.elr.len() + state.unverified.len(),
                    "metadata: the candidates of {name}-{index} are not distinct replicas: {state:?}"
                );
                if state.leader == PartitionState::NO_LEADER {
                    continue;
                }
                assert!(
                    state.isr.contains(&state.leader) && after.is_live(state.leader),
                    "metadata: the leader of {name}-{index} is fenced or out of sync: {state:?}"
                );
                if let Some(old) = old.and_then(|old| old.get(index))
                    && old.leader == PartitionState::NO_LEADER
                {
                    assert!(
                        old.is_leader_candidate(state.leader) || self.may_have_lost_records(name),
                        "unclean election: {name}-{index} goes from {old:?} to {state:?}"
                    );
                }
            }
        }
    }

    /// Checks that the previous version could read the metadata until the upgrade is complete.
    pub(super) fn check_feature_level(&mut self, metadata: &ClusterMetadata) {
        if self.now() < self.kind.parameters.upgrade_at {
            assert!(
                !metadata.allows_mixed_groups,
                "upgrade: the metadata uses a feature level that is not enabled"
            );
            self.counters.add("metadata checked before an upgrade");
        }
    }

    /// Checks that the partitions of new topics span as many zones as the live brokers allow.
    pub(super) fn check_placement(&mut self, before: &ClusterMetadata, after: &ClusterMetadata) {
        let zone = |broker: &i32| &after.brokers[broker].zone;
        let available: BTreeSet<_> = before
            .brokers
            .keys()
            .filter(|it| before.is_live(**it) && after.is_live(**it))
            .filter(|it| before.size.includes(**it) && after.size.includes(**it))
            .map(zone)
            .collect();
        let created = after
            .topics
            .iter()
            .filter(|(name, _)| !before.topics.contains_key(*name));
        for partition in created.flat_map(|(_, topic)| &topic.partitions) {
            let zones: BTreeSet<_> = partition.replicas.iter().map(zone).collect();
            assert!(
                zones.len() >= available.len().min(partition.replicas.len()),
                "placement: a new partition is in {zones:?} of {available:?}"
            );
            self.counters.add("placements checked");
        }
    }

    /// Checks every replica at the end of a run. Consumers read only from leaders, but any follower could lead next.
    pub(super) fn check_replicas(&mut self) {
        let (parameters, oracle) = (&self.kind.parameters, &mut self.kind.oracle);
        for process in self
            .nodes
            .iter_mut()
            .filter_map(|node| node.process.as_mut())
        {
            for partition in 0..parameters.partitions {
                // It fails on a broker that has no replica.
                if let Ok(page) =
                    process
                        .broker
                        .browse(TOPIC, partition, Some(0), i64::MAX, MAX_LOG_BYTES)
                {
                    oracle.check_replica(partition, &page, parameters.compacts);
                    self.counters.add("replicas checked");
                }
            }
        }
    }
}
