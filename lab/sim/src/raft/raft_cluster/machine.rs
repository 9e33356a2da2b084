//! RaftCluster's key-value state machine, wrapped to record every command that it applies.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use quorate_group_core::{StateMachine, Txn};
use quorate_raft::Index;
use quorate_raft_cluster_core::KeyValue;
use quorate_store::StateError;

/// An applied command and its response.
#[derive(Clone, Debug)]
pub struct Applied {
    /// The command's log index.
    pub index: Index,
    /// The command.
    pub command: Bytes,
    /// The response.
    pub response: Bytes,
}

/// A [`KeyValue`] that records its commands. Clones share the record.
#[derive(Clone, Debug, Default)]
pub struct RecordingMachine {
    recorded: Arc<Mutex<Vec<Applied>>>,
}

impl RecordingMachine {
    /// Returns the commands applied since the last call.
    pub fn take(&self) -> Vec<Applied> {
        std::mem::take(&mut self.recorded.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl StateMachine for RecordingMachine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        let response = KeyValue.apply(txn, index, command.clone())?;
        let applied = Applied {
            index,
            command,
            response: response.clone(),
        };
        self.recorded
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(applied);
        Ok(response)
    }
}
