//! The state of a GeoStore simulation, and its events.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use fastrand::Rng;
use quorate_check::geo_store::{Operation, Tags};
use quorate_geo_store_core::api::Request;
use quorate_geo_store_core::causal::{Actor, Dependencies, Dot, VersionVector};
use quorate_geo_store_core::node::{FullTransfer, Input, MessageSummary, Node, RequestId};
use quorate_geo_store_core::write_back::WriteBackStore;

use super::entries::Entries;
use super::expiry::ExpiringSets;
use super::keys::Key;
use super::machine::{Disk, Machine};
use super::parameters::Parameters;
use crate::queue::Time;

pub(super) type World = crate::harness::World<GeoStore>;

/// The GeoStore's [`crate::Simulation`].
pub struct GeoStore {
    pub(super) parameters: Parameters,
    pub(super) machines: Vec<Machine>,
    pub(super) regions: Vec<Region>,
    /// Every revision of the topology. A region that is not listed is `None`.
    pub(super) revisions: Vec<Vec<Option<Ring>>>,
    pub(super) clients: Vec<Client>,
    /// The session token of each client of a plan.
    pub(super) plan_sessions: BTreeMap<usize, Dependencies>,
    pub(super) keys: Vec<Key>,
    pub(super) expiring: ExpiringSets,
    pub(super) redis_tags: RedisTags,
    pub(super) migration: Migration,
    /// The indexes of the keys that are being written.
    pub(super) active_keys: Vec<usize>,
    /// The requests without a response.
    pub(super) pending: BTreeMap<RequestId, Pending>,
    /// The retries that may still take effect, each with the index of its first attempt.
    pub(super) sent_retries: BTreeMap<RequestId, usize>,
    pub(super) history: Vec<Operation>,
    /// For each operation, its partition and the part of [`Updates::dots`] that was created while it ran.
    pub(super) dots_of: Vec<(usize, Range<usize>)>,
    /// By partition.
    pub(super) updates: Vec<Updates>,
    pub(super) entries: Entries,
    /// Whether a disk has been lost or restored.
    pub(super) has_replaced_disk: bool,
    /// The highest reading from which a wall clock was stepped. `None` until the first step.
    pub(super) max_stepped_ms: Option<u64>,
    /// The largest size that any replica has had.
    pub(super) max_stored_bytes: u64,
    /// A node, and what a corruption will leave of its store.
    pub(super) corruption: Option<(usize, Disk)>,
    pub(super) repair: Option<Repair>,
    pub(super) recovery: Recovery,
    /// The nodes whose promises are due for a check, each with the keys that may have changed.
    pub(super) changed: BTreeMap<usize, BTreeSet<usize>>,
    /// The source of request IDs, session IDs, quorum IDs and the history's times.
    sequence: u64,
}

/// What the members have to catch up with after the faults.
#[derive(Default)]
pub struct Recovery {
    /// By partition: the updates that were made during the faults.
    pub targets: Vec<VersionVector>,
    /// By node and partition: the version vectors when the faults ended.
    pub versions: Vec<Vec<VersionVector>>,
    /// By node: its transfers of whole leaves that may have run since then, for a valid reason.
    pub full_transfers: BTreeMap<usize, u64>,
    /// The IDs of the pages that were requested during the faults.
    pub early_requests: BTreeSet<u64>,
    /// By node: the size of those pages that may have been sent to it after the faults.
    pub early_bytes: BTreeMap<usize, u64>,
}

/// A message between members.
#[derive(Clone, Debug)]
pub struct Message {
    pub bytes: Bytes,
    pub summary: MessageSummary,
    /// Shared with its duplicates and replays.
    pub first_delivery: Rc<OnceCell<Delivery>>,
}

/// The arrival of a message at a process.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    pub generation: u64,
    /// The number of ticks that the process had had.
    pub ticks: u32,
    /// Whether the process had to ignore it, because of its sender's region or migration.
    pub is_ignored: bool,
}

/// The repair of a member's corrupt store.
pub struct Repair {
    pub at: usize,
    /// The member reaches no other one before this time.
    pub isolated_until: Time,
    /// Its version vectors before the corruption.
    pub versions: Vec<VersionVector>,
    /// The converged value of each key.
    pub values: Vec<Tags>,
    /// The key of each read in flight.
    pub reads: BTreeMap<RequestId, usize>,
    pub is_done: bool,
}

/// A region in the topology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ring {
    pub members: u32,
    pub replication_factor: u32,
    /// The endpoints that other resources list. They include the members that are still leaving.
    pub endpoints: u32,
}

impl Ring {
    /// The number of replicas of each partition.
    pub fn copies(self) -> u32 {
        self.members.min(self.replication_factor)
    }
}

/// What the user wants of a region, and what has happened to it.
pub struct Region {
    pub desired: Ring,
    /// The revision in which its ring last changed.
    pub changed_in: usize,
    /// Changes with its ring, and when one of its disks is lost or restored.
    pub quorum_id: u64,
    /// Whether its members have handed off their partitions since the ring last changed.
    pub is_settled: bool,
}

/// A client. It has one request at a time.
#[derive(Default)]
pub struct Client {
    pub region: usize,
    /// The session's ID and token.
    pub session: Option<(u64, Dependencies)>,
    /// An acknowledged increment that it sends again, as if the response had been lost, with
    /// its index in the history.
    pub retry: Option<(Request, usize)>,
    /// The key that it has just written, and reads next.
    pub reads_back: Option<usize>,
    /// Its successful requests in the current phase.
    pub successes: u32,
}

/// A request without a response.
pub struct Pending {
    pub client: usize,
    pub at: usize,
    pub request: Request,
    /// Its index in the history, unless it is a retry or its key is untyped.
    pub index: Option<usize>,
    /// The region's quorum ID when it was sent.
    pub quorum_id: Option<u64>,
    /// The number of ticks that its node has had since it arrived.
    pub ticks: u32,
    /// The lowest reading of any wall clock since it was sent, in Unix milliseconds.
    pub min_clock_ms: u64,
    /// For an overwrite: the region's [`super::World::caught_up_id`] when it was sent.
    pub caught_up_id: Option<u64>,
    /// See [`World::stable_tags`], as of when it was sent.
    pub stable_tags: Tags,
}

/// The updates of one partition that have reached a disk.
#[derive(Clone, Default)]
pub struct Updates {
    /// In order of creation.
    pub dots: Vec<Dot>,
    /// The version vector with which each was first stored.
    pub contexts: BTreeMap<Dot, VersionVector>,
    pub all: VersionVector,
    /// Those that some node has taken to be on every replica.
    pub stable: VersionVector,
    /// Those that were on a disk when it was lost or restored.
    pub on_lost_disks: VersionVector,
    /// For each node, those that it has ever stored.
    pub stored_by: Vec<VersionVector>,
    /// Whether the last copy of one was lost.
    pub has_losses: bool,
    /// The replica that made each. A former replica's updates and renamed ones are not listed.
    pub authors: BTreeMap<Dot, usize>,
    /// For each node, those from before its current disk or ring.
    pub unconfirmed_by: Vec<VersionVector>,
    /// Those that a restored or unlisted member may have served the partition without.
    pub missed: BTreeSet<Dot>,
    /// Those that a member had when it moved the partition's tagged keys.
    pub moved: VersionVector,
    /// Those that were on a disk that was lost before it moved these keys.
    pub on_lost_unmoved_disks: VersionVector,
    /// The positions in `dots` of those that no other disk could move instead.
    pub lost_before_move: BTreeSet<usize>,
}

impl Updates {
    /// Notes that the updates so far may become stable without a valid report of these nodes.
    pub fn mark_unconfirmed(&mut self, nodes: Range<usize>) {
        for unconfirmed in &mut self.unconfirmed_by[nodes] {
            unconfirmed.join(&self.all);
            // A sole replica's updates can be stable before their fsync.
            unconfirmed.join(&self.stable);
        }
    }
}

/// A member's process.
pub struct Process {
    pub node: Node<WriteBackStore>,
    pub store: WriteBackStore,
    pub actor: Actor,
    /// The revision of the topology that it has loaded.
    pub revision: usize,
    pub is_commit_scheduled: bool,
    /// Whether the inputs since the last commit include a tick.
    pub has_ticked: bool,
    pub ticks: u32,
    /// By partition and cause: the transfers of whole leaves that have been counted.
    pub full_transfers: Vec<[u64; FullTransfer::ALL.len()]>,
    /// The bytes that it had pulled by anti-entropy when the faults ended.
    pub repair_bytes: u64,
    /// The partitions that it recovered while it could reach no replica with the stable updates, and still lacks them.
    pub recovered_alone: BTreeSet<usize>,
}

/// An event of the GeoStore simulation.
pub enum Event {
    /// An input reaches a process.
    Input { at: usize, input: Input },
    /// A process ends a group of inputs.
    Commit { at: usize },
    /// A message has crossed the distance between two regions.
    Transmit {
        from: usize,
        to: usize,
        message: Message,
    },
    /// A process that drains exits.
    Exit { at: usize },
    /// A client starts a request.
    Client { client: usize },
    /// The operator reconciles.
    Reconcile,
    /// A node's topology file is updated.
    WriteTopology { at: usize, revision: usize },
    /// A process reads its topology file.
    LoadTopology { at: usize },
    /// A full disk has space again.
    FreeSpace { at: usize },
}

/// How far the migration of a run has come.
#[derive(Default)]
pub struct Migration {
    /// Whether some member has moved keys.
    pub has_started: bool,
    /// Whether some member has seen it complete.
    pub is_complete: bool,
    /// The operations on keys that move, if they may have run in the source.
    pub early: Vec<usize>,
}

/// The Redis tags of one run.
#[derive(Default)]
pub struct RedisTags {
    /// The acknowledged ones, each with its region, or `None` if a majority of regions has it.
    pub acknowledged: Vec<(u64, Option<usize>)>,
    /// By client: its tag, and how many were acknowledged before it was sent.
    pub pending: BTreeMap<usize, (u64, usize)>,
    /// Those of the scripts that were undone.
    pub undone: BTreeSet<u64>,
}

impl GeoStore {
    pub(super) fn with(parameters: Parameters, rng: &mut Rng) -> Self {
        let partitions = parameters.layout.partitions().into();
        let ring = |&(members, replication_factor)| Ring {
            members,
            replication_factor,
            endpoints: members,
        };
        let rings: Vec<_> = parameters.regions.iter().map(ring).collect();
        let region = |(quorum_id, &desired)| Region {
            desired,
            changed_in: 0,
            quorum_id,
            is_settled: true,
        };
        let updates = Updates {
            stored_by: vec![VersionVector::default(); parameters.nodes()],
            unconfirmed_by: vec![VersionVector::default(); parameters.nodes()],
            ..Updates::default()
        };
        GeoStore {
            machines: (0..parameters.nodes())
                .map(|_| Machine::new(partitions))
                .collect(),
            regions: (0..).zip(&rings).map(region).collect(),
            revisions: vec![rings.iter().copied().map(Some).collect()],
            clients: (0..parameters.clients).map(|_| Client::default()).collect(),
            keys: (0..parameters.active_keys)
                .map(|number| Key::draw(number, parameters.hides_deletes(), rng))
                .collect(),
            active_keys: (0..parameters.active_keys).collect(),
            pending: BTreeMap::new(),
            plan_sessions: BTreeMap::new(),
            sent_retries: BTreeMap::new(),
            history: Vec::new(),
            expiring: ExpiringSets::default(),
            redis_tags: RedisTags::default(),
            migration: Migration::default(),
            dots_of: Vec::new(),
            max_stored_bytes: 0,
            entries: Entries::default(),
            has_replaced_disk: false,
            max_stepped_ms: None,
            corruption: None,
            repair: None,
            recovery: Recovery::default(),
            changed: BTreeMap::new(),
            updates: vec![updates; partitions],
            sequence: rings.len() as u64,
            parameters,
        }
    }

    /// A number that is higher than all earlier ones.
    pub(super) fn next_number(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Whether every replica is still where the run began, and on the same disk.
    pub(super) fn has_original_replicas(&self) -> bool {
        self.revisions.len() == 1 && !self.has_replaced_disk
    }

    /// A region's ring in the latest topology.
    pub(super) fn ring(&self, region: usize) -> Option<Ring> {
        self.revisions[self.revisions.len() - 1][region]
    }
}
