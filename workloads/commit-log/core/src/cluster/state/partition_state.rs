//! A topic partition's state in the cluster metadata, with leader election and failover: replicas, in-sync replicas (ISR) and
//! eligible leader replicas (ELR, KIP-966).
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
const MIN_LOGS_COMPARED: usize = 2;

quorate_kafka::message! {
    /// The replicas, ISR, ELR and leader of a partition.
    struct PartitionState {
        /// The assigned replicas. The first is the preferred leader.
        replicas: Vec<i32>,
        /// The in-sync replicas, which have all acknowledged records.
        isr: BTreeSet<i32>,
        /// The eligible leader replicas: fenced since the last ISR change, or dropped while the ISR was below its minimum. They
        /// also have all acknowledged records.
        elr: BTreeSet<i32>,
        /// The leader's broker id, or -1.
        leader: i32 = Self::NO_LEADER,
        /// The leader epoch. It rises on every leader change and leader restart.
        epoch: i32,
        /// Rises with every change of this state (Kafka's partition epoch).
        revision: i64,
        /// Former ISR or ELR members that may have lost a log tail. If the ISR meets its minimum, the leader must clear this set
        /// before it acknowledges more.
        unverified: BTreeMap<i32, LogEnd> [3..],
        /// The replicas after the current move; empty if there is none.
        target: Vec<i32> [4..],
        /// The replicas that the move has added.
        adding: BTreeSet<i32> [4..],
    }

    /// The end of a log.
    struct LogEnd {
        /// The leader epoch of the last record, or -1 if that is unknown: the log has no record, or is unreadable.
        last_epoch: i32 = -1,
        /// The log end offset.
        end: i64,
    }
}

impl LogEnd {
    /// The broker with the longest log: the highest epoch, then the highest end. The earlier wins a tie.
    ///
    /// A log without records may not know its epoch, as when it has restarted at its leader's log
    /// start offset. Everything below its end was committed and deleted, so it wins unless the
    /// longest other log goes further. Otherwise those offsets would be used again.
    pub fn longest<'a>(
        logs: impl DoubleEndedIterator<Item = (i32, &'a Self)> + Clone,
    ) -> Option<i32> {
        let longest = |has_epoch: bool| {
            // `max_by_key` returns the last maximum.
            let logs = logs
                .clone()
                .rev()
                .filter(|(_, it)| (it.last_epoch >= 0) == has_epoch);
            logs.max_by_key(|(_, it)| (it.last_epoch, it.end))
        };
        let finalists = longest(true).into_iter().chain(longest(false));
        Some(finalists.max_by_key(|(_, it)| it.end)?.0)
    }
}

impl PartitionState {
    /// The leader id of a leaderless partition.
    pub const NO_LEADER: i32 = -1;

    /// Whether a broker is in the ISR, the ELR or the unverified set. It may then hold the only copy of a record.
    pub fn is_leader_candidate(&self, broker: i32) -> bool {
        self.isr.contains(&broker)
            || self.elr.contains(&broker)
            || self.unverified.contains_key(&broker)
    }

    /// Whether a replica outside a sufficient ISR could be elected, although it would lack newly acknowledged records.
    pub fn has_candidates_outside_isr(&self, min_isr: usize) -> bool {
        let mut in_elr = !self.elr.is_empty();
        if planted!(AcksBeforeElrCleared) {
            in_elr = false;
        }
        (in_elr || !self.unverified.is_empty()) && self.isr.len() >= min_isr
    }

    /// Whether stopping this broker would take the ISR below its minimum. False if the replication factor does not exceed the
    /// minimum, because no broker could ever be spared then.
    pub fn is_needed_for_min_isr(&self, broker: i32, min_isr: usize) -> bool {
        let is_one = self.isr.contains(&broker);
        is_one && self.isr.len() <= min_isr && self.replicas.len() > min_isr
    }

    /// Whether this broker is a follower outside the ISR, which makes the partition under-replicated.
    pub fn is_out_of_sync(&self, broker: i32) -> bool {
        let is_led = self.leader != Self::NO_LEADER && self.leader != broker;
        is_led
            && self.replicas.contains(&broker)
            && !self.isr.contains(&broker)
            && !self.adding.contains(&broker)
    }

    /// Moves a fenced broker from the ISR to the ELR.
    pub fn move_to_elr(&mut self, broker: i32) {
        if self.isr.remove(&broker) {
            self.elr.insert(broker);
            self.revision += 1;
        }
        self.revoke_leadership(broker);
    }

    /// Removes a broker whose data is lost from the ISR, the ELR and the unverified set.
    pub fn remove_candidate(&mut self, broker: i32) {
        if self.is_leader_candidate(broker) {
            self.isr.remove(&broker);
            self.elr.remove(&broker);
            self.unverified.remove(&broker);
            self.revision += 1;
        }
        self.revoke_leadership(broker);
    }

    /// Marks a replica that may have lost its log tail as unverified, and records its log end.
    pub fn mark_unverified(&mut self, broker: i32, log_end: LogEnd) {
        if self.is_leader_candidate(broker) {
            self.remove_candidate(broker);
            self.unverified.insert(broker, log_end);
        }
    }

    /// Removes the leadership of this broker, if it has it.
    pub fn revoke_leadership(&mut self, broker: i32) {
        if self.leader == broker {
            self.leader = Self::NO_LEADER;
            self.epoch += 1;
            self.revision += 1;
        }
    }

    /// Sets the ISR. If it meets the minimum, the ELR and the unverified set are cleared.
    pub fn set_isr(&mut self, isr: BTreeSet<i32>, min_isr: usize) {
        let has_enough = isr.len() >= min_isr;
        self.elr.extend(&self.isr);
        self.elr
            .retain(|broker| !has_enough && !isr.contains(broker));
        self.unverified
            .retain(|broker, _| !has_enough && !isr.contains(broker));
        self.isr = isr;
        self.revision += 1;
    }

    /// Failover: elects a live leader if there is none: from the ISR, else from the ELR, else the longest unverified log.
    pub fn elect_leader(&mut self, is_live: impl Fn(i32) -> bool, is_unflushed: bool) {
        if self.leader == Self::NO_LEADER {
            let live = self.replicas.iter().copied().filter(|one| is_live(*one));
            let isr = live.clone().find(|one| self.isr.contains(one));
            let in_elr = || live.clone().find(|one| self.elr.contains(one));
            let longest = || self.longest_unverified(live.clone(), is_unflushed);
            if let Some(leader) = isr.or_else(in_elr).or_else(longest) {
                self.elr.remove(&leader);
                self.unverified.remove(&leader);
                self.isr.insert(leader);
                self.leader = leader;
                self.epoch += 1;
                self.revision += 1;
            }
        }
    }

    /// The live unverified replica with the longest log, once enough are live to compare.
    fn longest_unverified(
        &self,
        live: impl Iterator<Item = i32>,
        is_unflushed: bool,
    ) -> Option<i32> {
        let all = self.isr.len() + self.elr.len() + self.unverified.len();
        let there = live.filter_map(|broker| Some((broker, self.unverified.get(&broker)?)));
        let there: Vec<_> = there.collect();
        if planted!(FirstOneBackLeads) {
            return there.first().map(|(broker, _)| *broker);
        }
        let compared = if is_unflushed {
            all
        } else {
            MIN_LOGS_COMPARED.min(all)
        };
        if there.len() < compared {
            return None;
        }
        LogEnd::longest(there.into_iter())
    }
}
