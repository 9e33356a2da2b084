//! Metadata commands and how they are applied. Each is validated against the state that it was based on, so a stale or duplicate
//! command changes nothing.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::NewSetting;

use super::{Alter, Elect, Extent, Grow, Keepers, Member, PRODUCER_IDS, Size, State, Topic};
use crate::cluster::wire::choice;
use crate::planted::planted;
use crate::settings::UNFLUSHED;

choice! {
    /// A change to the cluster metadata.
    enum Command {
        /// Registers a broker process.
        1 Register(Register),
        /// Fences a broker: it loses its leaderships and moves from each ISR to the ELR.
        2 Fence(Presence),
        /// Unfences a broker.
        3 Return(Presence),
        /// Creates a topic.
        4 Create(Create),
        /// Deletes a topic.
        5 Delete(Delete),
        /// A leader changes the ISR (Kafka's AlterPartition).
        6 Sync(Sync),
        /// A broker reports a corrupt or failed replica.
        7 Forfeit(Forfeit),
        /// Allocates a block of producer ids.
        8 TakeProducerIds(TakeProducerIds),
        /// Bootstraps the metadata with the first broker's standalone state. Every other command is refused before this one.
        9 Begin(State),
        /// Sets the target broker count and starts the reassignments.
        10 Resize(Size),
        /// Changes a topic's configs.
        11 Alter(Alter),
        /// Adds partitions to a topic.
        12 Grow(Grow),
        /// A preferred leader election.
        13 Elect(Elect),
        /// A live replica leads a leaderless partition, although it may lack acknowledged records.
        14 ElectUnclean(Elect),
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
        member: Member,
        /// The ends of its logs, after an unclean shutdown that may have lost log tails.
        ends: Option<Vec<End>> [3..],
    }

    /// The log end of one replica.
    struct End {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The last epoch and log end offset.
        extent: Extent,
    }

    /// Identifies a broker process.
    struct Presence {
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// Creates a topic.
    struct Create {
        /// The topic id. It makes a retry idempotent.
        id: u128,
        /// The name.
        name: String,
        /// The partition count.
        partitions: i32,
        /// The replication factor.
        replicas: i32,
        /// Whether the topic may start with fewer replicas until enough brokers have registered.
        grows: bool,
        /// `min.insync.replicas`.
        least_in_sync: i32,
        /// The limit on replicas per broker.
        most_on_broker: i32,
        /// The topic configs.
        settings: Vec<NewSetting>,
        /// Validate without applying.
        only_validates: bool,
    }

    /// Deletes a topic.
    struct Delete {
        /// The topic id.
        id: u128,
    }

    /// Sets a partition's ISR. Even an unchanged ISR raises the revision, which invalidates earlier proposals.
    struct Sync {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The leader's epoch.
        epoch: i32,
        /// The revision that it replaces.
        revision: i64,
        /// The new ISR, including the leader. Each broker has the session in which it caught up.
        in_sync: BTreeMap<i32, i64>,
    }

    /// Reports that a broker's replica is corrupt or failed.
    struct Forfeit {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// Allocates a block of producer ids.
    struct TakeProducerIds {}

    /// The result of a command.
    struct Outcome {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The first allocated producer id, or the partition's new revision.
        number: i64,
    }
}

/// A no-op: the command is already applied or stale.
pub(super) const NOTHING: Result<i64, Outcome> = Err(Outcome {
    error: ErrorCode::NONE,
    message: None,
    number: 0,
});

pub(super) fn refuse(error: ErrorCode, why: String) -> Result<i64, Outcome> {
    Err(Outcome {
        error,
        message: Some(why),
        number: 0,
    })
}

impl State {
    /// Applies a command.
    pub fn apply(&mut self, command: Command) -> Outcome {
        let changed = match command {
            Command::Begin(state) => self.begin(state),
            _ if self.version == 0 => {
                let why = "the cluster metadata is not initialized yet: broker 0 has not started".into();
                refuse(ErrorCode::REQUEST_TIMED_OUT, why)
            }
            Command::Register(register) => self.register(register),
            Command::Fence(whom) => self.fence(&whom),
            Command::Return(who) => self.welcome(&who),
            Command::Create(create) => self.create(create),
            Command::Delete(delete) => self.delete(&delete),
            Command::Sync(sync) => self.sync(sync),
            Command::Forfeit(forfeit) => self.forfeit(&forfeit),
            Command::Resize(size) => self.resize(size),
            Command::Alter(alter) => self.alter(&alter),
            Command::Grow(grow) => self.grow(&grow),
            Command::Elect(elect) => self.elect(&elect),
            Command::ElectUnclean(elect) => self.elect_unclean(&elect),
            Command::TakeProducerIds(_) => {
                self.next_producer += PRODUCER_IDS;
                Ok(self.next_producer - PRODUCER_IDS)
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

    fn begin(&mut self, state: State) -> Result<i64, Outcome> {
        if self.version > 0 {
            return NOTHING;
        }
        *self = state;
        Ok(0)
    }

    fn register(&mut self, register: Register) -> Result<i64, Outcome> {
        let Register {
            broker,
            replaces,
            member,
            ends,
        } = register;
        let ends = ends.map(|ends| {
            let ends = ends.into_iter();
            let ends = ends.map(|end| ((end.topic, end.index), end.extent));
            ends.collect::<BTreeMap<_, _>>()
        });
        let known = self.brokers.get(&broker);
        let present = known.map_or(0, |known| known.session);
        if present != replaces || present == member.session {
            return NOTHING;
        }
        let has_its_disk = known.is_none_or(|known| known.incarnation == member.incarnation);
        if self.birth == 0 {
            self.birth = member.session;
        }
        self.brokers.insert(broker, member);
        for (id, keepers) in self.keepers() {
            // A new epoch fences the old process's delayed messages and any log tail that it lost.
            if !planted!(EpochOutlivesProcess) {
                keepers.abdicate(broker);
            }
            if !has_its_disk {
                if !planted!(EmptyDiskKeepsPlace) {
                    keepers.lose(broker);
                }
            } else if let Some(ends) = &ends {
                keepers.doubt(broker, ends.get(&id).cloned().unwrap_or_default());
            }
        }
        self.spread();
        self.settle();
        Ok(0)
    }

    fn fence(&mut self, whom: &Presence) -> Result<i64, Outcome> {
        if !self.knows(whom.broker, whom.session) || !self.is_live(whom.broker) {
            return NOTHING;
        }
        self.mark(whom.broker, true);
        for topic in self.topics.values_mut() {
            for keepers in &mut topic.partitions {
                keepers.leave(whom.broker);
            }
        }
        self.settle();
        Ok(0)
    }

    fn welcome(&mut self, who: &Presence) -> Result<i64, Outcome> {
        if !self.knows(who.broker, who.session) || self.is_live(who.broker) {
            return NOTHING;
        }
        self.mark(who.broker, false);
        self.settle();
        Ok(0)
    }

    fn mark(&mut self, broker: i32, is_fenced: bool) {
        if let Some(member) = self.brokers.get_mut(&broker) {
            member.is_fenced = is_fenced;
        }
    }

    fn create(&mut self, create: Create) -> Result<i64, Outcome> {
        if let Some(known) = self.topics.get(&create.name) {
            return match known.id == create.id {
                true => NOTHING,
                false => refuse(ErrorCode::TOPIC_ALREADY_EXISTS, "the topic already exists".into()),
            };
        }
        let brokers = self.loads().len() as i32;
        let replicas = match create.grows {
            true => create.replicas.min(brokers),
            false => create.replicas,
        };
        if !(1..=brokers).contains(&replicas) {
            let why = format!("replication factor {replicas} exceeds the broker count of {brokers}, or is below 1");
            return refuse(ErrorCode::INVALID_REPLICATION_FACTOR, why);
        }
        let (partitions, most) = (create.partitions.max(0), create.most_on_broker);
        let placed = self.place(partitions as usize, replicas as usize, most as usize);
        let Some(partitions) = placed.filter(|placed| !placed.is_empty()) else {
            let why = format!("a topic needs at least one partition, and a broker can host at most {most}");
            return refuse(ErrorCode::INVALID_PARTITIONS, why);
        };
        if create.only_validates {
            return NOTHING;
        }
        let topic = Topic {
            id: create.id,
            partitions,
            replicas: create.replicas,
            least_in_sync: create.least_in_sync.clamp(1, replicas),
            wanted_in_sync: create.least_in_sync.clamp(1, create.replicas),
            settings: create.settings,
        };
        self.topics.insert(create.name, topic);
        self.settle();
        Ok(0)
    }

    fn delete(&mut self, delete: &Delete) -> Result<i64, Outcome> {
        let before = self.topics.len();
        self.topics.retain(|_, topic| topic.id != delete.id);
        match self.topics.len() < before {
            true => Ok(0),
            false => NOTHING,
        }
    }

    fn sync(&mut self, sync: Sync) -> Result<i64, Outcome> {
        let brokers = self.brokers.clone();
        let Some((keepers, least)) = self.keepers_mut(sync.topic, sync.index) else {
            return NOTHING;
        };
        let may_be = |(broker, session): (&i32, &i64)| {
            let is_back = || {
                let member = brokers.get(broker);
                member.is_some_and(|member| member.session == *session && !member.is_fenced)
            };
            // A different process may have a different disk.
            keepers.in_sync.contains(broker) || keepers.replicas.contains(broker) && is_back()
        };
        let is_current = (keepers.epoch, keepers.revision) == (sync.epoch, sync.revision);
        let has_leader = sync.in_sync.contains_key(&keepers.leader);
        if !is_current || !has_leader || !sync.in_sync.iter().all(may_be) {
            return NOTHING;
        }
        keepers.sync(sync.in_sync.into_keys().collect(), least);
        let revision = keepers.revision;
        if let Some(topic) = self.topics.values_mut().find(|one| one.id == sync.topic) {
            topic.demand();
        }
        self.release(sync.topic);
        Ok(revision)
    }

    /// Removes a failed replica from the ISR and ELR. The last complete replica is never removed, even if it is corrupt.
    fn forfeit(&mut self, forfeit: &Forfeit) -> Result<i64, Outcome> {
        let Forfeit {
            topic,
            index,
            broker,
            session,
        } = *forfeit;
        if !self.knows(broker, session) {
            return NOTHING;
        }
        let Some((keepers, _)) = self.keepers_mut(topic, index) else {
            return NOTHING;
        };
        let mut others = keepers.replicas.iter().filter(|one| **one != broker);
        if !others.any(|other| keepers.counts_on(*other)) {
            let why = "no other replica has all acknowledged records".into();
            return refuse(ErrorCode::NOT_ENOUGH_REPLICAS, why);
        }
        keepers.lose(broker);
        // Invalidates ISR proposals that include this replica, whether or not it was in the ISR.
        keepers.revision += 1;
        let revision = keepers.revision;
        self.settle();
        Ok(revision)
    }

    /// All partition states, by topic id and index.
    fn keepers(&mut self) -> impl Iterator<Item = ((u128, i32), &mut Keepers)> {
        self.topics.values_mut().flat_map(|topic| {
            let id = topic.id;
            let ids = (0..).map(move |index| (id, index));
            ids.zip(&mut topic.partitions)
        })
    }

    /// Elects a leader for every leaderless partition that has an eligible replica.
    pub(super) fn settle(&mut self) {
        let brokers = &self.brokers;
        let is_live = |broker: i32| brokers.get(&broker).is_some_and(|member| !member.is_fenced);
        for topic in self.topics.values_mut() {
            let is_unflushed = UNFLUSHED.is_on(&topic.settings);
            for keepers in &mut topic.partitions {
                keepers.settle(is_live, is_unflushed);
            }
        }
    }
}

impl Topic {
    /// Raises the effective `min.insync.replicas` to the configured value once every partition's ISR is that large.
    pub(super) fn demand(&mut self) {
        let wanted = self.wanted_in_sync;
        let mut partitions = self.partitions.iter();
        let have_enough = partitions.all(|one| one.in_sync.len() >= wanted as usize);
        if self.least_in_sync < wanted && have_enough {
            self.least_in_sync = wanted;
            let partitions = self.partitions.iter_mut();
            partitions.for_each(|one| one.revision += 1);
        }
    }
}
