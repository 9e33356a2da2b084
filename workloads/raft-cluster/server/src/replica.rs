//! The state machine and its store, with the hooks that keep watches and caches current.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::{StateMachine, Txn, applied_meta, machine_prefix};
use quorate_raft::Index;
use quorate_raft_cluster_core::auth::{self, AuthState};
use quorate_raft_cluster_core::{Change, Header, KeyValue, View};
use quorate_server_base::memory_budget::MemoryBudget;
use quorate_store::{Batch, BatchWrite, Read, StateError, StateStore};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::GROUP;
use crate::errors::Errors;
use crate::memory::MemoryPlan;
use crate::mutex::lock;
use crate::watches::Watches;

/// What the state thread shares with both APIs.
pub struct Replica {
    pub watches: Arc<Watches>,
    /// Ends the streams, so that they do not delay the drain.
    pub stop: CancellationToken,
    pub errors: Errors,
    /// The last log entry whose effects reads and new watches see; 0 until the first write.
    applied: watch::Sender<Index>,
    /// The changes that are applied but not yet written.
    unwritten: Mutex<Vec<Change>>,
    auth: Mutex<Arc<AuthState>>,
    snapshot: Mutex<Option<Arc<SharedSnapshot>>>,
}

/// A snapshot that all point reads share until the next write.
pub struct SharedSnapshot {
    pub header: Header,
    read: Mutex<Box<dyn Read>>,
}

impl SharedSnapshot {
    /// Reads from the snapshot, unless another thread does.
    pub fn try_read<T>(&self, read: impl FnOnce(&View<'_>) -> T) -> Option<T> {
        Some(read(&View::new(&**self.read.try_lock().ok()?, GROUP)))
    }
}

impl Replica {
    pub fn new(stop: CancellationToken, budget: MemoryBudget) -> Arc<Self> {
        Arc::new(Self {
            watches: Watches::new(MemoryPlan::new(budget).watch_feed).into(),
            stop,
            errors: Errors::default(),
            applied: watch::Sender::new(0),
            unwritten: Mutex::default(),
            auth: Mutex::default(),
            snapshot: Mutex::default(),
        })
    }

    /// Wraps the store, so that this replica learns of every write.
    pub fn observe(
        self: Arc<Self>,
        store: Box<dyn StateStore>,
    ) -> Result<Arc<dyn StateStore>, StateError> {
        let auth_key = [&machine_prefix(GROUP), auth::ROW].concat();
        *lock(&self.auth) = AuthState::decode_row(store.get(&auth_key)?)?.into();
        let observed = ObservedStore {
            store,
            replica: self,
            auth_key,
        };
        observed.publish()?;
        Ok(Arc::new(observed))
    }

    /// Follows the applied index.
    pub fn applied(&self) -> watch::Receiver<Index> {
        self.applied.subscribe()
    }

    /// The users and roles on this member.
    pub fn auth(&self) -> Arc<AuthState> {
        lock(&self.auth).clone()
    }

    /// Whether stored users exist, so that rights depend on replicated state.
    pub fn has_users(&self) -> bool {
        !lock(&self.auth).users.is_empty()
    }

    /// The current snapshot; `None` while the member installs one from the leader.
    pub fn snapshot(
        &self,
        group: &impl GroupAccess,
    ) -> Result<Option<Arc<SharedSnapshot>>, StateError> {
        let mut cached = lock(&self.snapshot);
        if cached.is_none()
            && let Some(read) = group.view()?
        {
            let header = View::new(&*read, GROUP).header()?;
            *cached = Some(Arc::new(SharedSnapshot {
                header,
                read: read.into(),
            }));
        }
        Ok(cached.clone())
    }
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").finish_non_exhaustive()
    }
}

impl StateMachine for Replica {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let (response, changes) = KeyValue.apply_with_changes(txn, index, command)?;
        lock(&self.unwritten).extend(changes);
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

    fn operation(&self, command: &Bytes) -> &'static str {
        KeyValue.operation(command)
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        KeyValue.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        KeyValue.finish_restore(txn, index)
    }
}

struct ObservedStore {
    store: Box<dyn StateStore>,
    replica: Arc<Replica>,
    auth_key: Vec<u8>,
}

impl ObservedStore {
    /// Runs after a write, so that a client can read every revision that a watch has reported.
    fn publish(&self) -> Result<(), StateError> {
        lock(&self.replica.snapshot).take();
        let changes = std::mem::take(&mut *lock(&self.replica.unwritten));
        self.replica
            .watches
            .publish(changes, &View::new(self, GROUP).header()?);
        Ok(())
    }
}

impl StateStore for ObservedStore {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        // The row also arrives with a snapshot or a backup, which the state machine does not see.
        for write in &batch.writes {
            if let BatchWrite::Put(key, row) = write
                && *key == self.auth_key
            {
                *lock(&self.replica.auth) = AuthState::decode_row(Some(row.clone()))?.into();
            }
        }
        self.store.write(batch)?;
        self.publish()?;
        // Last, because it releases the replies to these writes.
        let applied = applied_meta(self, GROUP)?.index;
        self.replica.applied.send_replace(applied);
        Ok(())
    }

    fn flush(&self) -> Result<(), StateError> {
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.store.view()
    }
}

impl Read for ObservedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.store.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan(start, end, visit)
    }

    fn scan_reverse(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan_reverse(start, end, visit)
    }
}
