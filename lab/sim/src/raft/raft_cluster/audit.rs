//! Compares a member's keys with the reference model.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_multi_raft_core::read_state;
use quorate_raft_cluster_core::{PageQuery, View};

use crate::harness::GROUP;
use crate::raft::state::World;

impl World {
    /// Checks that a member's final state equals the model.
    pub(in crate::raft) fn compare_with_model(&self, slot: usize) {
        assert!(
            self.checked_revision(slot) == self.kind.model.revision(),
            "n-{slot} ends at another revision"
        );
    }

    /// Checks a member's keys, unless its store is damaged or a snapshot is half installed.
    pub(in crate::raft) fn audit_store(&self, slot: usize) {
        if let Ok(Some(_)) = read_state(&self.nodes[slot].disk.raft.store, GROUP) {
            self.checked_revision(slot);
        }
    }

    /// A member's revision. Its keys must equal the model's at that revision.
    fn checked_revision(&self, slot: usize) -> u64 {
        let (revision, found) = self.stored_keys(slot);
        assert!(
            found == self.kind.model.state(revision),
            "n-{slot} has keys that differ from those written"
        );
        revision
    }

    /// A member's revision, and the revision and value of each of its keys.
    pub(in crate::raft) fn stored_keys(&self, slot: usize) -> (u64, BTreeMap<Bytes, (u64, Bytes)>) {
        let view = View::new(&self.nodes[slot].disk.raft.store, GROUP);
        let Ok(page) = view.page(&PageQuery {
            limit: usize::MAX,
            bytes: usize::MAX,
            ..PageQuery::default()
        }) else {
            panic!("{} cannot be read", self.nodes[slot].name)
        };
        let keys = page
            .entries
            .into_iter()
            .map(|entry| (entry.key, (entry.record.mod_revision, entry.record.value)));
        (page.revision, keys.collect())
    }
}
