//! The state of a run, and its events.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use quorate_etcd_proto::{KeyValue, RangeRequest};
use quorate_raft_cluster_core::watch::WatchHub;
use quorate_raft_cluster_core::{Change, Maintenance, MaintenanceConfig};

use super::machine::ObservedMachine;
use super::model::Model;

pub(super) type World = crate::harness::World<Mvcc>;

/// The simulation of the multi-version store.
pub struct Mvcc {
    pub(super) config: MaintenanceConfig,
    pub(super) feed_bytes: usize,
    pub(super) machine: Arc<ObservedMachine>,
    pub(super) model: Model,
    pub(super) watchers: Vec<Watcher>,
    /// The leases that clients use and renew. They abandon the older ones.
    pub(super) held_leases: VecDeque<i64>,
    /// The number of keys that clients use.
    pub(super) key_count: usize,
    /// The member that reports a full disk.
    pub(super) full_disk: Option<usize>,
    pub(super) last_request: u64,
    /// The latest read at a fixed revision, and its result.
    pub(super) returned: Option<(RangeRequest, Vec<KeyValue>)>,
    /// The node whose store has changed in the current event.
    pub(super) changed: Option<usize>,
}

pub struct Process {
    pub(super) hub: WatchHub,
    pub(super) maintenance: Maintenance,
    pub(super) pending: Option<Pending>,
    /// The changes of the batch that is being applied.
    pub(super) unpublished: Vec<Change>,
}

/// The maintenance request in flight.
pub(super) struct Pending {
    pub id: u64,
    pub is_tick: bool,
}

#[derive(Default)]
pub(super) struct Watcher {
    pub key: Bytes,
    pub range_end: Bytes,
    /// The revision up to which it has every change.
    pub after: u64,
    /// Its node, and the generation of the process there.
    pub connection: Option<(usize, u64)>,
    /// Whether the server would wait for the hub to wake its stream.
    pub is_idle: bool,
}

pub enum Event {
    Client,
    Watcher(usize),
}
