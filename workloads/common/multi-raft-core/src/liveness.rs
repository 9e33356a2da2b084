//! Failure detection for quiescent groups, with one heartbeat per pair of members.
//!
//! A heartbeat carries a digest of the quiescent groups that its sender leads and its receiver
//! follows. It counts only if the receiver computes the same digest. After an election timeout
//! without one that counts, both sides wake these groups. This one rule covers crashes, restarts,
//! partitions and lost messages.

use std::collections::{BTreeMap, BTreeSet};

use quorate_raft::{MemberAddress, MemberId, Now, Position};

use crate::config::Config;
use crate::types::GroupId;

/// A peer's part in a quiescent group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerRole {
    Leader,
    Follower,
    /// A follower that was down when the group quiesced. Its return wakes the group.
    Down,
}

/// The quiescent groups that this member shares with each peer.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    peers: BTreeMap<MemberId, Peer>,
    next_heartbeat: Option<Now>,
}

#[derive(Debug, Default)]
struct Peer {
    address: MemberAddress,
    last_heard: Option<Now>,
    leads: QuiescentSet,
    follows: QuiescentSet,
    missed: BTreeSet<GroupId>,
}

impl Peer {
    fn needs_heartbeat(&self) -> bool {
        !self.follows.hashes.is_empty() || !self.missed.is_empty()
    }

    fn is_watched(&self) -> bool {
        self.needs_heartbeat() || !self.leads.hashes.is_empty()
    }
}

#[derive(Debug, Default)]
struct QuiescentSet {
    hashes: BTreeMap<GroupId, u64>,
    /// The XOR of `hashes`.
    digest: u64,
    /// When the peer last had the same digest.
    confirmed: Now,
}

impl QuiescentSet {
    fn insert(&mut self, group: GroupId, last: Position, now: Now) {
        if self.hashes.is_empty() {
            self.confirmed = now;
        }
        let hash = [group, last.term, last.index].into_iter().fold(0, mix);
        let earlier = self.hashes.insert(group, hash);
        assert!(earlier.is_none(), "a group wakes before it quiesces again");
        self.digest ^= hash;
    }

    fn remove(&mut self, group: GroupId) {
        if let Some(hash) = self.hashes.remove(&group) {
            self.digest ^= hash;
        }
    }
}

/// One round of a multiplicative hash. It is part of the wire format.
fn mix(state: u64, value: u64) -> u64 {
    let product = (state ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}

impl Liveness {
    /// Starts to watch a peer for a group that quiesced with the entry `last`.
    pub(crate) fn watch(
        &mut self,
        group: GroupId,
        last: Position,
        (id, address): (MemberId, &MemberAddress),
        role: PeerRole,
        now: Now,
    ) {
        let peer = self.peers.entry(id).or_default();
        if peer.address != *address {
            peer.address = address.clone();
        }
        match role {
            PeerRole::Leader => peer.leads.insert(group, last, now),
            PeerRole::Follower => peer.follows.insert(group, last, now),
            PeerRole::Down => _ = peer.missed.insert(group),
        }
        self.next_heartbeat.get_or_insert(now);
    }

    pub(crate) fn unwatch(&mut self, group: GroupId, id: MemberId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.leads.remove(group);
            peer.follows.remove(group);
            peer.missed.remove(&group);
        }
    }

    /// Records any message from a peer. Returns the groups that quiesced while it was down.
    pub(crate) fn on_message(&mut self, from: MemberId, now: Now) -> BTreeSet<GroupId> {
        let peer = self.peers.entry(from).or_default();
        peer.last_heard = Some(now);
        std::mem::take(&mut peer.missed)
    }

    /// Returns whether the digest matches this member's.
    pub(crate) fn on_heartbeat(&mut self, from: MemberId, digest: u64, now: Now) -> bool {
        let leads = &mut self.peers.entry(from).or_default().leads;
        if leads.digest == digest {
            leads.confirmed = now;
        }
        leads.digest == digest
    }

    pub(crate) fn on_matching_reply(&mut self, from: MemberId, now: Now) {
        self.peers.entry(from).or_default().follows.confirmed = now;
    }

    /// For how long no message has come from a peer.
    pub(crate) fn silence(&self, id: MemberId, now: Now) -> Now {
        let heard = self.peers.get(&id).and_then(|peer| peer.last_heard);
        heard.map_or(Now::MAX, |heard| now.saturating_sub(heard))
    }

    /// When a peer last confirmed that it leads its quiescent groups.
    pub(crate) fn leader_confirmed(&self, id: MemberId) -> Now {
        self.peers
            .get(&id)
            .map_or(Now::ZERO, |peer| peer.leads.confirmed)
    }

    pub(crate) fn deadline(&self) -> Option<Now> {
        self.next_heartbeat
    }

    /// The groups to wake, because a peer has not confirmed them in time.
    pub(crate) fn expired(&self, now: Now, config: &Config) -> Vec<GroupId> {
        let sets = self
            .peers
            .values()
            .flat_map(|peer| [&peer.leads, &peer.follows]);
        sets.filter(|set| now >= set.confirmed + config.election_timeout)
            .flat_map(|set| set.hashes.keys().copied())
            .collect()
    }

    /// The receiver and digest of each heartbeat to send now. Schedules the next round.
    pub(crate) fn heartbeats(
        &mut self,
        now: Now,
        config: &Config,
    ) -> Vec<(MemberId, MemberAddress, u64)> {
        let is_recent = |heard| now < heard + config.election_timeout;
        self.peers
            .retain(|_, peer| peer.is_watched() || peer.last_heard.is_some_and(is_recent));
        let interval = config.heartbeat_interval.max(config.election_timeout / 4);
        self.next_heartbeat = self
            .peers
            .values()
            .any(Peer::is_watched)
            .then_some(now + interval);
        let receivers = self.peers.iter().filter(|(_, peer)| peer.needs_heartbeat());
        receivers
            .map(|(id, peer)| (*id, peer.address.clone(), peer.follows.digest))
            .collect()
    }
}
