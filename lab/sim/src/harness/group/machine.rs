//! Wraps the state machine of a simulated Raft member, and records every command that it applies for the invariant checks.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use quorate_multi_raft_core::{GroupId, StateMachine, Txn};
use quorate_raft::Index;
use quorate_store::StateError;

/// An applied command and its response.
#[derive(Clone, Debug)]
pub struct Applied {
    pub group: GroupId,
    /// The command's log index.
    pub index: Index,
    pub command: Bytes,
    pub response: Bytes,
}

#[derive(Debug)]
pub(super) struct RecordingMachine {
    inner: Arc<dyn StateMachine>,
    max_apply_bytes: usize,
    recorded: Mutex<Vec<Applied>>,
}

impl RecordingMachine {
    pub fn new(inner: Arc<dyn StateMachine>, max_apply_bytes: Option<usize>) -> Self {
        RecordingMachine {
            max_apply_bytes: max_apply_bytes.unwrap_or_else(|| inner.max_apply_bytes()),
            inner,
            recorded: Mutex::default(),
        }
    }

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
        let response = self.inner.apply(txn, index, command.clone())?;
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        recorded.push(Applied {
            group: txn.group(),
            index,
            command,
            response: response.clone(),
        });
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        self.inner.required_level(command)
    }

    fn min_level(&self) -> u32 {
        self.inner.min_level()
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        self.inner.needs_space(command)
    }

    fn max_apply_bytes(&self) -> usize {
        self.max_apply_bytes
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        self.inner.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.inner.finish_restore(txn, index)
    }

    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        self.inner.finish_rebuild(txn, index)
    }
}
