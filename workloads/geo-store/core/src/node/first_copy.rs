//! The first copy of a partition. Until a replica has it, a missing key says nothing, so the
//! replica serves no request. Unlike recovery after a restart, this never times out, and its
//! progress is stored with the data.

use quorate_store::Read;

use super::partition::Recovery;
use super::peer::Peer;
use super::state::{Node, reported};
use crate::causal::{Partition, VersionVector};
use crate::partition_set::PartitionSet;

impl<S: Read> Node<S> {
    /// Declares that the store has lost writes. Each partition then waits for a replica that has a
    /// complete copy. Call it before the first step.
    pub fn require_repair(&mut self) {
        self.needs_repair = true;
        self.replica.set_writes_resets(false);
        self.migration.served = PartitionSet::default();
        for state in &mut self.partitions {
            state.first_copy = Recovery::Collecting;
        }
    }

    pub(super) fn has_copy(&self, partition: Partition) -> bool {
        self.state(partition).first_copy == Recovery::Done
    }

    /// The partitions, owned or not, of which this member has no complete copy.
    pub(super) fn uncopied(&self) -> PartitionSet {
        self.all_partitions()
            .filter(|it| !self.has_copy(*it))
            .collect()
    }

    /// Restores the stored progress. Release 3 and a restored backup record none: they are complete.
    pub(super) fn load_first_copies(&mut self) {
        for partition in self.all_partitions() {
            let is_missing = self.replica.is_new() || self.saved_uncopied.contains(partition);
            if !is_missing && (self.owned.contains(partition) || self.holds(partition)) {
                self.state_mut(partition).first_copy = Recovery::Done;
            }
        }
    }

    /// Advances the first copy of an owned partition.
    pub(super) fn advance_first_copy(&mut self, partition: Partition) {
        if self.has_copy(partition) {
            return;
        }
        let next = self
            .copy_target(partition)
            .map_or(Recovery::Collecting, |mut target| {
                // Under constant writes the latest reports may always be ahead.
                if let Recovery::CatchingUp(earlier) = &self.state(partition).first_copy {
                    target.meet(earlier);
                }
                if self.replica.version(partition).dominates(&target) {
                    Recovery::Done
                } else {
                    Recovery::CatchingUp(target)
                }
            });
        self.state_mut(partition).first_copy = next;
        self.needs_repair &= self.uncopied().0 & self.owned.0 != 0;
        self.replica.set_writes_resets(!self.needs_repair);
    }

    /// The updates that make a copy complete, unless only a silent member may have them.
    fn copy_target(&self, partition: Partition) -> Option<VersionVector> {
        let first_round = self.topology_since.1;
        let answered = || {
            self.reachable_peers()
                .filter(move |peer| peer.acked_round >= first_round)
        };
        let is_local_source = |peer: &&Peer| self.is_local(peer) && peer.has_copy(partition);
        if answered().any(|peer| is_local_source(&peer)) {
            return Some(reported(answered().filter(is_local_source), partition));
        }
        let has_all_reports = self.round > first_round && answered().count() == self.peers.len();
        if self.is_contacting_peers() && !has_all_reports {
            return None;
        }
        // If no member has a copy, the store is new or has lost the partition with all its disks.
        let may_start_empty = (has_all_reports || self.topology.bootstrap) && !self.needs_repair;
        let has_source = answered().any(|peer| peer.has_copy(partition));
        (has_source || may_start_empty).then(|| reported(self.reachable_peers(), partition))
    }
}
