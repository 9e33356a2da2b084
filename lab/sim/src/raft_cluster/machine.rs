//! RaftCluster's state machine with a seed's limits. It records what each command did.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use quorate_multi_raft_core::{StateMachine, Txn, machine_prefix};
use quorate_raft_cluster_core::{Change, KeyValue, Limits, Op, Proposal};
use quorate_store::{Batch, BatchWrite, MapStore, StateError, StateStore};

/// The first application of a command.
#[derive(Debug)]
pub(super) struct Observation {
    pub term: u64,
    pub level: u32,
    /// The group's clock.
    pub clock_ms: u64,
    pub changes: Vec<Change>,
    /// The rows after a tick, whose response does not tell what it did.
    pub after_tick: Option<MapStore>,
}

#[derive(Debug)]
pub(super) struct ObservedMachine {
    pub limits: Limits,
    entries: Mutex<BTreeMap<u64, Observation>>,
}

impl ObservedMachine {
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            entries: Mutex::default(),
        }
    }

    /// By log index.
    pub fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, Observation>> {
        self.entries.lock().expect("a panic ends the run")
    }
}

fn copy_rows(txn: &Txn<'_, '_>) -> Result<MapStore, StateError> {
    let prefix = machine_prefix(txn.group());
    let mut writes = Vec::new();
    txn.scan(&[], None, &mut |key, value| {
        writes.push(BatchWrite::Put(
            [&prefix[..], key].concat().into(),
            Bytes::copy_from_slice(value),
        ));
        true
    })?;
    let store = MapStore::default();
    store.write(Batch { writes })?;
    Ok(store)
}

impl StateMachine for ObservedMachine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let (response, changes) =
            KeyValue.apply_with_limits(txn, index, command.clone(), &self.limits)?;
        let mut entries = self.entries();
        if let Some(first) = entries.get(&index) {
            assert_eq!(first.changes, changes, "members disagree on entry {index}");
            return Ok(response);
        }
        let is_tick =
            Proposal::from_bytes(command).is_ok_and(|it| matches!(it.op, Some(Op::Tick(_))));
        let observation = Observation {
            term: txn.term(),
            level: txn.level(),
            clock_ms: txn.clock_ms(),
            changes,
            after_tick: is_tick.then(|| copy_rows(txn)).transpose()?,
        };
        entries.insert(index, observation);
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        KeyValue.required_level(command)
    }

    fn min_level(&self) -> u32 {
        KeyValue.min_level()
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
