//! The shipped state machine, with limits that a short run reaches.

use bytes::Bytes;
use quorate_kv_store_core::Machine;
use quorate_kv_store_core::range::{Limits, RangeMachine, RangeState};
use quorate_multi_raft_core::{StateMachine, Txn};
use quorate_store::StateError;

use crate::harness::GROUP;

#[derive(Clone, Copy, Debug)]
pub(super) struct LimitedMachine {
    pub max_inline_responses: usize,
    /// Whether some ranges are too large for their merge once they are frozen.
    pub abandons_merges: bool,
}

impl LimitedMachine {
    pub const DEFAULT: Self = Self {
        max_inline_responses: Limits::DEFAULT.max_inline_responses,
        abandons_merges: false,
    };

    /// Whether a range must give up its merge. Folds rarely take a frozen range across a fixed
    /// limit, so the limit falls instead. Giving up raises the generation, so the next attempt ends.
    pub fn is_too_large(self, range: &RangeState) -> bool {
        self.abandons_merges && range.is_frozen && range.descriptor.generation.is_multiple_of(2)
    }

    fn limits(self, range: &RangeState) -> Limits {
        let mut limits = Limits::DEFAULT;
        limits.max_inline_responses = self.max_inline_responses;
        if self.is_too_large(range) {
            limits.max_merge_bytes = 0;
        }
        limits
    }
}

impl StateMachine for LimitedMachine {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        if txn.group() == GROUP {
            Machine.apply(txn, index, command)
        } else {
            RangeMachine::apply_with_limits(txn, command, |range| self.limits(range))
        }
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Machine.required_level(command)
    }

    fn min_level(&self) -> u32 {
        Machine.min_level()
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        Machine.needs_space(command)
    }

    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        Machine.restore_value(key, value, index)
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        Machine.finish_restore(txn, index)
    }

    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        Machine.finish_rebuild(txn, index)
    }
}
