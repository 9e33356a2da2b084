//! The state machine of the Raft simulation.

use bytes::Bytes;
use quorate_multi_raft_core::{FIRST_LEVEL, StateMachine, Txn};
use quorate_raft_cluster_core::KeyValue;
use quorate_store::StateError;

/// RaftCluster's machine at the first feature level, which stores no history. Nothing compacts a
/// history here, so every snapshot would otherwise be larger than the last.
#[derive(Debug)]
pub(super) struct WithoutHistory;

impl StateMachine for WithoutHistory {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        KeyValue.apply(txn, index, command)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        KeyValue.required_level(command)
    }

    fn min_level(&self) -> u32 {
        FIRST_LEVEL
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
