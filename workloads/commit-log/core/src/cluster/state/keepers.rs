//! Partition state and leader election: replicas, in-sync replicas (ISR) and eligible leader replicas (ELR, KIP-966).
//!
//! Every **ISR** member has all acknowledged records. The leader acknowledges only what the whole ISR has on disk, and nothing
//! while the ISR is below `min.insync.replicas`.
//!
//! A fenced broker moves from the ISR to the **ELR**. It still has all acknowledged records, because the leader acknowledges
//! nothing without it until an ISR change has cleared the ELR. Otherwise brokers that are fenced one by one, as in a power
//! outage, would leave a single ISR member that is as dead as the others. Leaders are elected from the ISR, then from the ELR.
//!
//! The exception is a power loss. The disk may have lost a log tail, and the broker cannot tell whether that tail was
//! acknowledged. Such a replica is **unverified**. Any other eligible replica is elected first, and the unverified one catches up
//! from it. If all replicas lost power, the longest log has everything. At least two logs are compared, so that one may be
//! corrupt. A sole ISR member is compared with no other: its recovery point covers all acknowledged records, and the log goes
//! offline if it lacks any. In a topic that does not wait for fsync any replica may lack records, so the election waits for all
//! of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::planted::planted;

/// The number of unverified replicas that an election compares, if that many exist.
const COMPARED: usize = 2;

quorate_kafka::message! {
    /// The replicas, ISR, ELR and leader of a partition.
    struct Keepers {
        /// The assigned replicas. The first is the preferred leader.
        replicas: Vec<i32>,
        /// The in-sync replicas, which have all acknowledged records.
        in_sync: BTreeSet<i32>,
        /// The eligible leader replicas: fenced since the last ISR change, or dropped while the ISR was below its minimum. They
        /// also have all acknowledged records.
        stand_by: BTreeSet<i32>,
        /// The leader's broker id, or -1.
        leader: i32 = Self::NOBODY,
        /// The leader epoch. It rises on every leader change and leader restart.
        epoch: i32,
        /// Rises with every change of this state (Kafka's partition epoch).
        revision: i64,
        /// Former ISR or ELR members that may have lost a log tail. If the ISR meets its minimum, the leader must clear this set
        /// before it acknowledges more.
        unproven: BTreeMap<i32, Extent> [3..],
    }

    /// The end of a log.
    struct Extent {
        /// The leader epoch of the last record, or -1 if the log is empty or unreadable.
        last_epoch: i32 = -1,
        /// The log end offset.
        end: i64,
    }
}

impl Keepers {
    /// The leader id of a leaderless partition.
    pub const NOBODY: i32 = -1;

    /// Whether a broker is in the ISR, the ELR or the unverified set. It may then hold the only copy of a record.
    pub fn counts_on(&self, broker: i32) -> bool {
        self.in_sync.contains(&broker)
            || self.stand_by.contains(&broker)
            || self.unproven.contains_key(&broker)
    }

    /// Whether a replica outside a sufficient ISR could be elected, although it would lack newly acknowledged records.
    pub fn has_rivals(&self, least: usize) -> bool {
        let stands_by = !self.stand_by.is_empty() && !planted!(AcknowledgesUnheard);
        (stands_by || !self.unproven.is_empty()) && self.in_sync.len() >= least
    }

    /// Whether stopping this broker would take the ISR below its minimum. False if the replication factor does not exceed the
    /// minimum, because no broker could ever be spared then.
    pub fn needs(&self, broker: i32, least: usize) -> bool {
        let is_one = self.in_sync.contains(&broker);
        is_one && self.in_sync.len() <= least && self.replicas.len() > least
    }

    /// Whether this broker is a follower outside the ISR, which makes the partition under-replicated.
    pub fn lags(&self, broker: i32) -> bool {
        let is_led = self.leader != Self::NOBODY && self.leader != broker;
        is_led && self.replicas.contains(&broker) && !self.in_sync.contains(&broker)
    }

    /// Moves a fenced broker from the ISR to the ELR.
    pub fn leave(&mut self, broker: i32) {
        if self.in_sync.remove(&broker) {
            self.stand_by.insert(broker);
            self.revision += 1;
        }
        self.abdicate(broker);
    }

    /// Removes a broker whose data is lost from the ISR, the ELR and the unverified set.
    pub fn lose(&mut self, broker: i32) {
        if self.counts_on(broker) {
            self.in_sync.remove(&broker);
            self.stand_by.remove(&broker);
            self.unproven.remove(&broker);
            self.revision += 1;
        }
        self.abdicate(broker);
    }

    /// Marks a replica that may have lost its log tail as unverified, and records its log end.
    pub fn doubt(&mut self, broker: i32, extent: Extent) {
        if self.counts_on(broker) {
            self.lose(broker);
            self.unproven.insert(broker, extent);
        }
    }

    /// Removes the leadership of this broker, if it has it.
    pub fn abdicate(&mut self, broker: i32) {
        if self.leader == broker {
            self.leader = Self::NOBODY;
            self.epoch += 1;
            self.revision += 1;
        }
    }

    /// Sets the ISR. If it meets the minimum, the ELR and the unverified set are cleared.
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

    /// Elects a live leader if there is none: from the ISR, else from the ELR, else the longest unverified log.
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

    /// The live unverified replica with the longest log, once enough are live to compare.
    fn longest(
        &self,
        live: impl DoubleEndedIterator<Item = i32>,
        is_unflushed: bool,
    ) -> Option<i32> {
        let all = self.in_sync.len() + self.stand_by.len() + self.unproven.len();
        // `max_by_key` returns the last maximum, so the earlier replica wins a tie.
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
