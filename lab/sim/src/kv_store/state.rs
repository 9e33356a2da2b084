//! The state and the events of the KvStore simulation.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_check::Checker;
use quorate_history::History;
use quorate_kv_store_core::api::{Page, Request, Version};
use quorate_kv_store_core::backup::Export;
use quorate_kv_store_core::keys::Class;
use quorate_kv_store_core::node::{Input, Node, Store};
use quorate_multi_raft_core::GroupId;
use quorate_raft::MemberId;
use quorate_store::MapStore;
use quorate_wire::kv_store::Resize;

use super::calls::{OpenCall, Table};
use super::oracle::{Floors, Oracle};
use super::parameters::Parameters;
use super::stream::{Step, StreamedTable};
use crate::plan::Generator;
use crate::queue::Time;

pub(super) type World = crate::harness::World<KvStore>;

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
    pub(super) stream: Option<StreamedTable>,
    pub(super) requests: BTreeMap<u64, OpenRequest>,
    /// The results of a test's own requests, by token.
    #[cfg(test)]
    pub(super) results: BTreeMap<
        u64,
        Result<quorate_kv_store_core::api::Response, quorate_kv_store_core::api::Error>,
    >,
    pub(super) served_in_a_row: usize,
    pub(super) oracle: Oracle,
    pub(super) log: CommandLog,
    pub(super) backup: Option<RunningBackup>,
    /// The versions in each complete backup.
    pub(super) backups: Vec<BTreeMap<Bytes, Version>>,
    pub(super) has_lost_disk: bool,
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
            stream: None,
            requests: BTreeMap::new(),
            #[cfg(test)]
            results: BTreeMap::new(),
            served_in_a_row: 0,
            oracle: Oracle::new(parameters.replication_factor, parameters.replaces_members()),
            log: CommandLog::default(),
            backup: None,
            backups: Vec::new(),
            has_lost_disk: false,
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
    pub pending: MapStore,
    /// How many power losses `pending` has been through.
    pub power_losses: u64,
    pub clock_offset_ms: i64,
    pub is_disk_full: bool,
}

pub struct Process {
    pub(super) node: Node,
    pub(super) inbox: Vec<Input>,
    /// The node handles no input before the first list of replicas.
    pub(super) knows_replicas: bool,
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
    Crash(usize),
    FreeSpace(usize),
    Reconcile,
    Backup,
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
}

pub(super) enum Requester {
    Random {
        client: usize,
    },
    Stream {
        client: usize,
        step: Step,
    },
    /// A call, with its workload and its index in that history. A plan records its own calls.
    Call(Box<OpenCall>, Option<(usize, usize)>),
    #[cfg(test)]
    Test,
}

pub(super) struct RunningBackup {
    pub at: usize,
    pub export: Export,
    pub floors: Floors,
    pub page: Page,
}

/// What the ranges have committed.
#[derive(Default)]
pub(super) struct CommandLog {
    /// The fingerprint of each command and its response, by group and index.
    pub applied: BTreeMap<(GroupId, u64), [u64; 2]>,
    /// The version of each write, by its origin and sequence number.
    pub versions: BTreeMap<(u64, u64), Version>,
    /// By nonce, the node and generation of each transaction's coordinator.
    pub coordinators: BTreeMap<u64, (usize, u64)>,
    /// By nonce, the first decision: whether the transaction has committed.
    pub decisions: BTreeMap<u64, bool>,
    pub merged: BTreeSet<GroupId>,
    /// The latest applied voters of each range, and the index of that configuration.
    pub voters: BTreeMap<GroupId, (u64, BTreeSet<MemberId>)>,
    /// For each moving range, the floors of its keys when the new voter was promoted.
    pub floors_at_promotion: BTreeMap<GroupId, Floors>,
    pub former_voters: BTreeSet<(GroupId, MemberId)>,
}
