//! Unreplicated ranges in one store, for unit tests.

use bytes::Bytes;
use quorate_multi_raft_core::conformance::apply_command;
use quorate_multi_raft_core::{GroupId, machine_prefix};
use quorate_store::{BatchWrite, MapStore, StateStore};

use super::layout::{Space, decode, encode};
use super::*;
use crate::api::{self, Batch, Operation, Version};
use crate::backup::Export;
use crate::keys::Class;
use crate::restore::{Batcher, GroupRows, RestorePlan};

pub const FIRST: GroupId = 2;

pub fn key(name: &str) -> Bytes {
    Class::Mixed.key(name.as_bytes())
}

pub fn put(name: &str, value: impl ToString) -> Operation {
    Operation::put(key(name), value.to_string().into())
}

pub fn batch(operations: impl IntoIterator<Item = Operation>) -> Batch {
    Batch {
        operations: operations.into_iter().collect(),
        ..Batch::default()
    }
}

pub struct TestRanges {
    pub store: MapStore,
    pub now_ms: u64,
    last_id: GroupId,
}

impl TestRanges {
    pub fn split_at(names: &[&str]) -> Self {
        let mut ranges = Self::with_rows(vec![(FIRST, first_range(FIRST))]);
        names.iter().for_each(|name| ranges.split(name));
        ranges
    }

    pub fn with_rows(ranges: Vec<GroupRows>) -> Self {
        let (store, last_id) = (MapStore::default(), ranges.last().unwrap().0);
        for (group, rows) in ranges {
            let put = |(row, value): (Bytes, _)| {
                BatchWrite::Put([&machine_prefix(group), &*row].concat().into(), value)
            };
            store
                .write(quorate_store::Batch {
                    writes: rows.into_iter().map(put).collect(),
                })
                .unwrap();
        }
        Self {
            store,
            now_ms: 1_000,
            last_id,
        }
    }

    /// The empty store that will load a backup.
    pub fn restoring(backup: &[Entry], range_bytes: u64, version: Version) -> Self {
        let mut plan = RestorePlan::new(range_bytes, version);
        plan.check(records(backup)).unwrap();
        let [first, _] = plan.finish(String::new());
        Self::with_rows(vec![first])
    }

    pub fn restored(backup: &[Entry], range_bytes: u64, version: Version) -> Self {
        let ranges = Self::restoring(backup, range_bytes, version);
        for batch in ranges.remaining_batches(backup) {
            ranges.call(Op::Restore(batch));
        }
        ranges
    }

    /// What a new loader sends. A block has 100 records, and its offset is its first one's index.
    pub fn remaining_batches(&self, backup: &[Entry]) -> Vec<RestoreBatch> {
        let Outcome::Restoring(state) = self.call(Op::Restore(RestoreBatch::default())) else {
            return Vec::new();
        };
        let mut batcher = Batcher::new(&state);
        let mut batches = Vec::new();
        let offset = state.position.offset;
        let blocks = backup[offset as usize..].chunks(100);
        for (offset, block) in (offset..).step_by(100).zip(blocks) {
            batches.extend(batcher.push(offset, records(block)).unwrap());
        }
        batches.push(batcher.finish());
        batches
    }

    pub fn views(&self) -> impl Iterator<Item = RangeView<'_>> {
        let open = |group| RangeView::open(&self.store, group).unwrap();
        std::iter::successors(open(FIRST), move |view| open(view.state.next?))
    }

    pub fn view(&self, name: &str) -> RangeView<'_> {
        self.view_of(&key(name))
    }

    fn view_of(&self, key: &[u8]) -> RangeView<'_> {
        self.views()
            .find(|view| view.state.descriptor.contains(key))
            .unwrap()
    }

    pub fn call(&self, request: impl Into<Request>) -> Outcome {
        let request = request.into();
        let range = self
            .views()
            .find(|view| request.is_for(&view.state.descriptor));
        self.call_at(range.unwrap().state.descriptor.id, request)
    }

    pub fn call_at(&self, group: GroupId, request: Request) -> Outcome {
        let response = if request.is_write() {
            let command = encode(&Command {
                now_ms: self.now_ms,
                requests: vec![request],
            });
            let result = apply_command(&RangeMachine, &self.store, group, command).unwrap();
            decode::<Responses>(result).unwrap().responses.pop()
        } else {
            read(&self.store, group, &request).unwrap()
        };
        response.unwrap().outcome.unwrap()
    }

    pub fn write(&self, operation: Operation) -> Version {
        match self.call(Op::Write(batch([operation]))) {
            Outcome::Committed(version) => version,
            other => panic!("{other:?}"),
        }
    }

    pub fn record(&self, name: &str) -> Option<Record> {
        self.view(name).record(&key(name)).unwrap()
    }

    pub fn value(&self, name: &str) -> Option<i64> {
        Some(number(&self.record(name)?.value?))
    }

    pub fn split(&mut self, name: &str) {
        self.split_key(key(name));
    }

    pub fn split_key(&mut self, key: Bytes) {
        self.last_id += 1;
        let split = Split {
            descriptor: self.view_of(&key).state.descriptor,
            key,
            child: self.last_id,
        };
        assert_eq!(self.call(Op::Split(split)), Outcome::Done(()));
        self.assert_counters();
    }

    /// Merges the key's range into its left neighbour, and returns the last request.
    pub fn merge(&self, name: &str) -> Request {
        self.merge_key(&key(name))
    }

    pub fn merge_key(&self, key: &[u8]) -> Request {
        let next = || self.view_of(key).merge_request().unwrap().unwrap();
        assert_eq!(
            self.call(Op::Freeze(self.view_of(key).state.descriptor)),
            Outcome::Done(())
        );
        assert_eq!(self.call(next()), Outcome::Sealed(()));
        let merge = next();
        assert_eq!(self.call(merge.clone()), Outcome::Done(()));
        self.assert_counters();
        merge
    }

    /// The number of rows in all ranges.
    pub fn count(&self, space: Space) -> u64 {
        self.views().map(|view| measure(&view, space).0).sum()
    }

    pub fn assert_counters(&self) {
        for view in self.views() {
            assert_eq!(view.state.bytes, measure(&view, Space::Data).1);
            assert_eq!(view.state.intents, measure(&view, Space::Intent).0);
            assert_eq!(
                view.state.transactions,
                measure(&view, Space::Transaction).0
            );
        }
    }
}

/// Entries as a backup stores them.
pub fn records(entries: &[Entry]) -> Vec<(Bytes, Bytes)> {
    let encoded = |it: &Entry| (it.key.clone(), encode(&it.record));
    entries.iter().map(encoded).collect()
}

/// Runs the rest of a backup.
pub fn finish(ranges: &TestRanges, mut export: Export) -> Result<Vec<Entry>, api::Error> {
    let mut entries = Vec::new();
    while let Some(request) = export.request() {
        entries.extend(export.on_response(ranges.call(request).into())?);
    }
    Ok(entries)
}

/// Begins a backup in the first range.
pub fn begin_backup(ranges: &TestRanges) -> Export {
    let mut export = Export::default();
    export
        .on_response(ranges.call(export.request().unwrap()).into())
        .unwrap();
    export
}

pub fn number(value: &[u8]) -> i64 {
    str::from_utf8(value).unwrap().parse().unwrap()
}

fn measure(view: &RangeView<'_>, space: Space) -> (u64, u64) {
    let (mut count, mut bytes) = (0, 0);
    view.rows(&space.start(), &space.end(), false, &mut |row, value| {
        count += 1;
        bytes += (row.len() - 1 + value.len()) as u64;
        true
    })
    .unwrap();
    (count, bytes)
}
