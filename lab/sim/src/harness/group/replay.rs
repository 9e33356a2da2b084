//! Checks the members' state stores against a replay of the committed log that has no crashes and no snapshots.
//!
//! Digests are collected during the run and compared at its end, so that one replay serves all of them.
//! A data group begins with the state that another group gave it, so its replicas are compared with each other.

use std::sync::Arc;

use bytes::Bytes;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{Context, GroupId, Task, machine_prefix, run};
use quorate_raft::Index;
use quorate_store::{Batch, BatchWrite, Disk, MapStore, MemFs, Read, StateStore};

use super::state::Replay;
use crate::harness::world::{Kind, World};
use crate::trace::fingerprint;

/// `None` if the store is damaged.
fn digest(store: &MapStore, group: GroupId) -> Option<u64> {
    // The metadata of a data group may describe the replica.
    let prefix = machine_prefix(group);
    let start = if group == GROUP {
        &prefix[..size_of::<GroupId>()]
    } else {
        &prefix[..]
    };
    let mut digest = 0u64;
    let scanned = store.scan(start, &(group + 1).to_be_bytes(), &mut |key, value| {
        digest = digest.wrapping_add((fingerprint(key) | 1).wrapping_mul(fingerprint(value)));
        true
    });
    scanned.ok().map(|()| digest)
}

impl<K: Kind> World<K> {
    /// Records the state of a member that has applied the log up to `applied`.
    pub(super) fn sample_state(&mut self, at: usize, group: GroupId, applied: Index) {
        let Some(digest) = digest(&self.nodes[at].disk.raft.store, group).filter(|_| applied > 0)
        else {
            return;
        };
        if group != GROUP {
            let first = self
                .group()
                .replay
                .data_digests
                .insert((group, applied), digest);
            assert!(
                first.is_none_or(|first| first == digest),
                "replay: the state of g{group} at {applied} differs between n-{at} and another replica"
            );
            self.counters
                .add_if("states compared between replicas", first.is_some());
        } else {
            let sample = (at, self.now(), digest);
            self.group()
                .replay
                .samples
                .entry(applied)
                .or_default()
                .push(sample);
        }
    }

    /// Makes the replay begin with the state that an import has just written to a node's store.
    pub fn start_replay_from(&mut self, at: usize) {
        let mut writes = Vec::new();
        let (start, end) = (GROUP.to_be_bytes(), (GROUP + 1).to_be_bytes());
        let scanned = self.nodes[at]
            .disk
            .raft
            .store
            .scan(&start, &end, &mut |key, value| {
                let [key, value] = [key, value].map(Bytes::copy_from_slice);
                writes.push(BatchWrite::Put(key, value));
                true
            });
        let copied = scanned.and_then(|()| self.group().replay.store.write(Batch { writes }));
        copied.expect("the stores are intact");
    }

    /// Compares the states so far, and no later ones. Call it before committed entries are lost.
    pub fn end_log_replay(&mut self) {
        self.check_replay();
        self.group().replay.has_ended = true;
    }

    pub(in crate::harness) fn check_replay(&mut self) {
        let Some(group) = self.group.as_mut().filter(|it| !it.replay.has_ended) else {
            return;
        };
        let Replay {
            store,
            mut entries,
            samples,
            ..
        } = std::mem::take(&mut group.replay);
        let disk: Disk = Arc::new(MemFs::default());
        let context = Context {
            disk: &disk,
            store: &store,
            machine: &*group.config.machine,
            feature_level: group.config.feature_level,
            group: GROUP,
        };
        for (applied, samples) in samples {
            let next = entries.extract_if(..=applied, |_, _| true);
            run(
                Task::Apply(next.map(|(_, entry)| entry).collect()),
                &context,
            );
            let expected = digest(&store, GROUP);
            for (at, time, found) in samples {
                assert!(
                    Some(found) == expected,
                    "replay: the state of n-{at} at {} ms is not that of the log up to {applied}",
                    time / 1000
                );
                self.counters
                    .add("states compared with a replay of the log");
            }
        }
    }
}
