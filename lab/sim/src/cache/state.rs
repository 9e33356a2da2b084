//! The state of a Cache simulation, and its events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_cache_core::aof::Checkpoint;
use quorate_cache_core::cluster::member::{FinalPosition, Input};
use quorate_cache_core::cluster::{ClusterMap, Layout, Name, Role};
use quorate_multi_raft_core::Request;

use super::op::{Op, Reply};
use super::oracle::Oracle;
use super::parameters::Parameters;

pub(super) const RESYNC: &str = "faults aimed at a resync";
pub(super) const MIGRATION: &str = "faults aimed at a slot migration";
pub(super) const MIGRATION_COMMIT: &str = "faults aimed at the commit of a slot migration";
pub(super) const RECOVERY: &str = "faults aimed at a recovery from disk";
pub(super) const SAVE: &str = "faults aimed at a compaction of the log";
pub(super) const FAILOVER: &str = "faults aimed at a failover";
pub(super) const IN_SYNC_CHANGE: &str = "faults aimed at a change of an in-sync set";

pub(super) type World = crate::harness::World<Cache>;

/// The cache cluster's [`crate::Simulation`].
pub struct Cache {
    pub(super) parameters: Parameters,
    /// The desired numbers of shards and replicas.
    pub(super) layout: Layout,
    /// The committed map.
    pub(super) map: Arc<ClusterMap>,
    pub(super) clients: Vec<Client>,
    pub(super) oracle: Oracle,
    /// By node.
    pub(super) volumes: BTreeMap<usize, Volume>,
    /// The results of a plan's reads that await their replies, by call.
    pub(super) read_results: BTreeMap<u64, serde_json::Value>,
    /// The nodes whose promises the current event may have broken.
    pub(super) changed_nodes: Vec<usize>,
    pub(super) recovery: RecoverySize,
    /// The next lease grant is the last message between its controller and its primary.
    pub(super) isolates_after_grant: bool,
}

/// The data that nodes may have to copy after the faults.
#[derive(Default)]
pub(super) struct RecoverySize {
    /// The size of the largest snapshot that a node could have sent.
    pub snapshot_bytes: u64,
    /// By node: the bytes of the writes that it was sent. They make the snapshot grow.
    pub stream_bytes: BTreeMap<usize, u64>,
    /// By node: the shards and migrations that it has begun to copy.
    pub sources: BTreeMap<usize, BTreeSet<(&'static str, u64)>>,
}

/// What a persistent node keeps besides its log.
#[derive(Default)]
pub(super) struct Volume {
    pub snapshot: Vec<u8>,
    pub checkpoint: Checkpoint,
    /// The latest batch that must outlast a power loss.
    pub synced: u64,
    /// The disk's count at the latest load.
    pub power_losses: u64,
    /// The end of the latest batch that was written or loaded. It must outlast a crash.
    pub end: Checkpoint,
    /// Whether the latest process has closed the log.
    pub is_closed: bool,
    pub final_position: Option<FinalPosition>,
    /// Whether a bit of the log flips before the next load.
    pub will_be_damaged: bool,
    /// Whether one has flipped since the latest successful load.
    pub is_damaged: bool,
}

/// An event of the cache simulation.
pub enum Event {
    /// A node learns that it cannot reach another.
    Disconnected { at: usize, name: Name },
    /// A process's shutdown grace period ends.
    Kill { at: usize, generation: u64 },
    /// A controller's delayed proposal reaches its Raft member.
    Propose {
        at: usize,
        id: u64,
        request: Request,
    },
    /// A persistent node has read its disk.
    Load { at: usize },
    /// A node with a damaged log looks at its state again.
    PollRepair { at: usize },
    /// A node begins a graceful shutdown.
    Restart { at: usize },
    /// A write of a node's log ends.
    LogWritten { at: usize },
    /// A client starts a request.
    Client { client: usize },
    /// A request arrives at a node.
    Request { client: usize, op: Op, at: usize },
    /// A reply arrives at a client.
    Reply { client: usize, op: Op, reply: Reply },
    /// A client's request times out.
    ClientTimeout { client: usize, number: u64 },
    /// A `FLUSHALL` arrives at a node.
    Flush { at: usize },
    /// A pipeline of writes arrives at a node.
    Pipeline { at: usize },
    /// The desired layout changes.
    Scale,
    /// It becomes the smallest one.
    ScaleIn,
    /// The operator reconciles.
    Reconcile,
    /// The operator receives a map.
    Observed { map: Arc<ClusterMap> },
    /// The operator's layout arrives at a controller.
    SetLayout { at: usize, layout: Layout },
    /// A node reads an input that waited for a long command.
    Input { at: usize, input: Input },
    /// A blocked node's keepalive runs.
    Keepalive { at: usize },
    /// A command that began at this reading of the node's clock ends.
    EndStall { at: usize, since: Duration },
    /// A busy primary must still have this role.
    ExpectPrimary { at: usize, role: Role },
    /// The primary with this role must have been replaced.
    ExpectFailover { role: Role },
}

/// A client's request in flight and its cached route per key.
#[derive(Debug, Default)]
pub struct Client {
    pub(super) busy: Option<u64>,
    pub(super) number: u64,
    pub(super) routes: BTreeMap<u8, usize>,
}
