//! The state of a GeoStore [`Node`], and the queries that its parts share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_replication::FailureDetector;
use quorate_store::{Read, StateError};
use quorate_wire::geo_store::Topology;

use super::io::{Config, Counters, Effect, MemberId, Now, RepairProgress};
use super::message::{self, Dots, Message, Rows};
use super::partition::{PartitionState, Recovery};
use super::peer::Peer;
use super::pending::Pending;
use super::placement::Placement;
use super::progress::Migration;
use crate::causal::{Actor, Partition, VersionVector};
use crate::partition_set::PartitionSet;
use crate::pipeline::Publication;
use crate::redis;
use crate::replica::{KeyRange, Page, Replica, ReplicaError};

/// How long a member waits for silent peers after its start or a topology change, before it treats them as down.
pub(super) const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// One member of a GeoStore, as a state machine.
pub struct Node<S> {
    pub(super) config: Config,
    pub(super) now: Now,
    pub(super) replica: Replica<S>,
    pub(super) partitions: Vec<PartitionState>,
    pub(super) topology: Topology,
    pub(super) topology_digest: u64,
    /// When the topology last changed, and the first report round after that.
    pub(super) topology_since: (Duration, u64),
    /// The ring of this member's region.
    pub(super) placement: Placement,
    pub(super) owned: PartitionSet,
    pub(super) peers: Vec<Peer>,
    /// For the members of this region.
    pub(super) detector: FailureDetector,
    pub(super) pending: Pending,
    /// The current report round, from 1, and when it began.
    pub(super) round: u64,
    pub(super) round_at: Duration,
    pub(super) round_unix_ms: u64,
    /// Milliseconds by which each other region was behind this member in that round.
    pub(super) divergence: BTreeMap<String, u64>,
    pub(super) started_at: Duration,
    pub(super) saved_at: Duration,
    /// The partitions without a complete copy, as last stored.
    pub(super) saved_uncopied: PartitionSet,
    /// Whether the store has lost writes that no other replica has supplied yet.
    pub(super) needs_repair: bool,
    pub(super) is_disk_full: bool,
    /// The new data that peers have added since the disk became full.
    pub(super) overdraft_bytes: usize,
    pub(super) is_draining: bool,
    pub(super) migration: Migration,
    pub(super) redis: Arc<redis::Shared>,
    /// The most recent processes of other regions.
    pub(super) remote_actors: Vec<Actor>,
    /// The last message ID. IDs start at a random number, so that they differ between processes.
    pub(super) last_id: u64,
    pub(super) effects: Vec<Effect>,
    pub(super) published: Vec<Publication>,
    pub(super) counters: Counters,
    pub(super) repair: Option<RepairProgress>,
}

impl<S: Read> Node<S> {
    pub(super) fn all_partitions(&self) -> std::ops::Range<Partition> {
        0..self.config.replica.layout.partitions()
    }

    /// Checks a partition number from a peer.
    pub(super) fn checked_partition(&self, number: u32) -> Result<Partition, ReplicaError> {
        let partition = Partition::try_from(number).ok();
        partition
            .filter(|it| self.all_partitions().contains(it))
            .ok_or(ReplicaError::Malformed)
    }

    pub(super) fn state(&self, partition: Partition) -> &PartitionState {
        &self.partitions[usize::from(partition)]
    }

    pub(super) fn state_mut(&mut self, partition: Partition) -> &mut PartitionState {
        &mut self.partitions[usize::from(partition)]
    }

    /// Whether this member has any of the partition's data.
    pub(super) fn holds(&self, partition: Partition) -> bool {
        !self.replica.version(partition).is_empty() || self.replica.tree(partition).root() != 0
    }

    /// Whether it can run requests for the partition. A former owner can, until it has handed the partition off.
    pub(super) fn serves(&self, partition: Partition) -> bool {
        self.state(partition).region_recovery == Recovery::Done
    }

    pub(super) fn is_local(&self, peer: &Peer) -> bool {
        peer.id.region == self.config.me.region
    }

    pub(super) fn local_id(&self, ordinal: u32) -> MemberId {
        let region = self.config.me.region.clone();
        MemberId { region, ordinal }
    }

    pub(super) fn local_peer(&self, ordinal: u32) -> Option<&Peer> {
        self.peers
            .iter()
            .find(|peer| peer.id.ordinal == ordinal && self.is_local(peer))
    }

    /// Whether a member of this region is believed to be running.
    pub(super) fn is_up(&self, peer: &Peer) -> bool {
        let is_busy = self.now.monotonic < peer.busy_until;
        !peer.is_disconnected && (is_busy || self.detector.is_alive(peer.id.ordinal))
    }

    pub(super) fn reachable_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers
            .iter()
            .filter(|peer| peer.is_reachable(self.now.monotonic))
    }

    /// Whether silent peers may just not have answered yet.
    pub(super) fn is_contacting_peers(&self) -> bool {
        self.now.monotonic < self.topology_since.0 + CONTACT_TIMEOUT
    }

    /// The monotonic clock in milliseconds. It is signed because updates can be older than the process.
    pub(super) fn now_ms(&self) -> i64 {
        self.now.monotonic.as_millis() as i64
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn send(&mut self, to: MemberId, message: Message) {
        let (actor, moved) = (self.config.replica.actor, self.replica.moved());
        let bytes = message::encode(&self.config.me, actor, moved, &to, message);
        self.effects.push(Effect::Send(to, bytes));
    }

    /// Reads one page of these ranges for a peer.
    pub(super) fn read_rows(
        &mut self,
        partition: Partition,
        ranges: &[KeyRange],
    ) -> Result<Rows, ReplicaError> {
        let (page, remaining) =
            self.replica
                .read_page(partition, ranges, self.config.batch_bytes)?;
        Ok(self.rows(partition, page, remaining))
    }

    /// A page that was just read, with the versions that go with it.
    pub(super) fn rows(&self, partition: Partition, page: Page, remaining: Vec<KeyRange>) -> Rows {
        Rows {
            page,
            version: Dots::of(self.replica.version(partition)),
            remaining,
            moved: 0,
            pruned: Some(Dots::of(self.replica.pruned(partition))),
            has_only_changes: false,
        }
    }

    pub(super) fn merge_rows(
        &mut self,
        partition: Partition,
        rows: &Rows,
    ) -> Result<(), ReplicaError> {
        if rows.has_only_changes {
            let theirs = rows.version.version();
            return self
                .replica
                .merge_changes(partition, &rows.page, &theirs, self.now.unix_ms);
        }
        self.replica.note_pruned(partition, &rows.pruned());
        self.replica.merge_page(
            partition,
            &rows.page,
            &rows.version.version(),
            self.now.unix_ms,
        )
    }

    /// Counts and ignores a peer's malformed data. Only a failure of the store remains an error.
    pub(super) fn ignore_malformed(
        &mut self,
        result: Result<(), ReplicaError>,
    ) -> Result<(), StateError> {
        match result {
            Ok(()) => {}
            Err(ReplicaError::Store(error)) => return Err(error),
            Err(_) => self.counters.malformed_messages += 1,
        }
        Ok(())
    }
}

/// All updates of a partition that these peers have reported.
pub(super) fn reported<'a>(
    peers: impl Iterator<Item = &'a Peer>,
    partition: Partition,
) -> VersionVector {
    let mut union = VersionVector::default();
    peers.for_each(|peer| union.join(peer.version(partition)));
    union
}
