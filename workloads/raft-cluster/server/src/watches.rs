//! The state machine with its change feed, and what watches wait on.

use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::{StateMachine, Txn};
use quorate_raft_cluster_core::{ChangeFeed, KeyValue};
use quorate_store::StateError;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

const HISTORY_BYTES: usize = 16 << 20;
/// The limit on open watches.
pub const MAX_WATCHES: usize = 1024;

/// What all watches of a member share.
#[derive(Debug)]
pub struct Watches {
    /// The recent changes.
    pub feed: ChangeFeed,
    /// Notified after each command.
    pub changed: Notify,
    /// One permit for each open watch.
    pub permits: Arc<Semaphore>,
    /// Ends the watches, so that they do not delay the drain.
    pub stop: CancellationToken,
}

impl Watches {
    /// Creates the empty feed.
    pub fn new(stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            feed: ChangeFeed::new(HISTORY_BYTES),
            changed: Notify::new(),
            permits: Arc::new(Semaphore::new(MAX_WATCHES)),
            stop,
        })
    }
}

impl StateMachine for Watches {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let response = KeyValue.apply_and_publish(txn, command, &self.feed)?;
        self.changed.notify_waiters();
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        KeyValue.required_level(command)
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        KeyValue.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        KeyValue.finish_restore(txn, index)
    }
}
