//! A real, unreplicated range for the changelogs of the in-memory store.

use bytes::Bytes;
use prost::Message;
use quorate_kv_store_core::api::{Batch, Operation, Page, Scan};
use quorate_kv_store_core::keys;
use quorate_kv_store_core::range::{
    self, Command, Entry, Op, Outcome, RangeMachine, RangeScan, Responses,
};
use quorate_multi_raft_core::conformance::apply_command;
use quorate_multi_raft_core::{GroupId, machine_prefix};
use quorate_store::{BatchWrite, MapStore, StateStore};

const GROUP: GroupId = 2;

pub struct LogRange(MapStore);

impl Default for LogRange {
    fn default() -> Self {
        let put = |(row, value): (Bytes, _)| {
            BatchWrite::Put([&machine_prefix(GROUP), &*row].concat().into(), value)
        };
        let writes = range::first_range(GROUP).into_iter().map(put).collect();
        let store = MapStore::default();
        store.write(quorate_store::Batch { writes }).unwrap();
        Self(store)
    }
}

impl LogRange {
    /// Returns false if a log is sealed.
    pub fn commit(&self, mut operations: Vec<Operation>) -> bool {
        operations.sort_by(|a, b| a.key.cmp(&b.key));
        let write = Op::Write(Batch {
            operations,
            ..Batch::default()
        });
        matches!(self.apply(write, 0), Outcome::Committed(_))
    }

    pub fn expire(&self, now_ms: u64) {
        self.apply(Op::Expire(keys::MIN), now_ms);
    }

    pub fn scan(&self, scan: Scan) -> Page {
        let request = Op::Scan(RangeScan {
            scan,
            ..RangeScan::default()
        })
        .into();
        let response = range::read(&self.0, GROUP, &request).unwrap().unwrap();
        let Some(Outcome::Entries(found)) = response.outcome else {
            panic!("{response:?}");
        };
        Page {
            items: found
                .entries
                .into_iter()
                .filter_map(Entry::into_item)
                .collect(),
            resume: found.resume,
        }
    }

    fn apply(&self, op: Op, now_ms: u64) -> Outcome {
        let result = apply_command(&RangeMachine, &self.0, GROUP, Command::single(op, now_ms));
        let mut responses = Responses::decode(result.unwrap()).unwrap().responses;
        responses.remove(0).outcome.unwrap()
    }
}
