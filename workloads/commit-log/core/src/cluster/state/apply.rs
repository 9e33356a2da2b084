//! What changes the state, and when it may. Each command is checked against what it was decided on: one that comes late, or twice,
//! changes nothing.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::NewSetting;

use super::{Alter, Elect, Extent, Grow, Keepers, Member, PRODUCER_IDS, Size, State, Topic};
use crate::cluster::wire::choice;
use crate::planted::planted;
use crate::settings::UNFLUSHED;

choice! {
    /// A change.
    enum Command {
        /// A process takes a broker's number.
        1 Register(Register),
        /// A broker was silent for too long: it leads nothing, and nobody waits for it.
        2 Fence(Presence),
        /// It is there again.
        3 Return(Presence),
        /// A topic is made.
        4 Create(Create),
        /// A topic goes.
        5 Delete(Delete),
        /// A leader says who is in sync.
        6 Sync(Sync),
        /// A broker cannot use what it has of a partition.
        7 Forfeit(Forfeit),
        /// A broker wants ids for producers.
        8 TakeProducerIds(TakeProducerIds),
        /// The first broker begins, with what it had when it was alone. Nothing else is done before.
        9 Begin(State),
        /// So many brokers there shall be.
        10 Resize(Size),
        /// A topic gets other settings.
        11 Alter(Alter),
        /// A topic gets more partitions.
        12 Grow(Grow),
        /// Who keeps a partition first is to lead it.
        13 Elect(Elect),
        /// A live replica leads a leaderless partition, although it may lack acknowledged records.
        14 ElectUnclean(Elect),
    }
}

quorate_kafka::message! {
    /// A process takes a broker's number.
    struct Register {
        /// The number.
        broker: i32,
        /// The session that had it, as far as the process knows: a late word of a dead process changes nothing.
        replaces: i64,
        /// The process.
        member: Member,
        /// How far its logs go, if any may have lost its end.
        ends: Option<Vec<End>> [3..],
    }

    /// How far the log of a partition goes.
    struct End {
        /// The topic.
        topic: u128,
        /// The partition.
        index: i32,
        /// So far.
        extent: Extent,
    }

    /// A broker's process.
    struct Presence {
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// A topic to be.
    struct Create {
        /// Its id: who asks twice is answered twice, and gets one topic.
        id: u128,
        /// Its name.
        name: String,
        /// How many partitions.
        partitions: i32,
        /// How many brokers keep each.
        replicas: i32,
        /// Whether fewer do as long as there are not so many brokers.
        grows: bool,
        /// With fewer in sync nothing is acknowledged.
        least_in_sync: i32,
        /// No broker keeps more partitions than that.
        most_on_broker: i32,
        /// What is set for it.
        settings: Vec<NewSetting>,
        /// Whether only to say if it could be made.
        only_validates: bool,
    }

    /// A topic that goes.
    struct Delete {
        /// Its id.
        id: u128,
    }

    /// Who is in sync. The same as before ends what was said in between.
    struct Sync {
        /// The topic.
        topic: u128,
        /// The partition.
        index: i32,
        /// The leader's epoch.
        epoch: i32,
        /// The revision that it replaces.
        revision: i64,
        /// The brokers, the leader among them, with the sessions in which they became it.
        in_sync: BTreeMap<i32, i64>,
    }

    /// What a broker has of a partition is damaged.
    struct Forfeit {
        /// The topic.
        topic: u128,
        /// The partition.
        index: i32,
        /// The broker.
        broker: i32,
        /// Its session.
        session: i64,
    }

    /// Some ids.
    struct TakeProducerIds {}

    /// What became of a command.
    struct Outcome {
        /// Why it changed nothing.
        error: ErrorCode,
        /// The same in words.
        message: Option<String>,
        /// The first of the ids; or the revision of the partition.
        number: i64,
    }
}

/// It is as it should be already, or who asked is out of date.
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
                let why = "the first broker has not begun yet".into();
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
            // Its log may have lost its end, and what it said before may still come: both are of another epoch then.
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
                false => refuse(ErrorCode::TOPIC_ALREADY_EXISTS, "the topic exists".into()),
            };
        }
        let brokers = self.loads().len() as i32;
        let replicas = match create.grows {
            true => create.replicas.min(brokers),
            false => create.replicas,
        };
        if !(1..=brokers).contains(&replicas) {
            let why = format!("{replicas} replicas need as many brokers, and there are {brokers}");
            return refuse(ErrorCode::INVALID_REPLICATION_FACTOR, why);
        }
        let (partitions, most) = (create.partitions.max(0), create.most_on_broker);
        let placed = self.place(partitions as usize, replicas as usize, most as usize);
        let Some(partitions) = placed.filter(|placed| !placed.is_empty()) else {
            let why = format!("there is a partition at least, and a broker keeps at most {most}");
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
            // Another process may have another disk.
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

    /// The one replica that has everything is not given up, damaged as it may be.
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
            let why = "no other broker has all that was acknowledged".into();
            return refuse(ErrorCode::NOT_ENOUGH_REPLICAS, why);
        }
        keepers.lose(broker);
        // Whatever was said of it before counts no more, whether it was in sync or not.
        keepers.revision += 1;
        let revision = keepers.revision;
        self.settle();
        Ok(revision)
    }

    /// All partitions, by topic and number.
    fn keepers(&mut self) -> impl Iterator<Item = ((u128, i32), &mut Keepers)> {
        self.topics.values_mut().flat_map(|topic| {
            let id = topic.id;
            let ids = (0..).map(move |index| (id, index));
            ids.zip(&mut topic.partitions)
        })
    }

    /// Every partition gets a leader that can have one.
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
    /// Fewer replicas in sync are too few as soon as every partition has more. Whoever leaves from then on stands by.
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
