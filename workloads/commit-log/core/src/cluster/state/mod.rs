//! CommitLog's cluster metadata: brokers, topics and partition states. It is replicated by Raft and changes only through
//! [`Command`]s.

pub mod acls;
mod alter;
mod apply;
#[cfg(test)]
mod balance_tests;
#[cfg(test)]
mod command_tests;
#[cfg(test)]
mod exhaustive_tests;
mod level;
mod moves;
mod outcome;
mod partition_id;
mod partition_state;
mod placement;
mod preferred_leader;
pub mod quotas;
mod reassignment;
mod rebalance;
mod replication_factor;
pub mod scram;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_kafka::apis::ConfigEntry;

pub use alter::{AddPartitions, AlterTopic, Elect};
pub use apply::{
    AddAssigned, AllocateProducerIds, AlterIsr, BeginRequest, BrokerSession, Command,
    CreateAssigned, CreateTopic, Delete, PartitionLogEnd, Reassign, Rebalance, Register,
    ReplicaFailed, SetReplicationFactor,
};
pub use level::{APPLIED_REQUESTS_LEVEL, FEATURE_LEVEL, MIN_FEATURE_LEVEL, level_of};
pub use outcome::Outcome;
pub use partition_id::PartitionId;
pub use partition_state::{LogEnd, PartitionState};
pub use reassignment::TargetSize;
pub use replication_factor::ReplicationPlanner;

/// The number of producer ids in a block allocated to a broker.
pub const PRODUCER_ID_BLOCK_SIZE: i64 = 1000;

quorate_kafka::message! {
    /// The complete cluster metadata.
    struct ClusterMetadata {
        /// Rises with every change.
        version: i64,
        /// A random id set at bootstrap. A broker whose disk records a different one belonged to another cluster.
        cluster_uid: i64,
        /// The first unallocated producer id.
        next_producer: i64,
        /// Every broker that ever registered, by id.
        brokers: BTreeMap<i32, BrokerRegistration>,
        /// The topics, by name.
        topics: BTreeMap<String, Topic>,
        /// The target broker count.
        size: TargetSize [3..],
        /// Whether the transaction topic exists.
        has_transactions: bool [4..],
        /// The ACLs.
        acls: Arc<acls::Acls> [4..],
        /// The client quotas.
        quotas: quotas::Quotas [4..],
        /// The progress of rebalancing.
        rebalance: Rebalance [4..],
        /// Unused. A broker of release 0.6.0 waits for it before it mixes the protocols in a group.
        allows_mixed_groups: bool [5..],
        /// The users that clients have created through the admin API.
        scram_users: Arc<scram::ScramUsers> [6..],
    }

    /// A broker's registration.
    struct BrokerRegistration {
        /// A random id of the broker process.
        session: i64,
        /// A random id of its disk, set when the disk was first used.
        incarnation: i64,
        /// The advertised host.
        host: String,
        /// The advertised port.
        port: i32,
        /// Its zone; empty if unknown.
        zone: String,
        /// Whether it is fenced, after a session timeout or a controlled shutdown.
        is_fenced: bool,
    }

    /// A topic.
    struct Topic {
        /// The unique topic id.
        id: u128,
        /// The partition states, by index.
        partitions: Vec<PartitionState>,
        /// The target replication factor, reached once there are enough brokers.
        replicas: i32 = 1,
        /// The effective `min.insync.replicas`.
        min_isr: i32 = 1,
        /// The configured `min.insync.replicas`. It takes effect once every partition's ISR is that large.
        target_min_isr: i32 = 1,
        /// The topic configs.
        settings: Vec<ConfigEntry>,
        /// When it was restored from a backup; 0 if it was not.
        restored_at: i64 [5..],
    }
}

impl ClusterMetadata {
    /// Whether this session is the broker's current registration.
    pub fn is_registered(&self, broker: i32, session: i64) -> bool {
        let member = self.brokers.get(&broker);
        member.is_some_and(|member| member.session == session)
    }

    /// Whether a broker is registered and not fenced.
    pub fn is_live(&self, broker: i32) -> bool {
        let member = self.brokers.get(&broker);
        member.is_some_and(|member| !member.is_fenced)
    }

    /// The number of partitions whose replicas are all on fenced brokers, as `broker` reports it. Only the lowest live broker
    /// reports them, so that a sum over brokers counts each once.
    pub fn partitions_without_live_replica(&self, broker: i32) -> usize {
        if self.brokers.keys().find(|id| self.is_live(**id)) != Some(&broker) {
            return 0;
        }
        let partitions = self.topics.values().flat_map(|topic| &topic.partitions);
        partitions
            .filter(|partition| !partition.replicas.iter().any(|id| self.is_live(*id)))
            .count()
    }

    /// The state of a partition.
    pub fn partition(&self, topic: &str, index: i32) -> Option<&PartitionState> {
        self.topics
            .get(topic)?
            .partitions
            .get(usize::try_from(index).ok()?)
    }

    /// The topic of this id.
    pub fn topic(&self, id: u128) -> Option<(&String, &Topic)> {
        self.topics.iter().find(|(_, topic)| topic.id == id)
    }

    fn partition_mut(&mut self, topic: u128, index: i32) -> Option<(&mut PartitionState, usize)> {
        let topic = self.topics.values_mut().find(|known| known.id == topic)?;
        let min_isr = topic.min_isr as usize;
        let partition_state = topic.partitions.get_mut(usize::try_from(index).ok()?)?;
        Some((partition_state, min_isr))
    }
}
