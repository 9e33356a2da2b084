//! Causal stability in a GeoStore: which updates every replica in every region has, and the pruning that this allows.
//!
//! A replica that is unreachable keeps its last report, so stability stops there until it returns or leaves the topology.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_store::{Read, StateError};

use super::message::Dots;
use super::partition::{NextFrontier, is_stable};
use super::peer::Peer;
use super::state::{Node, reported};
use crate::causal::{Actor, Partition, VersionVector};
use crate::partition_set::PartitionSet;
use crate::planted::planted;
use crate::replica::Maintenance;

const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// What a restarted member needs while some region is unreachable.
#[derive(Clone, PartialEq, prost::Message)]
struct SavedState {
    /// The stable version of each partition, which keeps session tokens small.
    #[prost(message, repeated, tag = "1")]
    stable: Vec<Dots>,
    /// When the oldest update beyond them arrived, in Unix seconds, so that divergence does not restart from 0.
    #[prost(uint64, optional, tag = "2")]
    oldest_unstable: Option<u64>,
    /// The partitions without a complete copy, one bit each.
    #[prost(fixed64, tag = "3")]
    uncopied: u64,
    /// Always true. After a rollback without it, 0.6.0 would refuse sorted sets and lists until it
    /// has heard from every region.
    #[prost(bool, tag = "4")]
    allows_redis_types: bool,
    /// The moved sources that are not migrated yet. A restored backup has none.
    #[prost(fixed64, tag = "5")]
    in_transit: u64,
    /// Those of them that the member served when it moved them.
    #[prost(fixed64, tag = "6")]
    served: u64,
    /// Whether the replica's record of its pruned updates is complete. A restore does not set this,
    /// and releases up to 0.5.0 kept no such record.
    #[prost(bool, tag = "7")]
    tracks_pruned: bool,
}

impl SavedState {
    fn read(stored: &Bytes) -> Result<Self, StateError> {
        Self::decode(stored.clone()).map_err(|error| {
            StateError::Corrupt(format!("the replication state is malformed: {error}"))
        })
    }
}

/// The stable version of each partition in a replica's local state.
pub(super) fn saved_stable(stored: &Bytes) -> Result<Vec<VersionVector>, StateError> {
    let saved = SavedState::read(stored)?;
    Ok(saved.stable.iter().map(Dots::version).collect())
}

impl<S: Read> Node<S> {
    /// Whether a region of another resource has another size than the topology says. Some of its replicas may then be unknown.
    pub(super) fn has_unknown_replicas(&self) -> bool {
        let differs = |peer: &Peer| {
            let region = self.topology.region(&peer.id.region);
            region.is_some_and(|region| region.members != peer.report.ring_members)
        };
        let mut remote = self.peers.iter().filter(|peer| peer.assigned.is_none());
        remote.any(|peer| peer.reporter.is_some() && differs(peer))
    }

    pub(super) fn advance_stability(&mut self, partition: Partition) {
        let (own, is_owner) = (
            self.replica.version(partition),
            self.owned.contains(partition),
        );
        // A former replica accepts writes until its handoff, and those may be concurrent with any update that it lacks.
        let counts = |peer: &Peer| {
            if planted!(IgnoresAbsentMembers) && !peer.is_reachable(self.now.monotonic) {
                return false;
            }
            peer.may_write(partition)
        };
        let replicas = self.peers.iter().filter(|peer| counts(peer));
        let mut versions = replicas
            .map(|peer| peer.version(partition))
            .chain((is_owner || self.serves(partition)).then_some(own));
        let Some(mut stable) = versions.next().cloned() else {
            return;
        };
        versions.for_each(|version| stable.meet(version));

        let state = &mut self.partitions[usize::from(partition)];
        state.stable.join(&stable);
        state.history.forget_stable(&state.stable);
        if !is_owner || state.frontier.dominates(&stable) {
            return;
        }
        let awaited = reported(self.peers.iter(), partition);
        let next = state.next_frontier.get_or_insert_with(|| NextFrontier {
            stable,
            awaited: awaited.clone(),
        });
        // An update that no peer reports any longer was lost with a disk.
        next.awaited.meet(&awaited);
        if let Some(next) = state
            .next_frontier
            .take_if(|next| own.dominates(&next.awaited))
        {
            state.frontier.join(&next.stable);
            assert!(
                state.stable.dominates(&state.frontier),
                "only stable updates are pruned"
            );
        }
    }

    /// Prunes tombstones, folds counters and deletes expired keys in an owned partition.
    pub(super) fn maintain(&mut self, partition: Partition) -> Result<(), StateError> {
        let actors = self.is_maintainer(partition).then(|| self.running_actors());
        let maintenance = Maintenance {
            frontier: &self.partitions[usize::from(partition)].frontier,
            is_stable: &|of, dot| is_stable(&self.partitions, of, dot),
            running_actors: actors.as_deref(),
            deletes_expired: actors.is_some(),
            confirmed_ms: self.confirmed_ms(partition),
        };
        let max_rows = self.config.maintenance_rows.div_ceil(self.partitions.len());
        let deltas = self
            .replica
            .maintain(partition, maintenance, max_rows, self.now.unix_ms)?;
        self.replicate(partition, &deltas);
        Ok(())
    }

    /// Whether this is the one replica that makes maintenance updates: the first of all regions, while it is in contact with
    /// the others and has their updates.
    fn is_maintainer(&self, partition: Partition) -> bool {
        let own = self.replica.version(partition);
        let allows = |peer: &Peer| {
            let is_later = self.config.me < peer.id && peer.is_reachable(self.now.monotonic);
            let is_current = peer.report.topology == self.topology_digest
                && peer.acked_round >= self.topology_since.1;
            (!peer.replicates(partition) || is_later && is_current)
                && own.dominates(peer.version(partition))
        };
        !self.is_contacting_peers() && self.peers.iter().all(allows)
    }

    /// The earliest wall clock in the last reports of the members that may write the partition. A renewal precedes the expiry
    /// time on its member's clock, so those reports include every renewal of a key that expired by then.
    fn confirmed_ms(&self, partition: Partition) -> u64 {
        let now_ms = self.now.unix_ms;
        if planted!(ExpiresUnconfirmed) {
            return now_ms;
        }
        let reported_ms = |peer: &Peer| peer.report.unix_ms.unwrap_or(0);
        let writers = self.peers.iter().filter(|peer| peer.may_write(partition));
        writers.map(reported_ms).fold(now_ms, u64::min)
    }

    pub(super) fn running_actors(&self) -> Vec<Actor> {
        let peers = self.peers.iter().filter_map(Peer::actor);
        peers.chain([self.config.replica.actor]).collect()
    }

    pub(super) fn save_stability(&mut self) {
        if self.now.monotonic < self.saved_at + SAVE_INTERVAL || self.is_disk_full {
            return;
        }
        self.saved_at = self.now.monotonic;
        self.save_state();
    }

    pub(super) fn save_state(&mut self) {
        self.saved_uncopied = self.uncopied();
        let age = self.oldest_age(|_, _| false);
        let saved = SavedState {
            stable: self
                .partitions
                .iter()
                .map(|state| Dots::of(&state.stable))
                .collect(),
            oldest_unstable: age.map(|age| self.now.unix_ms.saturating_sub(age) / 1000),
            uncopied: self.saved_uncopied.0,
            allows_redis_types: true,
            in_transit: self.in_transit().0,
            served: (self.migration.served & self.in_transit()).0,
            tracks_pruned: true,
        };
        let saved = saved.encode_to_vec();
        if *self.replica.local_state() != saved {
            self.replica.set_local_state(saved.into());
        }
    }

    pub(super) fn load_stability(&mut self) -> Result<(), StateError> {
        let saved = SavedState::read(self.replica.local_state())?;
        if !saved.tracks_pruned {
            self.all_partitions()
                .for_each(|partition| self.replica.assume_all_pruned(partition));
        }
        self.saved_uncopied = PartitionSet(saved.uncopied);
        self.migration.served = PartitionSet(saved.served);
        self.mark_migrated(self.replica.moved() - PartitionSet(saved.in_transit));
        for (state, stable) in self.partitions.iter_mut().zip(&saved.stable) {
            state.stable = stable.version();
        }
        let age_ms = saved.oldest_unstable.map_or(0, |at| {
            self.now.unix_ms.saturating_sub(at.saturating_mul(1000))
        });
        let at_ms = self.now_ms() - age_ms as i64;
        for (partition, state) in (0..).zip(&mut self.partitions) {
            state
                .history
                .record(self.replica.version(partition), 1, at_ms);
            state.history.forget_stable(&state.stable);
        }
        Ok(())
    }
}
