//! The state and the events of the KvStore simulation.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_check::Checker;
use quorate_history::History;
use quorate_kv_store_core::api::{Error, Page, Request, Response, Stamp};
use quorate_kv_store_core::backup::Export;
use quorate_kv_store_core::keys::Class;
use quorate_kv_store_core::node::{Input, Node, Store};
use quorate_kv_store_core::range::Entry;
use quorate_kv_store_core::restore::Load;
use quorate_multi_raft_core::GroupId;
use quorate_raft::MemberId;
use quorate_wire::kv_store::Resize;

use super::calls::{OpenCall, Table};
use super::dynamodb::executor::{Executor, Origin};
use super::dynamodb::oneshot::Sender;
use super::dynamodb::workload::Workload;
use super::model::Model;
use super::observed_store::ObservedStore;
use super::oracle::{Floors, Oracle};
use super::parameters::Parameters;
use super::timeline::{Position, Timeline};
use crate::plan::Generator;
use crate::queue::Time;

pub(super) type World = crate::harness::World<KvStore>;

pub(super) const READABLE: &str = "the store is readable";

pub(super) const SPLIT: &str = "faults aimed at a split";
pub(super) const MERGE: &str = "faults aimed at a merge";
pub(super) const TRANSACTION: &str = "faults aimed at a transaction";
pub(super) const FOLD: &str = "faults aimed at a fold";
pub(super) const BACKUP: &str = "faults aimed at a backup";

/// The KvStore simulation.
pub struct KvStore {
    pub(super) parameters: Parameters,
    pub(super) size: Resize,
    pub(super) machines: Vec<Machine>,
    /// The class of a plan's table.
    pub(super) plan_class: Class,
    pub(super) workloads: Vec<RecordedWorkload>,
    pub(super) dynamodb: Option<Workload>,
    /// Whether the current event has committed to the DynamoDB table, or ended a call.
    pub(super) has_table_changed: bool,
    pub(super) requests: BTreeMap<u64, OpenRequest>,
    /// The results of a test's own requests, by token.
    #[cfg(test)]
    pub(super) results: BTreeMap<u64, Result<Response, Error>>,
    pub(super) restore: Option<Restore>,
    pub(super) served_in_a_row: usize,
    pub(super) oracle: Oracle,
    pub(super) log: CommandLog,
    pub(super) backup: Option<RunningBackup>,
    pub(super) model: Model,
    pub(super) timeline: Timeline,
    /// The member whose disk was lost.
    pub(super) lost_member: Option<MemberId>,
    pub(super) has_had_full_disk: bool,
    /// The member whose planned restart began while a range lacked a voter, and when its process ends at the latest.
    pub(super) early_restart: Option<(usize, Time)>,
    /// Whether a request of a backup was given up. It may still arrive and start a newer backup.
    pub(super) has_stray_backup_request: bool,
    last_token: u64,
}

impl KvStore {
    pub(super) fn with(parameters: Parameters) -> Self {
        Self {
            size: Resize {
                generation: 1,
                replicas: parameters.members as u32,
            },
            machines: (0..parameters.max_members)
                .map(|_| Machine::default())
                .collect(),
            plan_class: Class::Mixed,
            workloads: Vec::new(),
            dynamodb: None,
            has_table_changed: false,
            requests: BTreeMap::new(),
            #[cfg(test)]
            results: BTreeMap::new(),
            restore: None,
            served_in_a_row: 0,
            oracle: Oracle::new(parameters.replication_factor),
            log: CommandLog::default(),
            backup: None,
            model: Model::default(),
            timeline: Timeline::default(),
            lost_member: None,
            has_had_full_disk: false,
            early_restart: None,
            has_stray_backup_request: false,
            last_token: 0,
            parameters,
        }
    }

    pub(super) fn next_token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }
}

/// What a node has besides the harness's disk and clocks.
#[derive(Default)]
pub(super) struct Machine {
    /// The pending eventual writes. The store has a WAL, so only a power loss takes unsynced ones.
    pub pending: ObservedStore,
    /// Each key's highest stamp that a sync of `pending` has covered.
    pub synced: BTreeMap<Bytes, Stamp>,
    /// Each key's highest stamp that the member may have handed off, or has lost with its disk.
    pub released: BTreeMap<Bytes, Stamp>,
    /// How many power losses `pending` has been through.
    pub power_losses: u64,
    pub clock_offset_ms: i64,
    pub is_disk_full: bool,
}

pub struct Process {
    pub(super) node: Node,
    pub(super) inbox: Vec<Input>,
    /// The DynamoDB API. It starts with the first call.
    pub(super) dynamodb: Option<Executor>,
    /// The node handles no input before the first list of replicas.
    pub(super) knows_replicas: bool,
    /// The number of results that the node has returned, and of its Raft requests.
    pub(super) outputs: u64,
    pub(super) loader: Loader,
    /// After SIGTERM, the end of the drain.
    pub(super) exit_by: Option<Time>,
}

pub enum Event {
    Client(usize),
    Input(usize, Input),
    /// A request reaches Raft, after the commit delay.
    Raft(usize, GroupId, u64, quorate_multi_raft_core::Request),
    Sync {
        at: usize,
        store: Store,
        id: u64,
    },
    /// Runs the DynamoDB API, after ending a sleep if there is one.
    PollDynamoDb(usize, Option<Sender<()>>),
    Crash(usize),
    Pause(usize),
    FreeSpace(usize),
    Reconcile,
    Backup,
    /// The first member verifies the backup, and creates the empty store.
    Import,
    PollLoader(usize),
}

pub(super) struct RecordedWorkload {
    pub table: Table,
    pub generator: Generator,
    pub history: History,
    pub checker: Checker,
}

pub(super) struct OpenRequest {
    pub at: usize,
    pub requester: Requester,
    pub request: Request,
    pub floors: Floors,
    pub sent_at: Time,
    pub since: Position,
    /// See [`World::own_stamp`], as of when the member began the request.
    pub own_stamp: Option<Stamp>,
}

pub(super) enum Requester {
    Random {
        client: usize,
    },
    DynamoDb(Sender<Result<Response, Error>>, Origin),
    /// A call, with its workload and its index in that history. A plan records its own calls.
    Call(Box<OpenCall>, Option<(usize, usize)>),
    #[cfg(test)]
    Test,
}

pub(super) struct RunningBackup {
    pub at: usize,
    pub export: Export,
    pub started_at: Time,
    pub since: Position,
    pub page: Page,
}

/// The restore with which a run begins.
#[derive(Default)]
pub(super) struct Restore {
    pub backup: Vec<Entry>,
    /// How many of its records the ranges have committed.
    pub loaded: usize,
    /// When the metadata group's leader knew of the end.
    pub ended_at: Option<Time>,
    #[cfg(test)]
    pub ignores_placement: bool,
}

impl Restore {
    pub fn is_loaded(&self) -> bool {
        self.loaded == self.backup.len()
    }
}

/// A member's attempt to load the backup.
#[derive(Default)]
pub(super) struct Loader {
    pub load: Option<Load>,
    pub next_block: u64,
    /// The token of the call in progress.
    pub call: Option<u64>,
}

/// What the ranges have committed.
#[derive(Default)]
pub(super) struct CommandLog {
    /// The fingerprint of each command and its response, by group and index.
    pub applied: BTreeMap<(GroupId, u64), [u64; 2]>,
    /// By nonce, the node and generation of each transaction's coordinator.
    pub coordinators: BTreeMap<u64, (usize, u64)>,
    /// The last index that each range had applied when the faults ended.
    pub applied_before_healing: BTreeMap<GroupId, u64>,
    pub merged: BTreeSet<GroupId>,
    /// The latest applied voters of each range, and the index of that configuration.
    pub voters: BTreeMap<GroupId, (u64, BTreeSet<MemberId>)>,
    pub former_voters: BTreeSet<(GroupId, MemberId)>,
}
