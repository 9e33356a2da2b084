//! The configuration, inputs, effects and status of a [`Node`](super::Node).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_store::Batch;
use quorate_wire::geo_store::{RegionDivergence, Topology};

use crate::api::{Error, Request, Response};
use crate::causal::VersionVector;
use crate::pipeline::Publication;
use crate::replica::{Conflict, KeyCounts, ReplicaConfig, ReplicaStats};

/// The largest message between members.
pub const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// How often the caller passes [`Input::Tick`].
pub const TICK_INTERVAL: Duration = Duration::from_millis(50);

/// A member of the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId {
    pub region: Arc<str>,
    /// Its number in the region, which is its pod's ordinal.
    pub ordinal: u32,
}

impl std::fmt::Display for MemberId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.region, self.ordinal)
    }
}

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member.
    pub me: MemberId,
    /// The replica's settings. The actor must be random at every start.
    pub replica: ReplicaConfig,
    /// How long a request waits for other replicas.
    pub request_timeout: Duration,
    /// How long a request waits for its session's updates.
    pub session_timeout: Duration,
    /// The memory for all peers' hints.
    pub max_hint_bytes: usize,
    /// How long a hint is kept.
    pub max_hint_age: Duration,
    /// The approximate size of a delta batch or an anti-entropy page.
    pub batch_bytes: usize,
    /// Rows that maintenance may visit per report round, over all partitions.
    pub maintenance_rows: usize,
    /// The rows that the backfill of indexes reads per tick. All requests wait while it does.
    pub backfill_bytes: usize,
    /// Under constant writes version vectors are never equal, so each partition is also compared
    /// with a peer's this often.
    pub verify_interval: Duration,
    /// Whether a request that promises one winner is refused if it could have several.
    pub requires_single_winner: bool,
}

/// The time of a step.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// A monotonic clock, for timeouts.
    pub monotonic: Duration,
    /// The wall clock in Unix milliseconds, for timestamps and expiry. It may be wrong and may step backwards.
    pub unix_ms: u64,
}

/// The caller's name for a request; unique within the process.
pub type RequestId = u64;

/// What happens to a node.
#[derive(Clone, Debug)]
pub enum Input {
    /// A client request. It gets exactly one [`Effect::Respond`].
    Request(RequestId, Request),
    /// A message from another member. Messages may be lost, repeated and reordered.
    Message(Bytes),
    /// The connection to a member failed, so messages may have been lost. This only speeds up failover.
    Disconnected(MemberId),
    /// The spec's regions have changed.
    Topology(Topology),
    /// The disk is below, or back above, its reserve. While it is full, new data is refused.
    DiskFull(bool),
    /// The member is about to stop, so another replica should run Redis commands.
    Drain,
    /// Time has passed.
    Tick,
}

/// What a node asks its caller to do.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Responds to a request.
    Respond(RequestId, Result<Response, Error>),
    /// Sends a message, at the address that [`Topology::address`] gives.
    Send(MemberId, Bytes),
    /// Records a conflict.
    Conflict(Conflict),
}

/// The result of some steps. The caller writes the batch and fsyncs it before it carries out the effects or steps again.
#[derive(Debug, Default)]
pub struct Ready {
    /// The writes; often empty.
    pub batch: Batch,
    /// The effects, in order.
    pub effects: Vec<Effect>,
    /// The `ring::hash` of each key that changed on this replica, for watches.
    pub changed_keys: Vec<u64>,
    /// The messages for this member's Pub/Sub subscribers.
    pub published: Vec<Publication>,
}

/// A node's state, for metrics and the member's status.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The size of the local data.
    pub replica: ReplicaStats,
    pub key_counts: KeyCounts,
    /// Partitions that the ring assigns to this member.
    pub owned_partitions: u32,
    /// The owned partitions that have caught up within the region.
    pub recovered: Vec<crate::causal::Partition>,
    /// Owned partitions that have not caught up with the reachable replicas since the start or the last ring change.
    pub recovering_partitions: u32,
    /// The recovering partitions whose first copy has not arrived yet.
    pub loading_partitions: u32,
    /// Partitions that this member no longer owns, and keeps until their replicas have its updates.
    pub handoff_partitions: u32,
    /// Partitions whose collections are still being indexed after an upgrade.
    pub unindexed_partitions: u32,
    /// Conflicts that were resolved but not reported, because there were too many at once.
    pub unlisted_conflicts: u64,
    /// Partitions of the whole store whose keys are not known to be placed by their hash tags.
    pub unmigrated_partitions: u32,
    /// Whether this member lets that migration start.
    pub allows_migration: bool,
    /// Partitions with updates from over a second ago that no other member has confirmed.
    pub unreplicated_partitions: u32,
    /// The members of the topology that are down or silent.
    pub unreachable: Vec<MemberId>,
    /// For each pair of regions, the age of the oldest update in one that the other has not confirmed.
    pub divergence: Vec<RegionDivergence>,
    /// This member's own part of [`Status::divergence`].
    pub own_divergence: Vec<RegionDivergence>,
    /// How long the oldest update has waited for the stability frontier. Pruning is stalled for that long.
    pub stability_lag: Duration,
    /// Whether each member of this region has every partition.
    pub is_fully_replicated: bool,
    /// Requests without a response, including other members'.
    pub pending_requests: usize,
    /// Memory used by hints.
    pub hint_bytes: usize,
    /// Set while anti-entropy pulls rows.
    pub repair: Option<RepairProgress>,
    /// Totals since the start.
    pub counters: Counters,
}

/// What the running anti-entropy exchanges, and those just before them, have received.
#[derive(Clone, Copy, Debug, Default)]
pub struct RepairProgress {
    /// It includes the empty pages of a search among old rows.
    pub pages: u64,
    pub bytes: u64,
}

/// A node's state of one partition.
#[derive(Clone, Copy, Debug)]
pub struct PartitionStatus<'a> {
    /// Whether the ring assigns it to this member.
    pub is_owned: bool,
    /// Whether it has caught up with the reachable replicas, and so serves sessions.
    pub is_recovered: bool,
    /// The updates that every replica has. Sessions leave them out.
    pub stable: &'a VersionVector,
    /// The causal stability frontier, below which it is pruned.
    pub frontier: &'a VersionVector,
    /// The exchanges since the start that began to pull whole Merkle leaves, by [`FullTransfer`].
    pub full_transfers: [u64; FullTransfer::ALL.len()],
}

/// Why an anti-entropy exchange pulls whole Merkle leaves, and not only the missed rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FullTransfer {
    /// The replica has no update of the partition.
    FirstCopy,
    /// The replica has missed a delete whose tombstone is pruned.
    PrunedDeletes,
    /// The peer has no missing update, so the exchange only compares the rows.
    Verification,
    /// Moving rows to another partition makes no update, so no page of changes would show it.
    Migration,
}

impl FullTransfer {
    /// In the order of their discriminants.
    pub const ALL: [Self; 4] = [
        Self::FirstCopy,
        Self::PrunedDeletes,
        Self::Verification,
        Self::Migration,
    ];
}

/// A node's totals since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Requests passed to a replica on another member.
    pub forwarded_requests: u64,
    /// Deltas received from peers.
    pub deltas_received: u64,
    /// Hints dropped at their size or age limit.
    pub hints_dropped: u64,
    /// Quorum reads that found differing replicas.
    pub read_repairs: u64,
    /// Completed anti-entropy exchanges.
    pub anti_entropy_exchanges: u64,
    /// Bytes of rows received by anti-entropy.
    pub anti_entropy_bytes: u64,
    /// Exchanges that began to pull whole Merkle leaves, and not only the missed rows.
    pub anti_entropy_full_transfers: u64,
    /// Exchanges that continued an interrupted one.
    pub anti_entropy_continuations: u64,
    /// Bytes of rows read for other members' anti-entropy.
    pub anti_entropy_read_bytes: u64,
    /// Messages that could not be decoded.
    pub malformed_messages: u64,
    /// Messages of an unknown type, from a member outside the topology, or from a release that
    /// cannot read the store's format.
    pub ignored_messages: u64,
    /// See [`quorate_replication::FailureDetector::errors`].
    pub gossip_errors: u64,
}
