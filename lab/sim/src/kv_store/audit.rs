//! Checks the stored state of replicas.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_kv_store_core::api::ReadLevel;
use quorate_kv_store_core::keys;
use quorate_kv_store_core::range::{RangeState, RangeView, Record};
use quorate_multi_raft_core::{GroupId, read_state};
use quorate_wire::MemberState;

use super::state::World;
use super::stream;
use crate::harness::GROUP;

const READABLE: &str = "the store is readable";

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

    pub(super) fn record_promotion(&mut self, at: usize, group: GroupId) {
        if let Some(state) = self.range_state(at, group) {
            let mut floors = self.kind.oracle.floors.clone();
            floors.retain(|key, _| state.descriptor.contains(key));
            self.kind.log.floors_at_promotion.insert(group, floors);
        }
    }

    /// When a move removes a voter, the majority writes from before its promotion must be folded.
    /// A read rarely shows a violation, because the removed voter soon hands its writes off.
    pub(super) fn check_drain(&mut self, at: usize, group: GroupId) {
        let floors = self.kind.log.floors_at_promotion.remove(&group);
        let (Some(floors), Some(state)) = (floors, self.range_state(at, group)) else {
            return;
        };
        let (records, majority) = (self.records(at, group), self.kind.parameters.majority());
        for (key, floor) in floors.range(state.descriptor.start..state.descriptor.end) {
            let stamp = records.get(key).map_or(state.stamp_floor, |it| it.stamp);
            assert!(
                stamp >= floor.stamps[majority],
                "drain: g{group} loses a voter with {key:?} at {stamp:?}, after {floor:?}"
            );
        }
    }

    /// After convergence, every replica has every acknowledged write or one that supersedes it.
    pub(super) fn check_final_state(&mut self) {
        // A lost member may take the only copy of a write with it.
        let has_lost_copies = self.kind.oracle.may_lose_members
            && (self.kind.has_lost_disk || self.kind.size.generation > 1);
        let min_w = if has_lost_copies {
            self.kind.parameters.majority()
        } else {
            1
        };
        let (floors, mut first_replicas) = (self.kind.oracle.floors.clone(), BTreeMap::new());
        for at in 0..self.nodes.len() {
            for state in Vec::from_iter(
                self.range_ids(at)
                    .filter_map(|group| self.range_state(at, group)),
            ) {
                let (group, records) = (state.descriptor.id, self.records(at, state.descriptor.id));
                for (key, floor) in floors.range(state.descriptor.start..state.descriptor.end) {
                    let (record, oracle) = (records.get(key), &mut self.kind.oracle);
                    let is_kept = match record {
                        Some(record) => {
                            record.version >= floor.version && record.stamp >= floor.stamps[min_w]
                        }
                        None if oracle.may_be_absent(key) => {
                            state.stamp_floor >= floor.stamps[min_w]
                        }
                        None => floor.version == 0 && floor.stamps[min_w] == Default::default(),
                    };
                    assert!(
                        is_kept,
                        "lost write: n-{at} has {key:?} = {record:?} in g{group}, after {floor:?}"
                    );
                }
                for (key, record) in records.iter().filter(|(key, _)| !stream::owns(key)) {
                    let (item, floor) = (
                        record.clone().into_item(key.clone()),
                        floors.get(key).copied(),
                    );
                    self.kind.oracle.check_read(
                        key,
                        item.as_ref(),
                        None,
                        floor.unwrap_or_default(),
                        ReadLevel::Strong,
                    );
                }
                let first = first_replicas.entry(group).or_insert(records.clone());
                assert!(
                    *first == records,
                    "divergence: n-{at} has other records in g{group}"
                );
            }
        }
        if let Some(stream) = &mut self.kind.stream {
            let records = first_replicas.into_values().flatten();
            let items =
                records.filter_map(|(key, record)| Some((key.clone(), record.into_item(key)?)));
            stream.check(&items.collect(), &mut self.counters);
        }
    }
}
