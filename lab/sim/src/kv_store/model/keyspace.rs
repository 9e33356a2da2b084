//! The model's state, and the writes within one range.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kv_store_core::api::{ABSENT, Batch, Operation, Stamp, Version};
use quorate_kv_store_core::changelog::{Changelog, is_in_tail, is_slot};
use quorate_kv_store_core::keys::{is_in_changelog, is_mixed};
use quorate_kv_store_core::range::{Commit, ConditionFailed, Entry, Outcome, RangeState, Record};
use quorate_multi_raft_core::GroupId;

use crate::kv_store::dynamodb::items::item_of_record;

/// The bits of a stamp's time below the milliseconds.
const LOGICAL_BITS: u32 = 16;

#[derive(Default)]
pub struct Model {
    /// The ranges that are not merged, without their sizes, deadlines and backups.
    pub ranges: BTreeMap<GroupId, RangeState>,
    pub(super) records: BTreeMap<Bytes, Record>,
    /// The nonce of the transaction that has locked each key.
    pub(super) locks: BTreeMap<Bytes, u64>,
    /// By nonce.
    pub transactions: BTreeMap<u64, Transaction>,
    /// The result of each request, by its origin and sequence number.
    pub(super) outcomes: BTreeMap<(u64, u64), Outcome>,
    /// The time of the current command.
    pub(super) now_ms: u64,
}

#[derive(Debug, Default)]
pub struct Transaction {
    pub(super) keys: Vec<Bytes>,
    pub(super) writes: Vec<Entry>,
    /// An abort deletes the record. A late prepare may still lock keys afterwards.
    pub(super) has_record: bool,
    /// The highest version and backup epoch that a range has voted for.
    pub(super) commit: Commit,
    /// `None` while it is undecided.
    pub has_committed: Option<bool>,
}

/// The log and the item of an append. The item is read from the record, and not from the slot.
fn subject_of(key: &[u8], value: Option<&[u8]>) -> Option<(Changelog, usize)> {
    let record = value.filter(|_| is_slot(key))?;
    Some((Changelog::of(key)?, item_of_record(record)))
}

impl Model {
    pub fn version(&self, key: &Bytes) -> Version {
        let live = self.records.get(key).filter(|it| it.value.is_some());
        live.map_or(ABSENT, |it| it.version)
    }

    pub(super) fn range(&mut self, group: GroupId) -> &mut RangeState {
        self.ranges.get_mut(&group).expect("the range exists")
    }

    pub fn stamp(&self, group: GroupId, key: &Bytes) -> Stamp {
        self.records
            .get(key)
            .map_or(self.ranges[&group].stamp_floor, |it| it.stamp)
    }

    fn is_writable(&self, group: GroupId, key: &Bytes) -> bool {
        self.ranges[&group].descriptor.contains(key) && !self.locks.contains_key(key)
    }

    /// Checks the operations that a range has accepted at this version, and returns their writes.
    pub(super) fn accept(
        &mut self,
        group: GroupId,
        operations: &[Operation],
        context: Option<Stamp>,
        version: Version,
    ) -> Vec<Entry> {
        let last = std::mem::replace(&mut self.range(group).version, version);
        assert!(
            version > last,
            "version: g{group} assigns {version} after {last}"
        );
        let mut writes = Vec::new();
        for Operation {
            key,
            if_version,
            mutation,
            ..
        } in operations
        {
            assert!(
                self.is_writable(group, key),
                "isolation: {key:?} is locked, or not in g{group}"
            );
            let current = self.version(key);
            assert!(
                if_version.is_none_or(|it| it == current),
                "condition: {key:?} passes for {if_version:?} at version {current}"
            );
            let Some(mutation) = mutation else { continue };
            self.check_append_order(key, mutation.value.as_deref());
            let mut stamp = Stamp::default();
            if is_mixed(key) {
                let superseded = self.stamp(group, key).max(context.unwrap_or_default());
                stamp.time = (self.now_ms << LOGICAL_BITS).max(superseded.time + 1);
            }
            let record = Record {
                value: mutation.value.clone(),
                version,
                expires_at_ms: mutation.expires_at_ms,
                stamp,
            };
            writes.push(Entry {
                key: key.clone(),
                record,
            });
        }
        writes
    }

    /// Intents are resolved in any order, so a log may hold only one pending append for an item.
    fn check_append_order(&self, key: &[u8], value: Option<&[u8]>) {
        let Some(subject) = subject_of(key, value) else {
            return;
        };
        for (locked, nonce) in &self.locks {
            let mut writes = self.transactions[nonce].writes.iter();
            let pending = writes.find(|it| it.key == *locked);
            assert!(
                pending.and_then(|it| subject_of(locked, it.record.value.as_deref()))
                    != Some(subject),
                "stream: an append for item {} can overtake {pending:?}",
                subject.1
            );
        }
    }

    pub(super) fn check_failure(&self, group: GroupId, batch: &Batch, failed: &ConditionFailed) {
        let operation = &batch.operations[failed.index as usize];
        let Operation {
            key, if_version, ..
        } = operation;
        let is_fenced = operation.is_behind(self.ranges[&group].fence);
        let current = self.version(key);
        let is_false =
            failed.version == current && (is_fenced || if_version.is_some_and(|it| it != current));
        assert!(
            is_in_changelog(key) || is_false && !self.locks.contains_key(key),
            "condition: {key:?} gets {failed:?} for {if_version:?} at version {current}"
        );
    }

    pub(super) fn write(&mut self, group: GroupId, batch: &Batch, version: Version) -> Vec<Entry> {
        let writes = self.accept(group, &batch.operations, batch.context, version);
        writes.iter().for_each(|it| self.store(group, it.clone()));
        writes
    }

    pub(super) fn fold(&mut self, group: GroupId, entries: &[Entry]) -> Vec<Entry> {
        let mut writes = Vec::new();
        for mut entry in entries.iter().cloned() {
            if self.is_writable(group, &entry.key)
                && entry.record.stamp > self.stamp(group, &entry.key)
            {
                self.range(group).version += 1;
                entry.record.version = self.range(group).version;
                self.store(group, entry.clone());
                writes.push(entry);
            }
        }
        writes
    }

    pub(super) fn expire(&mut self, group: GroupId) -> Vec<Entry> {
        self.range(group).version += 1;
        let mut writes = self.due(group, self.now_ms + 1);
        writes.retain(|it| it.record.value.is_some());
        for write in &mut writes {
            write.record.value = None;
            write.record.version = self.range(group).version;
            self.store(group, write.clone());
        }
        writes
    }

    /// A range's unlocked values and tombstones with an earlier deadline.
    pub(super) fn due(&self, group: GroupId, before_ms: u64) -> Vec<Entry> {
        self.records
            .iter()
            .filter(|(key, it)| {
                it.expires_at_ms.is_some_and(|at| at < before_ms) && self.is_writable(group, key)
            })
            .map(|(key, it)| Entry {
                key: key.clone(),
                record: it.clone(),
            })
            .collect()
    }

    pub(super) fn store(&mut self, group: GroupId, Entry { key, mut record }: Entry) {
        if is_in_changelog(&key) {
            // An append or a seal takes a version of its own.
            self.range(group).version += u64::from(is_in_tail(&key));
        } else if record.value.is_some() {
            self.records.insert(key, record);
        } else if is_mixed(&key) {
            record.expires_at_ms = Some(self.now_ms.max(record.stamp.time >> LOGICAL_BITS));
            self.records.insert(key, record);
        } else {
            self.records.remove(&key);
        }
    }
}
