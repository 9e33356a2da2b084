//! The state of a run, and its events.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use quorate_multi_raft_core::{StateMachine, Txn};
use quorate_raft_cluster_core::watch::WatchHub;
use quorate_raft_cluster_core::{Change, KeyValue, Maintenance, MaintenanceConfig};
use quorate_store::StateError;

use super::model::Model;
use crate::queue::Time;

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
    /// When each term was first seen.
    pub(super) terms: BTreeMap<u64, Time>,
    pub(super) last_request: u64,
}

pub struct Process {
    pub(super) hub: WatchHub,
    pub(super) maintenance: Maintenance,
    /// The maintenance request in flight.
    pub(super) pending: Option<u64>,
    /// The changes of the batch that is being applied.
    pub(super) unpublished: Vec<Change>,
}

#[derive(Default)]
pub(super) struct Watcher {
    pub key: Bytes,
    pub range_end: Bytes,
    /// The revision up to which it has every change.
    pub after: u64,
    /// Its node, and the generation of the process there.
    pub connection: Option<(usize, u64)>,
}

pub enum Event {
    Client,
    Watcher(usize),
}

/// The state machine, with the term and the changes of each log index.
#[derive(Debug, Default)]
pub(super) struct ObservedMachine(Mutex<BTreeMap<u64, (u64, Vec<Change>)>>);

impl ObservedMachine {
    pub fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, (u64, Vec<Change>)>> {
        self.0.lock().expect("a panic ends the run")
    }
}

impl StateMachine for ObservedMachine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let (response, changes) = KeyValue.apply_with_changes(txn, index, command)?;
        self.entries().insert(index, (txn.term(), changes));
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        KeyValue.required_level(command)
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        KeyValue.needs_space(command)
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        KeyValue.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        KeyValue.finish_restore(txn, index)
    }
}
