//! The state of a Cache simulation, and its events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_cache_core::aof::Checkpoint;
use quorate_cache_core::cluster::member::Input;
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
    /// The next lease grant is the last message between its controller and its primary.
    pub(super) isolates_after_grant: bool,
}

/// What a persistent node keeps besides its log.
#[derive(Default)]
pub(super) struct Volume {
    pub snapshot: Vec<u8>,
    pub checkpoint: Checkpoint,
    /// The latest batches that must outlast a crash, and a power loss.
    pub written: u64,
    pub synced: u64,
    /// The disk's count at the latest load.
    pub power_losses: u64,
    /// While it is damaged: when the user gives up waiting, and deletes it.
    pub damaged_until: Option<crate::queue::Time>,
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
    /// The desired layout changes.
    Scale,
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
