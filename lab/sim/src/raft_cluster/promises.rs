//! Checks that each member keeps what the cluster has granted and returned, whenever its store changes.

use quorate_etcd_proto::{KeyValue, RangeRequest};
use quorate_multi_raft_core::applied_meta;

use super::model::READABLE;
use super::state::World;
use crate::harness::GROUP;

impl World {
    /// Records the result of a read of one key, which its revision must return until it is compacted.
    pub(super) fn record_read(&mut self, request: RangeRequest, found: Vec<KeyValue>) {
        if request.revision > 0 && request.range_end.is_empty() && !found.is_empty() {
            self.kind.returned = Some((request, found));
        }
    }

    pub(super) fn check_promises_of(&mut self, at: usize) {
        let (model, view) = (&self.kind.model, self.view(at));
        let applied = applied_meta(&self.nodes[at].disk.raft.store, GROUP).expect(READABLE);
        assert_eq!(
            view.lease_ids().expect(READABLE),
            model.leases_at(applied.index),
            "promise: the leases of n-{at} at entry {}",
            applied.index
        );
        let (oldest, latest) = model.readable_at(applied.index);
        if let Some((request, returned)) = &self.kind.returned
            && (oldest..=latest).contains(&(request.revision as u64))
        {
            let found = view.range(request, usize::MAX).map(|it| it.kvs);
            assert!(
                found.as_ref().is_ok_and(|found| found == returned),
                "promise: {request:?} returned {returned:?}, and n-{at} now returns {found:?}"
            );
            self.counters.add("reads repeated after a change");
        }
    }
}
