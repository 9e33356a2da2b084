//! The commands that change CommitLog's cluster metadata, and how they are applied. Each is validated against the state that it
//! was based on, so a stale or duplicate command changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{Acl, ConfigEntry, QuotaAlteration};

use super::outcome::{NO_CHANGE, Outcome, refuse};
use super::scram::AlterScramUser;
use super::{
    AddPartitions, AlterTopic, BrokerRegistration, ClusterMetadata, Elect, LogEnd,
    PRODUCER_ID_BLOCK_SIZE, PartitionState, TargetSize, Topic,
};
use crate::cluster::wire::choice;
use crate::planted::planted;
use crate::topic_configs::UNFLUSHED;

choice! {
    /// A change to the cluster metadata.
    enum Command {
        /// Registers a broker process.
        1 Register(Register),
        /// Fences a broker: it loses its leaderships and moves from each ISR to the ELR.
        2 Fence(BrokerSession),
        /// Unfences a broker.
        3 Unfence(BrokerSession),
        /// Creates a topic.
        4 CreateTopic(CreateTopic),
        /// Deletes a topic.
        5 DeleteTopic(Delete),
        /// A leader changes the ISR (Kafka's AlterPartition).
        6 AlterIsr(AlterIsr),
        /// A broker reports a corrupt or failed replica.
        7 ReplicaFailed(ReplicaFailed),
        /// Allocates a block of ids for idempotent producers.
        8 AllocateProducerIds(AllocateProducerIds),
        /// Bootstraps the metadata with the first broker's standalone state. Every other command is refused before this one.
        9 Bootstrap(ClusterMetadata),
        /// Sets the target broker count and starts the reassignments.
        10 Resize(TargetSize),
        /// Changes a topic's configs.
        11 AlterTopic(AlterTopic),
        /// Adds partitions to a topic.
        12 AddPartitions(AddPartitions),
        /// A preferred leader election.
        13 ElectPreferred(Elect),
        /// A live replica leads a leaderless partition, although it may lack acknowledged records.
        14 ElectUnclean(Elect),
        /// Creates the transaction topic.
        15 EnableTransactions(CreateTopic),
        /// Adds ACL bindings.
        16 CreateAcls(Vec<Acl>),
        /// Deletes ACL bindings.
        17 DeleteAcls(BTreeSet<Acl>),
        /// Changes the quotas of one entity.
        18 AlterQuota(QuotaAlteration),
        /// Moves a partition.
        19 Reassign(Reassign),
        /// Records the progress of rebalancing.
        20 SetRebalance(Rebalance),
        /// Creates a topic with given replicas.
        21 CreateAssigned(CreateAssigned),
        /// Adds partitions with given replicas.
        22 AddAssigned(AddAssigned),
        /// Allows groups whose members use both group protocols.
        23 EnableMixedGroups(EnableMixedGroups),
        /// Makes the replica count that all partitions of a topic have its target.
        24 SetReplicationFactor(SetReplicationFactor),
        /// Changes the SCRAM credentials of one user.
        25 AlterScramUser(AlterScramUser),
        /// Makes the next commands of the batch a request that is applied at most once.
        26 BeginRequest(BeginRequest),
    }
}

quorate_kafka::message! {
    /// Registers a process under a broker id.
    struct Register {
        /// The broker id.
        broker: i32,
        /// The session that this process expects to replace. A delayed registration of a dead process fails this check.
        replaces: i64,
        /// The new registration.
        registration: BrokerRegistration,
        /// The ends of its logs, if its disk may lack acknowledged records.
        ends: Option<Vec<PartitionLogEnd>> [3..],
    }

    /// The log end of one replica.
    struct PartitionLogEnd {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The last epoch and log end offset.
        log_end: LogEnd,
    }

    /// Identifies a broker process.
    struct BrokerSession {
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// Creates a topic.
    struct CreateTopic {
        /// The topic id. It makes a retry idempotent.
        id: u128,
        /// The name.
        name: String,
        /// The partition count.
        partitions: i32,
        /// The replication factor.
        replicas: i32,
        /// Whether the topic may start with fewer replicas until enough brokers have registered.
        allows_fewer_replicas: bool,
        /// `min.insync.replicas`.
        min_isr: i32,
        /// The limit on replicas per broker.
        max_partitions_per_broker: i32,
        /// The topic configs.
        settings: Vec<ConfigEntry>,
        /// Validate without applying.
        validate_only: bool,
    }

    /// Deletes a topic.
    struct Delete {
        /// The topic id.
        id: u128,
    }

    /// Sets a partition's ISR. Even an unchanged ISR raises the revision, which invalidates earlier proposals.
    struct AlterIsr {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The leader's epoch.
        epoch: i32,
        /// The revision that it replaces.
        revision: i64,
        /// The new ISR, including the leader. Each broker has the session in which it caught up.
        isr: BTreeMap<i32, i64>,
    }

    /// Reports that a broker's replica is corrupt or failed.
    struct ReplicaFailed {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// Allocates a block of ids for idempotent producers.
    struct AllocateProducerIds {}

    /// Identifies a broker's request.
    struct BeginRequest {
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
        /// The request number.
        number: i64,
        /// How many commands follow.
        commands: i32,
    }

    /// Sets `allows_mixed_groups`. Only a controller of release 0.6.0 proposes it.
    struct EnableMixedGroups {}
}

quorate_kafka::message! {
    /// Starts, redirects or cancels the move of a partition.
    struct Reassign {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The target replicas; `None` cancels.
        target: Option<Vec<i32>>,
    }

    /// Sets a topic's target replication factor.
    struct SetReplicationFactor {
        /// The topic id.
        topic: u128,
        /// The replication factor. The command does nothing unless every partition has it.
        replicas: i32,
    }

    /// Creates a topic with given replicas.
    struct CreateAssigned {
        /// The topic.
        topic: CreateTopic,
        /// The replicas of each partition.
        replicas: Vec<Vec<i32>>,
    }

    /// Adds partitions with given replicas.
    struct AddAssigned {
        /// The new partition count.
        growth: AddPartitions,
        /// The replicas of each new partition.
        replicas: Vec<Vec<i32>>,
    }

    /// The progress of rebalancing.
    struct Rebalance {
        /// The broker count that it is for. It is 0 until there have been two brokers.
        brokers: i32,
        /// The planned moves, including the current round.
        remaining: i32,
    }
}

impl ClusterMetadata {
    /// Applies a command.
    pub fn apply(&mut self, command: Command) -> Outcome {
        let changed = match command {
            Command::Bootstrap(state) => self.bootstrap(state),
            _ if self.version == 0 => {
                let reason =
                    "the cluster metadata is not initialized yet: broker 0 has not started".into();
                refuse(ErrorCode::REQUEST_TIMED_OUT, reason)
            }
            Command::BeginRequest(_) => NO_CHANGE,
            Command::Register(register) => self.register(register),
            Command::Fence(whom) => self.fence(&whom),
            Command::Unfence(target) => self.unfence(&target),
            Command::CreateTopic(create) => self.create(create, None),
            Command::EnableTransactions(create) => self
                .create(create, None)
                .inspect(|_| self.has_transactions = true),
            Command::CreateAcls(acls) => self.create_acls(acls),
            Command::DeleteAcls(acls) => self.delete_acls(&acls),
            Command::AlterQuota(change) => self.alter_quota(change),
            Command::AlterScramUser(change) => self.alter_scram_user(change),
            Command::DeleteTopic(delete) => self.delete(&delete),
            Command::AlterIsr(sync) => self.alter_isr(sync),
            Command::ReplicaFailed(failure) => self.fail_replica(&failure),
            Command::Resize(size) => self.resize(size),
            Command::AlterTopic(alter) => self.alter(&alter),
            Command::AddPartitions(grow) => self.add_partitions(&grow, None),
            Command::CreateAssigned(new) => self.create(new.topic, Some(&new.replicas)),
            Command::AddAssigned(new) => self.add_partitions(&new.growth, Some(&new.replicas)),
            Command::Reassign(reassign) => self.reassign(reassign),
            Command::SetReplicationFactor(change) => self.set_replication_factor(&change),
            Command::SetRebalance(progress) => {
                self.rebalance = progress;
                Ok(0)
            }
            Command::EnableMixedGroups(_) => {
                self.allows_mixed_groups = true;
                Ok(0)
            }
            Command::ElectPreferred(elect) => self.elect_preferred(&elect),
            Command::ElectUnclean(elect) => self.elect_unclean(&elect),
            Command::AllocateProducerIds(_) => {
                self.next_producer += PRODUCER_ID_BLOCK_SIZE;
                Ok(self.next_producer - PRODUCER_ID_BLOCK_SIZE)
            }
        };
        changed.map_or_else(
            |outcome| outcome,
            |number| {
                self.version += 1;
                Outcome {
                    number,
                    ..Outcome::default()
                }
            },
        )
    }

    fn bootstrap(&mut self, state: ClusterMetadata) -> Result<i64, Outcome> {
        if self.version > 0 {
            return NO_CHANGE;
        }
        *self = state;
        Ok(0)
    }

    fn register(&mut self, register: Register) -> Result<i64, Outcome> {
        let Register {
            broker,
            replaces,
            registration: member,
            ends,
        } = register;
        let ends = ends.map(|ends| {
            let ends = ends.into_iter();
            let ends = ends.map(|end| ((end.topic, end.index), end.log_end));
            ends.collect::<BTreeMap<_, _>>()
        });
        let known = self.brokers.get(&broker);
        let present = known.map_or(0, |known| known.session);
        if present != replaces || present == member.session {
            return NO_CHANGE;
        }
        let has_its_disk = known.is_none_or(|known| known.incarnation == member.incarnation);
        if self.cluster_uid == 0 {
            self.cluster_uid = member.session;
        }
        self.brokers.insert(broker, member);
        for (id, partition_state) in self.partitions_mut() {
            // A new epoch fences the old process's delayed messages and any log tail that it lost.
            if !planted!(EpochOutlivesProcess) {
                partition_state.revoke_leadership(broker);
            }
            if !has_its_disk {
                if !planted!(EmptyDiskStaysInIsr) {
                    partition_state.remove_candidate(broker);
                }
            } else if let Some(ends) = &ends {
                partition_state.mark_unverified(broker, ends.get(&id).cloned().unwrap_or_default());
            }
        }
        self.start_reassignments();
        self.elect_leaders();
        Ok(0)
    }

    fn fence(&mut self, target: &BrokerSession) -> Result<i64, Outcome> {
        if !self.is_registered(target.broker, target.session) || !self.is_live(target.broker) {
            return NO_CHANGE;
        }
        self.set_fenced(target.broker, true);
        for topic in self.topics.values_mut() {
            for partition_state in &mut topic.partitions {
                partition_state.move_to_elr(target.broker);
            }
        }
        self.elect_leaders();
        Ok(0)
    }

    fn unfence(&mut self, target: &BrokerSession) -> Result<i64, Outcome> {
        if !self.is_registered(target.broker, target.session) || self.is_live(target.broker) {
            return NO_CHANGE;
        }
        self.set_fenced(target.broker, false);
        self.elect_leaders();
        Ok(0)
    }

    fn set_fenced(&mut self, broker: i32, is_fenced: bool) {
        if let Some(member) = self.brokers.get_mut(&broker) {
            member.is_fenced = is_fenced;
        }
    }

    fn create(
        &mut self,
        create: CreateTopic,
        assigned: Option<&[Vec<i32>]>,
    ) -> Result<i64, Outcome> {
        if let Some(known) = self.topics.get(&create.name) {
            return match known.id == create.id {
                true => NO_CHANGE,
                false => refuse(
                    ErrorCode::TOPIC_ALREADY_EXISTS,
                    "the topic already exists".into(),
                ),
            };
        }
        if let Some(assigned) = assigned {
            self.check_assignment(
                assigned,
                create.partitions as usize,
                create.replicas as usize,
            )?;
        }
        let brokers = self.loads().len() as i32;
        let replicas = match create.allows_fewer_replicas {
            true => create.replicas.min(brokers),
            false => create.replicas,
        };
        if !(1..=brokers).contains(&replicas) {
            let reason = format!(
                "replication factor {replicas} exceeds the broker count of {brokers}, or is below 1"
            );
            return refuse(ErrorCode::INVALID_REPLICATION_FACTOR, reason);
        }
        if create.partitions < 1 {
            let reason = "a topic needs at least one partition";
            return refuse(ErrorCode::INVALID_PARTITIONS, reason.into());
        }
        let max = create.max_partitions_per_broker;
        let placed = self.place(
            create.partitions as usize,
            replicas as usize,
            max as usize,
            assigned,
        );
        let Some(partitions) = placed else {
            return super::outcome::refuse_at_partition_limit(max);
        };
        if create.validate_only {
            return NO_CHANGE;
        }
        let topic = Topic {
            id: create.id,
            partitions,
            replicas: create.replicas,
            min_isr: create.min_isr.clamp(1, replicas),
            target_min_isr: create.min_isr.clamp(1, create.replicas),
            settings: create.settings,
            restored_at: 0,
        };
        self.topics.insert(create.name, topic);
        self.elect_leaders();
        Ok(0)
    }

    fn delete(&mut self, delete: &Delete) -> Result<i64, Outcome> {
        let before = self.topics.len();
        self.topics.retain(|_, topic| topic.id != delete.id);
        match self.topics.len() < before {
            true => Ok(0),
            false => NO_CHANGE,
        }
    }

    fn alter_isr(&mut self, sync: AlterIsr) -> Result<i64, Outcome> {
        let brokers = self.brokers.clone();
        let Some((partition_state, min_isr)) = self.partition_mut(sync.topic, sync.index) else {
            return NO_CHANGE;
        };
        let is_eligible = |(broker, session): (&i32, &i64)| {
            let is_back = || {
                let member = brokers.get(broker);
                member.is_some_and(|member| member.session == *session && !member.is_fenced)
            };
            // A different process may have a different disk.
            partition_state.isr.contains(broker)
                || partition_state.replicas.contains(broker) && is_back()
        };
        let is_current =
            (partition_state.epoch, partition_state.revision) == (sync.epoch, sync.revision);
        let has_leader = sync.isr.contains_key(&partition_state.leader);
        if !is_current || !has_leader || !sync.isr.iter().all(is_eligible) {
            return NO_CHANGE;
        }
        partition_state.set_isr(sync.isr.into_keys().collect(), min_isr);
        let revision = partition_state.revision;
        if let Some(topic) = self.topics.values_mut().find(|one| one.id == sync.topic) {
            topic.raise_min_isr();
        }
        self.complete_move(sync.topic, sync.index);
        self.complete_reassignments(sync.topic);
        Ok(revision)
    }

    /// Removes a failed replica from the ISR and ELR. The last complete replica is never removed, even if it is corrupt.
    fn fail_replica(&mut self, failure: &ReplicaFailed) -> Result<i64, Outcome> {
        let ReplicaFailed {
            topic,
            index,
            broker,
            session,
        } = *failure;
        if !self.is_registered(broker, session) {
            return NO_CHANGE;
        }
        let Some((partition_state, _)) = self.partition_mut(topic, index) else {
            return NO_CHANGE;
        };
        let mut others = partition_state
            .replicas
            .iter()
            .filter(|one| **one != broker);
        if !others.any(|other| partition_state.is_leader_candidate(*other)) {
            let reason = "no other replica has all acknowledged records".into();
            return refuse(ErrorCode::NOT_ENOUGH_REPLICAS, reason);
        }
        partition_state.remove_candidate(broker);
        // Invalidates ISR proposals that include this replica, whether or not it was in the ISR.
        partition_state.revision += 1;
        let revision = partition_state.revision;
        self.elect_leaders();
        Ok(revision)
    }

    /// All partition states, by topic id and index.
    fn partitions_mut(&mut self) -> impl Iterator<Item = ((u128, i32), &mut PartitionState)> {
        self.topics.values_mut().flat_map(|topic| {
            let id = topic.id;
            let ids = (0..).map(move |index| (id, index));
            ids.zip(&mut topic.partitions)
        })
    }

    /// Failover: elects a leader for every leaderless partition that has an eligible replica.
    pub(super) fn elect_leaders(&mut self) {
        let brokers = &self.brokers;
        let is_live = |broker: i32| brokers.get(&broker).is_some_and(|member| !member.is_fenced);
        for topic in self.topics.values_mut() {
            let is_unflushed = UNFLUSHED.is_on(&topic.settings);
            for partition_state in &mut topic.partitions {
                partition_state.elect_leader(is_live, is_unflushed);
            }
        }
    }
}

impl Topic {
    /// Raises the effective `min.insync.replicas` to the configured value once every partition's ISR is that large.
    pub(super) fn raise_min_isr(&mut self) {
        let wanted = self.target_min_isr;
        let mut partitions = self.partitions.iter();
        let have_enough = partitions.all(|one| one.isr.len() >= wanted as usize);
        if self.min_isr < wanted && have_enough {
            self.min_isr = wanted;
            let partitions = self.partitions.iter_mut();
            partitions.for_each(|one| one.revision += 1);
        }
    }
}
