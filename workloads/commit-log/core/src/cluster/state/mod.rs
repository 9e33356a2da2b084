//! What the brokers agree on: who they are, which topics there are, and who keeps and leads each partition. It is the state of a
//! raft group, and changes by [`Command`]s alone; each of them is checked against what it was decided on.

mod alter;
mod apply;
mod keepers;
mod level;
mod place;
mod prefer;
mod resize;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorate_kafka::apis::NewSetting;

pub use alter::{Alter, Elect, Grow};
pub use apply::{
    Command, Create, Delete, End, Forfeit, Outcome, Presence, Register, Sync, TakeProducerIds,
};
pub use keepers::{Extent, Keepers};
pub use level::{FEATURE_LEVEL, level_of};
pub use resize::Size;

/// So many ids a broker gets at a time, for producers.
pub const PRODUCER_IDS: i64 = 1000;

quorate_kafka::message! {
    /// All of it.
    struct State {
        /// Rises with every change.
        version: i64,
        /// Drawn when it began. A broker that knows another one was in another cluster.
        birth: i64,
        /// The first producer's id that was never given.
        next_producer: i64,
        /// Everybody who was ever there, by number.
        brokers: BTreeMap<i32, Member>,
        /// By name.
        topics: BTreeMap<String, Topic>,
        /// Who is to stay.
        size: Size [3..],
    }

    /// A broker.
    struct Member {
        /// Drawn when its process began.
        session: i64,
        /// Drawn when its disk was new.
        incarnation: i64,
        /// Where clients reach it.
        host: String,
        /// The port there.
        port: i32,
        /// Its zone; empty where nobody said.
        zone: String,
        /// It was silent for too long.
        is_fenced: bool,
    }

    /// A topic.
    struct Topic {
        /// No other topic ever has it.
        id: u128,
        /// Who keeps each partition, by its number.
        partitions: Vec<Keepers>,
        /// So many are to keep each, as soon as there are as many brokers.
        replicas: i32 = 1,
        /// With fewer replicas in sync nothing is acknowledged.
        least_in_sync: i32 = 1,
        /// When each partition has so many in sync, fewer are too few from then on.
        wanted_in_sync: i32 = 1,
        /// What is set for it.
        settings: Vec<NewSetting>,
    }
}

impl State {
    /// Whether this process is the one that has the broker's number.
    pub fn knows(&self, broker: i32, session: i64) -> bool {
        let member = self.brokers.get(&broker);
        member.is_some_and(|member| member.session == session)
    }

    /// Whether a broker is there, as far as anybody knows.
    pub fn is_live(&self, broker: i32) -> bool {
        let member = self.brokers.get(&broker);
        member.is_some_and(|member| !member.is_fenced)
    }

    /// The topic of this id.
    pub fn topic(&self, id: u128) -> Option<(&String, &Topic)> {
        self.topics.iter().find(|(_, topic)| topic.id == id)
    }

    fn keepers_mut(&mut self, topic: u128, index: i32) -> Option<(&mut Keepers, usize)> {
        let topic = self.topics.values_mut().find(|known| known.id == topic)?;
        let least = topic.least_in_sync as usize;
        let keepers = topic.partitions.get_mut(usize::try_from(index).ok()?)?;
        Some((keepers, least))
    }
}
