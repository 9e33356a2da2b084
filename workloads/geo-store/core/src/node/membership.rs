//! Topology changes in a GeoStore: the list of peers, recovery of newly owned partitions, and handoff of the others.

use std::time::Duration;

use quorate_replication::{HintLimits, HintQueue};
use quorate_store::Read;
use quorate_wire::geo_store::Topology;

use super::io::MemberId;
use super::partition::Recovery;
use super::peer::Peer;
use super::placement::{Placement, topology_digest};
use super::state::{Node, reported};
use crate::causal::{Partition, VersionVector};
use crate::planted::planted;

/// A member that the topology does not list and that has been silent for this long is forgotten.
/// No other timeout is longer, apart from those of the configuration.
pub const LEAVING_TIMEOUT: Duration = Duration::from_secs(30);
/// The highest ordinal that is accepted as a leaving member's.
const MAX_ORDINAL: u32 = 1023;
/// Unacknowledged batches per peer.
const WINDOW_BATCHES: usize = 16;
/// When deltas are resent within a region, and to another one.
const RETRANSMIT_AFTER: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];

impl<S: Read> Node<S> {
    pub(super) fn set_topology(&mut self, topology: Topology) {
        let (partitions, me) = (self.all_partitions(), self.config.me.clone());
        self.placement = Placement::default();
        self.peers
            .retain(|peer| topology.address(&peer.id.region, peer.id.ordinal).is_some());
        for region in &topology.regions {
            let listed = region.members + region.leaving;
            for ordinal in 0..listed {
                let id = MemberId {
                    region: region.name.as_str().into(),
                    ordinal,
                };
                if id != me && self.peers.iter().all(|peer| peer.id != id) {
                    self.add_peer(id);
                }
            }
            let placement = Placement::new(region, partitions.end);
            for peer in self
                .peers
                .iter_mut()
                .filter(|peer| *peer.id.region == region.name)
            {
                let ordinal = peer.id.ordinal;
                peer.is_on_ring = ordinal < region.members;
                peer.is_listed = ordinal < listed;
                peer.assigned = region
                    .address_pattern
                    .is_some()
                    .then(|| placement.partitions_of(ordinal));
            }
            if region.name == *me.region {
                self.placement = placement;
            }
        }
        let max_bytes = self.config.max_hint_bytes / self.peers.len().max(1);
        self.peers
            .iter_mut()
            .for_each(|peer| peer.hints.set_max_bytes(max_bytes));

        let owned = self.placement.partitions_of(me.ordinal);
        for partition in partitions {
            if owned.contains(partition) && !self.owned.contains(partition) {
                self.restart_recovery(partition);
            } else if !owned.contains(partition) {
                // Updates now become stable without this member, so it can no longer serve sessions.
                self.state_mut(partition).global_recovery = Recovery::Collecting;
            }
        }
        self.owned = owned;
        self.detector.resize(self.placement.members);
        self.topology_digest = topology_digest(&topology);
        self.topology_since = (self.now.monotonic, self.round + 1);
        self.topology = topology;
        self.restart_imports();
    }

    /// The index of a message's sender. A member beyond its region's ring is added, because it has data to hand off.
    pub(super) fn find_peer(&mut self, region: &str, ordinal: u32) -> Option<usize> {
        let is_sender = |id: &MemberId| id.ordinal == ordinal && *id.region == *region;
        if let Some(index) = self.peers.iter().position(|peer| is_sender(&peer.id)) {
            return Some(index);
        }
        self.topology.address(region, ordinal)?;
        if ordinal > MAX_ORDINAL || is_sender(&self.config.me) {
            return None;
        }
        self.add_peer(MemberId {
            region: region.into(),
            ordinal,
        });
        let peer = self.peers.last_mut()?;
        peer.assigned = Some(Default::default());
        peer.reporter = Some((0, self.now.monotonic));
        Some(self.peers.len() - 1)
    }

    fn add_peer(&mut self, id: MemberId) {
        let limits = HintLimits {
            max_bytes: self.config.max_hint_bytes / (self.peers.len() + 1),
            max_age: self.config.max_hint_age,
            batch_bytes: self.config.batch_bytes,
            window_bytes: self.config.batch_bytes * WINDOW_BATCHES,
            retransmit_after: RETRANSMIT_AFTER[usize::from(id.region != self.config.me.region)],
        };
        // Random numbering keeps an acknowledgement for an earlier queue from matching this one.
        let first = crate::ring::hash(&self.next_id().to_be_bytes()) >> 1;
        let partitions = self.all_partitions().end;
        self.peers
            .push(Peer::new(id, HintQueue::new(limits, first), partitions));
    }

    /// Whether a leaving member may exist that has not been heard from yet. The topology may not list it yet.
    pub(super) fn may_have_unknown_peers(&self) -> bool {
        self.now.monotonic < self.topology_since.0 + LEAVING_TIMEOUT
    }

    pub(super) fn forget_departed_peers(&mut self) {
        let now = self.now.monotonic;
        let is_recent = |(_, at): (_, Duration)| now < at + LEAVING_TIMEOUT;
        self.peers
            .retain(|peer| peer.is_listed || peer.reporter.is_some_and(is_recent));
    }

    pub(super) fn restart_recovery(&mut self, partition: Partition) {
        let state = self.state_mut(partition);
        (state.region_recovery, state.global_recovery) = Default::default();
    }

    /// Advances the recovery of an owned partition.
    pub(super) fn recover(&mut self, partition: Partition) {
        self.advance_first_copy(partition);
        if !self.has_copy(partition) {
            return;
        }
        let state = self.state(partition);
        let region = self.next_recovery(partition, &state.region_recovery, |peer| {
            self.is_local(peer)
        });
        let global = self.next_recovery(partition, &state.global_recovery, |_| true);
        if !self.serves(partition) {
            self.state_mut(partition).serving_since = self.round;
        }
        let state = self.state_mut(partition);
        (state.region_recovery, state.global_recovery) = (region, global);
    }

    fn next_recovery(
        &self,
        partition: Partition,
        current: &Recovery,
        counts: impl Fn(&Peer) -> bool,
    ) -> Recovery {
        let first_round = self.topology_since.1;
        let available = || {
            reported(
                self.reachable_peers().filter(|peer| counts(peer)),
                partition,
            )
        };
        let has_answered = |peer: &Peer| !counts(peer) || peer.acked_round >= first_round;
        // The topology may not list leaving members yet, so they get a round to make themselves known.
        let has_all_reports = || self.round > first_round && self.peers.iter().all(has_answered);
        let target: VersionVector = match current {
            Recovery::Done => return Recovery::Done,
            Recovery::Collecting if self.is_contacting_peers() && !has_all_reports() => {
                return Recovery::Collecting;
            }
            Recovery::Collecting => available(),
            Recovery::CatchingUp(target) => {
                let mut target = target.clone();
                target.meet(&available());
                target
            }
        };
        match self.replica.version(partition).dominates(&target) {
            true => Recovery::Done,
            false => Recovery::CatchingUp(target),
        }
    }

    /// Drops a partition that this member does not own, once its new replicas have every update.
    pub(super) fn hand_off(&mut self, partition: Partition) {
        if !self.holds(partition) && !self.serves(partition) {
            self.state_mut(partition).first_copy = Recovery::Collecting;
            return;
        }
        let mut is_handed_off = match self.placement.members {
            0 => self
                .topology
                .regions
                .iter()
                .any(|region| self.has_taken_over(&region.name, partition)),
            _ => self.has_taken_over(&self.config.me.region, partition),
        };
        if planted!(DropsBeforeHandoff) {
            is_handed_off = true;
        }
        if is_handed_off {
            self.replica.drop_partition(partition);
            self.restart_recovery(partition);
            let round = self.round;
            let state = self.state_mut(partition);
            state.first_copy = Recovery::Collecting;
            state.history.reset(round);
            state.interrupted = None;
            (
                state.frontier,
                state.next_frontier,
                state.exchange,
                state.lag,
            ) = Default::default();
        }
    }

    /// Whether all of a region's replicas serve the partition and have this member's updates, by reports that follow the
    /// topology change.
    fn has_taken_over(&self, region: &str, partition: Partition) -> bool {
        let own = self.replica.version(partition);
        let ring = (self.placement.members, self.placement.replication_factor);
        let members = || {
            self.peers
                .iter()
                .filter(|peer| peer.is_on_ring && *peer.id.region == *region)
        };
        let is_current = |peer: &Peer| {
            let has_same_ring = (peer.report.ring_members, peer.report.replication_factor) == ring;
            peer.is_reachable(self.now.monotonic)
                && peer.acked_round >= self.topology_since.1
                && (has_same_ring || !self.is_local(peer))
        };
        let mut replicas = members()
            .filter(|peer| peer.replicates(partition))
            .peekable();
        replicas.peek().is_some()
            && replicas.all(|peer| {
                is_current(peer)
                    && peer.owns(partition)
                    && peer.serves(partition)
                    && peer.version(partition).dominates(own)
            })
    }
}
