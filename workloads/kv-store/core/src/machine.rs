//! The state machine of all Raft groups of a member.

use bytes::Bytes;
use quorate_multi_raft_core::{StateMachine, Txn, metadata};
use quorate_store::StateError;

use crate::level;
use crate::placement::MetadataMachine;
use crate::range::RangeMachine;

/// Applies a command to the metadata group or to a range.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machine;

impl StateMachine for Machine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        if txn.group() == metadata::GROUP {
            MetadataMachine.apply(txn, index, command)
        } else {
            RangeMachine.apply(txn, index, command)
        }
    }

    /// The two command types use distinct field numbers, so at most one machine decodes a command.
    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        RangeMachine
            .required_level(command)
            .or_else(|error| MetadataMachine.required_level(command).or(Err(error)))
    }

    fn min_level(&self) -> u32 {
        level::MIN
    }

    /// A metadata command does not decode as a range's, and passes.
    fn needs_space(&self, command: &Bytes) -> bool {
        RangeMachine.needs_space(command)
    }

    fn operation(&self, command: &Bytes) -> &'static str {
        RangeMachine.operation(command)
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        if txn.group() == metadata::GROUP {
            MetadataMachine.finish_rebuild(txn, index)
        } else {
            RangeMachine.finish_rebuild(txn, index)
        }
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}
