//! Checks the stored state of replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_kv_store_core::keys;
use quorate_kv_store_core::range::{RangeState, RangeView, Record};
use quorate_multi_raft_core::{GroupId, applied_meta, read_state};
use quorate_wire::MemberState;

use super::state::{READABLE, World};
use crate::harness::GROUP;

impl World {
    pub(super) fn range_ids(&self, at: usize) -> impl Iterator<Item = GroupId> {
        self.nodes[at]
            .member
            .iter()
            .flat_map(|it| it.groups.ids())
            .filter(|group| *group != GROUP)
    }

    pub(super) fn range_state(&self, at: usize, group: GroupId) -> Option<RangeState> {
        let store = read_state(&self.nodes[at].disk.raft.store, group).expect(READABLE)?;
        Some(RangeView::open(&*store, group).expect(READABLE)?.state)
    }

    pub(super) fn records(&self, at: usize, group: GroupId) -> BTreeMap<Bytes, Record> {
        let mut records = BTreeMap::new();
        if let Some(range) =
            RangeView::open(&self.nodes[at].disk.raft.store, group).expect(READABLE)
        {
            let mut visit = |key: &[u8], record| {
                records
                    .insert(Bytes::copy_from_slice(key), record)
                    .is_none()
            };
            range
                .records(&keys::MIN, &keys::MAX, false, &mut visit)
                .expect(READABLE);
        }
        records
    }

    /// Compares each replica's bounds, counters and deadlines with its records.
    pub(super) fn audit_replicas(&self, at: usize) {
        let member = self.nodes[at].member.as_ref().expect("the process runs");
        assert!(
            matches!(
                member.groups.state(),
                MemberState::Running | MemberState::Empty
            ),
            "n-{at} is out of service: {:?}",
            member.groups.reason()
        );
        for state in self
            .range_ids(at)
            .filter_map(|group| self.range_state(at, group))
        {
            let mut bytes = 0;
            for (key, record) in self.records(at, state.descriptor.id) {
                let deadline = if record.value.is_some() {
                    state.next_expiry_ms
                } else {
                    state.oldest_tombstone_ms
                };
                let is_scheduled = record
                    .expires_at_ms
                    .is_none_or(|time| deadline.is_some_and(|it| it <= time));
                let fits = state.descriptor.contains(&key)
                    && record.version <= state.version
                    && is_scheduled;
                assert!(fits, "audit: n-{at} has {key:?} = {record:?} in {state:?}");
                bytes += key.len() + record.encoded_len();
            }
            assert!(
                state.bytes == bytes as u64,
                "audit: n-{at} has {bytes} bytes in {state:?}"
            );
        }
    }

    /// Compares a replica with the model, if its last entry is the one that the model has reached.
    pub(super) fn compare_with_model(&self, at: usize, group: GroupId, index: u64) {
        let applied = applied_meta(&self.nodes[at].disk.raft.store, group).expect(READABLE);
        if applied.index == index
            && let Some(state) = self.range_state(at, group)
        {
            self.kind
                .model
                .check_replica(&state, &self.records(at, group));
        }
    }

    /// After convergence, every replica has every acknowledged write or one that supersedes it.
    pub(super) fn check_final_state(&self) {
        let oracle = &self.kind.oracle;
        // A lost member that does not return may take the only copy of a write with it.
        let all_returned = self.kind.lost_member.is_none() && self.kind.size.generation == 1;
        for (key, floor) in &oracle.floors {
            let w = if all_returned {
                1
            } else {
                *oracle.safe_quorums(key).start()
            };
            let stamp = oracle.committed_stamp(key);
            assert!(
                stamp >= floor.stamps[w],
                "lost write: {key:?} ends at {stamp:?}, after {floor:?}"
            );
        }
        let mut first_replicas = BTreeMap::new();
        for at in 0..self.nodes.len() {
            for state in self
                .range_ids(at)
                .filter_map(|group| self.range_state(at, group))
            {
                let group = state.descriptor.id;
                let records = self.records(at, group);
                self.kind.model.check_replica(&state, &records);
                let first = first_replicas.entry(group).or_insert(records.clone());
                assert!(
                    *first == records,
                    "divergence: n-{at} has other records in g{group}"
                );
            }
        }
    }
}
