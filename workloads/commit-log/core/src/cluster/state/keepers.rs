//! Who keeps a partition, and who of them may lead it.
//!
//! Whoever is **in sync** has everything that was acknowledged: a leader acknowledges what is on the disks of all of them, and
//! nothing while they are fewer than the least. Whoever falls silent **stands by** (Kafka's eligible leader replicas, KIP-966): it still
//! has everything, until the leader has it said that the others are enough, and only then acknowledges anything without it. Else
//! brokers that fall silent one by one, as when all lose their power, would leave one in sync that was as dead as the others. A leader is
//! one of those in sync, or else one who stands by, and nobody else.
//!
//! But for one case. When a machine loses its power, its disk may have lost the end of a log, and nobody there can tell whether that was
//! acknowledged. Such a replica is **unproven**: as long as anybody else can lead, somebody else does, who has it copied what it lacks.
//! If all have lost their power, the longest of their logs has everything: two are compared at least, so that one may be damaged.
//! One who was alone in sync is compared with nobody: its log knows what was acknowledged, and is out of use if it lacks that.
//! Where nobody waits for a disk any number of them may lack something: there all are waited for.

use std::collections::{BTreeMap, BTreeSet};

use crate::planted::planted;

/// So many unproven replicas are compared, if there are as many.
const COMPARED: usize = 2;

quorate_kafka::message! {
    /// Who keeps a partition.
    struct Keepers {
        /// All of them; the first one leads if it can.
        replicas: Vec<i32>,
        /// Those who have everything that was acknowledged.
        in_sync: BTreeSet<i32>,
        /// Those who left since a leader said who is in sync, or when too few remained: they have it, too.
        stand_by: BTreeSet<i32>,
        /// Who leads; -1: nobody can.
        leader: i32 = Self::NOBODY,
        /// Rises with every leader, and when a leader's process begins anew.
        epoch: i32,
        /// Rises with every change of the above.
        revision: i64,
        /// Those who have had everything, and whose disks may have lost some of it. A leader acknowledges nothing more as long as the group
        /// counts on any of them beside enough others.
        unproven: BTreeMap<i32, Extent> [3..],
    }

    /// How far a log goes.
    struct Extent {
        /// The epoch of its last record; -1: it has none, or cannot be read.
        last_epoch: i32 = -1,
        /// The offset behind it.
        end: i64,
    }
}

impl Keepers {
    /// Stands for no leader.
    pub const NOBODY: i32 = -1;

    /// Whether a broker may have what nobody else has.
    pub fn counts_on(&self, broker: i32) -> bool {
        self.in_sync.contains(&broker)
            || self.stand_by.contains(&broker)
            || self.unproven.contains_key(&broker)
    }

    /// Whether somebody may lead next who lacks what would be acknowledged now.
    pub fn has_rivals(&self, least: usize) -> bool {
        let stands_by = !self.stand_by.is_empty() && !planted!(AcknowledgesUnheard);
        (stands_by || !self.unproven.is_empty()) && self.in_sync.len() >= least
    }

    /// Whether too few would be in sync without a broker, and more could be: where there are no more replicas than are needed, any that
    /// goes is missed.
    pub fn needs(&self, broker: i32, least: usize) -> bool {
        let is_one = self.in_sync.contains(&broker);
        is_one && self.in_sync.len() <= least && self.replicas.len() > least
    }

    /// Whether a broker is to keep what another one leads, and is not in sync.
    pub fn lags(&self, broker: i32) -> bool {
        let is_led = self.leader != Self::NOBODY && self.leader != broker;
        is_led && self.replicas.contains(&broker) && !self.in_sync.contains(&broker)
    }

    /// A broker is gone for a while.
    pub fn leave(&mut self, broker: i32) {
        if self.in_sync.remove(&broker) {
            self.stand_by.insert(broker);
            self.revision += 1;
        }
        self.abdicate(broker);
    }

    /// What a broker had is gone.
    pub fn lose(&mut self, broker: i32) {
        if self.counts_on(broker) {
            self.in_sync.remove(&broker);
            self.stand_by.remove(&broker);
            self.unproven.remove(&broker);
            self.revision += 1;
        }
        self.abdicate(broker);
    }

    /// A broker may have lost the end of what it had; this is left.
    pub fn doubt(&mut self, broker: i32, extent: Extent) {
        if self.counts_on(broker) {
            self.lose(broker);
            self.unproven.insert(broker, extent);
        }
    }

    /// A broker leads no more.
    pub fn abdicate(&mut self, broker: i32) {
        if self.leader == broker {
            self.leader = Self::NOBODY;
            self.epoch += 1;
            self.revision += 1;
        }
    }

    /// The leader says who is in sync. If they are enough, nobody else is counted on any more.
    pub fn sync(&mut self, in_sync: BTreeSet<i32>, least: usize) {
        let has_enough = in_sync.len() >= least;
        self.stand_by.extend(&self.in_sync);
        self.stand_by
            .retain(|broker| !has_enough && !in_sync.contains(broker));
        self.unproven
            .retain(|broker, _| !has_enough && !in_sync.contains(broker));
        self.in_sync = in_sync;
        self.revision += 1;
    }

    /// Sees to it that somebody leads, if anybody can. That is not the one who stands by while somebody in sync is there, and none who is
    /// unproven while there is either.
    pub fn settle(&mut self, is_live: impl Fn(i32) -> bool, is_unflushed: bool) {
        if self.leader == Self::NOBODY {
            let live = self.replicas.iter().copied().filter(|one| is_live(*one));
            let in_sync = live.clone().find(|one| self.in_sync.contains(one));
            let stands_by = || live.clone().find(|one| self.stand_by.contains(one));
            let longest = || self.longest(live.clone(), is_unflushed);
            if let Some(leader) = in_sync.or_else(stands_by).or_else(longest) {
                self.stand_by.remove(&leader);
                self.unproven.remove(&leader);
                self.in_sync.insert(leader);
                self.leader = leader;
                self.epoch += 1;
                self.revision += 1;
            }
        }
    }

    /// Who has most of the unproven ones that are there, once they are enough to be compared.
    fn longest(
        &self,
        live: impl DoubleEndedIterator<Item = i32>,
        is_unflushed: bool,
    ) -> Option<i32> {
        let all = self.in_sync.len() + self.stand_by.len() + self.unproven.len();
        // Of equals the last one is taken, which is the first replica.
        let there = live.rev().filter_map(|broker| {
            let extent = self.unproven.get(&broker)?;
            Some(((extent.last_epoch, extent.end), broker))
        });
        let there: Vec<_> = there.collect();
        if planted!(FirstOneBackLeads) {
            return there.last().map(|(_, broker)| *broker);
        }
        let compared = if is_unflushed { all } else { COMPARED.min(all) };
        if there.len() < compared {
            return None;
        }
        let longest = there.into_iter().max_by_key(|(extent, _)| *extent);
        longest.map(|(_, broker)| broker)
    }
}
