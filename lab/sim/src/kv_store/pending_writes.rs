//! Checks eventual writes against the pending stores of all members.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_kv_store_core::api::{EventualWrite, ReadLevel, Request, Stamp};
use quorate_kv_store_core::keys::{self, Class};
use quorate_kv_store_core::range::{Entry, RangeView};
use quorate_multi_raft_core::{GroupId, read_state};
use quorate_raft::MemberId;
use quorate_store::Read;

use super::state::{READABLE, World};

/// A row of the pending store.
#[derive(prost::Message)]
struct PendingWrite {
    #[prost(message, required, tag = "1")]
    entry: Entry,
}

fn stamp_of(row: impl bytes::Buf) -> Stamp {
    PendingWrite::decode(row)
        .expect(READABLE)
        .entry
        .record
        .stamp
}

/// Raises `stamps` to those of the pending writes in a span.
fn record_stamps(
    pending: &dyn Read,
    start: &[u8],
    end: &[u8],
    stamps: &mut BTreeMap<Bytes, Stamp>,
) {
    let mut visit = |key: &[u8], row: &[u8]| {
        let stamp = stamps.entry(Bytes::copy_from_slice(key)).or_default();
        *stamp = stamp_of(row).max(*stamp);
        true
    };
    let first = Class::Mixed.key(b"");
    let start = start.max(&first[..]);
    if start < end {
        pending.scan(start, end, &mut visit).expect(READABLE);
    }
}

impl World {
    fn pending_stamp(&self, at: usize, key: &[u8]) -> Stamp {
        let row = self.kind.machines[at].pending.get(key).expect(READABLE);
        row.map(stamp_of).unwrap_or_default()
    }

    pub(super) fn pending_stamps(&self, at: usize) -> BTreeMap<Bytes, Stamp> {
        let mut stamps = BTreeMap::new();
        record_stamps(
            &self.kind.machines[at].pending,
            &keys::MIN,
            &keys::MAX,
            &mut stamps,
        );
        stamps
    }

    /// Checks all acknowledged writes again whenever a member has deleted a pending one.
    pub(super) fn check_deleted_writes(&mut self) {
        let machines = self.kind.machines.iter();
        if machines.filter(|it| it.pending.take_has_deleted()).count() > 0 && !self.is_scripted() {
            self.counters.add("deletions of pending writes checked");
            for group in self.kind.model.ranges.keys() {
                self.check_quorums(*group);
            }
        }
    }

    /// The key's highest stamp on a node, if its replica of this range holds the key.
    fn replica_stamp(&self, at: usize, group: GroupId, key: &[u8]) -> Option<Stamp> {
        let store = read_state(&self.nodes[at].disk.raft.store, group).expect(READABLE)?;
        let range = RangeView::open(&*store, group).expect(READABLE)?;
        let record = range.record(key).expect(READABLE);
        let committed = record.map_or(range.state.stamp_floor, |it| it.stamp);
        range
            .state
            .descriptor
            .contains(key)
            .then(|| committed.max(self.pending_stamp(at, key)))
    }

    /// The stamp of a member's own copy, which its local reads and eventual writes must respect.
    pub(super) fn own_stamp(&self, at: usize, request: &Request) -> Option<Stamp> {
        let (Request::Get {
            key,
            level: ReadLevel::Local,
        }
        | Request::EventualWrite(EventualWrite { key, .. })) = request
        else {
            return None;
        };
        let context = self.nodes[at].process.as_ref()?.node.context();
        let route = context.routes.find(key)?;
        if !route.voters.contains(&context.me) || context.local_range(key).is_none() {
            return None;
        }
        self.replica_stamp(at, route.descriptor.id, key)
    }

    pub(super) fn record_synced_writes(&mut self, at: usize) {
        let machine = &mut self.kind.machines[at];
        record_stamps(
            &machine.pending,
            &keys::MIN,
            &keys::MAX,
            &mut machine.synced,
        );
    }

    /// Notes the writes that a member may hand off, because it routes their keys to other members.
    pub(super) fn record_handoffs(&mut self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("it runs");
        let context = process.node.context();
        let machine = &mut self.kind.machines[at];
        for route in context.routes.iter() {
            if !route.voters.contains(&context.me) {
                let range = &route.descriptor;
                record_stamps(
                    &machine.pending,
                    &range.start,
                    &range.end,
                    &mut machine.released,
                );
            }
        }
    }

    /// An acknowledged write is committed, or `w` members have synced it or a later one.
    pub(super) fn check_durability(&self, write: &EventualWrite, stamp: Stamp) {
        let machines = self.kind.machines.iter();
        let copies = machines
            .filter(|it| it.synced.get(&write.key) >= Some(&stamp))
            .count();
        assert!(
            copies >= write.w as usize || self.kind.oracle.committed_stamp(&write.key) >= stamp,
            "durability: {write:?} is acknowledged with {copies} synced copies"
        );
    }

    /// Until an acknowledged write is committed, `w` of its range's current voters keep it, and it
    /// stays above the range's stamp floor. A read rarely shows a violation before it is repaired.
    pub(super) fn check_quorums(&self, group: GroupId) {
        let kind = &self.kind;
        let (Some(range), Some((_, voters))) =
            (kind.model.ranges.get(&group), kind.log.voters.get(&group))
        else {
            return;
        };
        let span = &range.descriptor.start..&range.descriptor.end;
        for (key, floor) in kind.oracle.floors.range::<Bytes, _>(span) {
            let committed = kind.oracle.committed_stamp(key);
            for w in kind
                .oracle
                .safe_quorums(key)
                .filter(|w| floor.stamps[*w] > committed)
            {
                let stamp = floor.stamps[w];
                // A lost disk answers no read, so it counts.
                let keeps = |id: &&MemberId| {
                    let at = self
                        .nodes
                        .iter()
                        .position(|it| it.disk.raft.identity == Some(**id));
                    at.is_none_or(|at| self.pending_stamp(at, key) >= stamp)
                };
                let copies = voters.iter().filter(keeps).count();
                assert!(
                    copies >= w && stamp > kind.model.stamp(group, key),
                    "drain: {copies} voters have {key:?} at {stamp:?} with w={w} in {range:?}"
                );
            }
        }
    }

    /// Whether a former voter's replica has missed a split or merge. Another replica on the same
    /// member may then have folded writes to its keys.
    fn is_leftover(&self, at: usize, group: GroupId, generation: u64) -> bool {
        let disk = &self.nodes[at].disk.raft;
        let former_voters = &self.kind.log.former_voters;
        let Some(store) = read_state(&disk.store, group).expect(READABLE) else {
            return false;
        };
        let range = RangeView::open(&*store, group).expect(READABLE);
        disk.identity
            .is_some_and(|id| former_voters.contains(&(group, id)))
            && range.is_some_and(|it| it.state.descriptor.generation < generation)
    }

    /// A member deletes a synced write only after a handoff, or once a crash cannot undo its fold.
    pub(super) fn check_synced_writes(&self, at: usize) {
        let machine = &self.kind.machines[at];
        for (group, range) in &self.kind.model.ranges {
            if self.is_leftover(at, *group, range.descriptor.generation) {
                continue;
            }
            let span = &range.descriptor.start..&range.descriptor.end;
            for (key, synced) in machine.synced.range::<Bytes, _>(span) {
                let kept = self.replica_stamp(at, *group, key);
                assert!(
                    kept.is_none_or(|it| it >= *synced)
                        || machine.released.get(key) >= Some(synced),
                    "durability: n-{at} has {key:?} at {kept:?} after it synced {synced:?}"
                );
            }
        }
    }

    /// Notes the ranges that this member may drain without a voter, because that one counts as lost.
    pub(super) fn record_lost_voters(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let context = process.node.context();
        let limit = self.kind.parameters.placement.replace_after;
        let lost = self.kind.lost_member;
        let is_lost =
            |id: &MemberId| lost == Some(*id) || context.peers.silence(*id, context.now) >= limit;
        for replica in context.replicas.values() {
            if let Some(range) = &replica.descriptor
                && replica.leader == Some(context.me)
                && replica.configuration.voters.iter().any(is_lost)
            {
                self.kind
                    .oracle
                    .undrained
                    .insert((range.start.clone(), range.end.clone()));
            }
        }
    }
}
