//! The RaftCluster-specific part of the simulation: the state machine, its clients and the linearizability checker.

mod client;
mod machine;
mod model;

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_raft_cluster_core::{PageQuery, View};

pub(super) use client::{Client, Op};
pub(super) use machine::RecordingMachine;
pub(super) use model::KvModel;

use super::GROUP;
use super::world::World;

impl World {
    /// Checks that a member's final state equals the model.
    pub(super) fn compare_with_model(&self, slot: usize) {
        let view = View::new(&self.slots[slot].store, GROUP);
        let Ok(page) = view.page(&PageQuery {
            limit: usize::MAX,
            bytes: usize::MAX,
            ..PageQuery::default()
        }) else {
            panic!("{} cannot be read", self.slots[slot].name)
        };
        let found: BTreeMap<Bytes, (u64, Bytes)> = page
            .entries
            .into_iter()
            .map(|entry| (entry.key, (entry.record.mod_revision, entry.record.value)))
            .collect();
        assert!(
            page.revision == self.model.revision(),
            "{} ends at another revision",
            self.slots[slot].name
        );
        assert!(
            found == self.model.state(),
            "{} ends with other keys than were written",
            self.slots[slot].name
        );
    }
}
