//! The lifecycle of ranges in the model, and their comparison with a replica.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_kv_store_core::keys;
use quorate_kv_store_core::range::{
    Descriptor, Entry, Op, Outcome, Purge, RangeState, Record, RestoreBatch, Split,
};
use quorate_multi_raft_core::GroupId;

use super::keyspace::Model;
use crate::kv_store::machine::LimitedMachine;

impl Model {
    /// Checks that the range may run the operation. Returns false if it can have no effect.
    pub(super) fn admit(&mut self, group: GroupId, op: &Op) -> bool {
        if self.ranges.is_empty() {
            self.ranges.entry(group).or_default().descriptor = Descriptor {
                id: group,
                start: keys::MIN,
                end: keys::MAX,
                generation: 1,
            };
        }
        let range = self.ranges.get(&group).filter(|it| !it.is_sealed);
        let is_allowed = match op {
            Op::Freeze(_) => true,
            Op::Seal(_) => range.is_none_or(|it| it.is_frozen),
            Op::Fold(_) | Op::Decide(_) | Op::Resolve(_) => range.is_some(),
            _ => range.is_some_and(|it| !it.is_frozen),
        };
        assert!(is_allowed, "merge: g{group} runs {op:?} as {range:?}");
        range.is_some()
    }

    pub(super) fn unchanged_range(
        &mut self,
        group: GroupId,
        expected: &Descriptor,
    ) -> &mut RangeState {
        let range = self.range(group);
        assert_eq!(
            range.descriptor, *expected,
            "range: an outdated request takes effect"
        );
        range
    }

    pub(super) fn purge(&mut self, group: GroupId, purge: &Purge) {
        for entry in self.due(group, purge.before_ms) {
            if entry.record.value.is_none() {
                self.records.remove(&entry.key);
                let range = self.unchanged_range(group, &purge.descriptor);
                range.stamp_floor = range.stamp_floor.max(entry.record.stamp);
            }
        }
    }

    pub(super) fn split(&mut self, group: GroupId, split: &Split) {
        if let Some(child) = self.ranges.get(&split.child) {
            assert_eq!(
                child.descriptor.start, split.key,
                "range: an ID is used twice"
            );
            return;
        }
        let left = self.unchanged_range(group, &split.descriptor);
        left.descriptor.generation += 1;
        let mut right = left.clone();
        left.descriptor.end = split.key.clone();
        right.descriptor.start = split.key.clone();
        right.descriptor.id = split.child;
        self.ranges.insert(split.child, right);
    }

    /// Loads a batch if it begins at the range's position. A full range starts the next one.
    pub(super) fn restore(&mut self, group: GroupId, batch: &RestoreBatch) -> Vec<Entry> {
        let range = self.range(group);
        let is_next = batch.start < batch.end.key;
        let Some(mut restore) =
            (range.restore).take_if(|it| is_next && it.position.key == batch.start)
        else {
            return Vec::new();
        };
        let (descriptor, version) = (range.descriptor.clone(), range.version);
        let mut writes = batch.entries.clone();
        for write in &mut writes {
            write.record.version = version;
            self.store(group, write.clone());
        }
        restore.position = batch.end.clone();
        if restore.position.key == keys::MAX {
            return writes;
        }
        let records = self.records.range(descriptor.start.clone()..);
        let bytes: usize = records.map(|(key, it)| key.len() + it.encoded_len()).sum();
        let mut last = group;
        if bytes as u64 >= restore.range_bytes && group < restore.last_id {
            last += 1;
            let key = batch.end.key.clone();
            self.split(
                group,
                &Split {
                    descriptor,
                    key,
                    child: last,
                },
            );
        }
        self.range(last).restore = Some(restore);
        writes
    }

    /// Checks the outcome of a seal. Returns true if the range was too large, and serves again.
    pub fn abandon_merge(
        &mut self,
        group: GroupId,
        expected: &Descriptor,
        outcome: &Outcome,
        machine: LimitedMachine,
    ) -> bool {
        let range = self.ranges.get_mut(&group);
        let Some(range) = range.filter(|it| it.is_frozen && it.descriptor == *expected) else {
            return false;
        };
        let is_too_large = machine.is_too_large(range);
        assert_eq!(
            *outcome == Outcome::Rejected(()),
            is_too_large,
            "merge: the seal of {range:?} gets {outcome:?}"
        );
        if is_too_large {
            range.is_frozen = false;
            range.descriptor.generation += 1;
        }
        is_too_large
    }

    pub(super) fn merge(&mut self, group: GroupId, right: GroupId) {
        let Some(right) = self.ranges.remove(&right) else {
            return;
        };
        let left = self.range(group);
        assert!(
            right.is_sealed && left.descriptor.end == right.descriptor.start,
            "merge: {left:?} takes over {right:?}"
        );
        left.descriptor.end = right.descriptor.end;
        left.descriptor.generation =
            left.descriptor.generation.max(right.descriptor.generation) + 1;
        left.version = left.version.max(right.version);
        left.fence = left.fence.max(right.fence);
        left.stamp_floor = left.stamp_floor.max(right.stamp_floor);
    }

    /// Compares a replica that has applied all of its range's commands.
    pub fn check_replica(&self, state: &RangeState, records: &BTreeMap<Bytes, Record>) {
        let Some(range) = self.ranges.get(&state.descriptor.id) else {
            return;
        };
        let span = &range.descriptor.start..&range.descriptor.end;
        let locks = self.locks.range::<Bytes, _>(span.clone()).count() as u64;
        let marks = |it: &RangeState| {
            (
                it.version,
                it.fence,
                it.stamp_floor,
                it.is_frozen,
                it.is_sealed,
            )
        };
        assert!(
            state.descriptor == range.descriptor
                && marks(state) == marks(range)
                && state.intents == locks,
            "range: {state:?} should be {range:?} with {locks} intents"
        );
        let expected = self.records.range::<Bytes, _>(span);
        let found = records
            .iter()
            .filter(|(key, _)| !keys::is_in_changelog(key));
        assert!(
            found.eq(expected.clone()),
            "lost write: {records:?} should be {expected:?}"
        );
    }
}
