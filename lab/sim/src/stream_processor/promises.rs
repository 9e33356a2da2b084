//! Checks that what the coordinator has granted, and what a member has returned, stays true.

use quorate_store::StateStore;

use super::state::World;

impl World {
    /// The metadata grants key groups and completes checkpoints. A worker may know only versions
    /// that were committed, and never returns to an earlier one.
    pub(super) fn check_metadata_of_workers(&mut self) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            let Some(process) = &mut node.process else {
                continue;
            };
            let known = &**process.worker.metadata();
            let before = std::mem::replace(&mut process.checked_version, known.version);
            assert!(
                known.version >= before,
                "broken promise: n-{at} returns from version {before} to {}",
                known.version
            );
            assert!(
                known.version == before || self.kind.history.get(&known.version) == Some(known),
                "broken promise: version {} on n-{at} was not committed",
                known.version
            );
        }
    }

    /// The last checkpoint stays readable, and the holders keep the files of each savepoint.
    pub(super) fn check_promised_files(&self) {
        let volumes = &self.kind.volumes;
        if volumes.needs_check.take() {
            volumes.assert_stored(&self.kind.metadata.segments, "checkpoint");
            volumes.assert_readable(&self.kind.metadata.segments);
            for segment in self.pinned_segments() {
                volumes.assert_stored(std::slice::from_ref(segment), "savepoint");
            }
        }
    }

    /// Ends a process as the server does. The next one must find all of its local state.
    pub(super) fn stop_cleanly(&mut self, at: usize) {
        let process = self.process(at);
        let writes_back = !self.held_back_groups(at, process).is_empty();
        let markers = self.markers(&*process.store);
        process.store.flush().expect("the store is in memory");
        self.counters
            .add_if("clean stops that write back", writes_back);
        self.kill(at);
        assert!(
            self.markers(&self.kind.volumes.state[at]) == markers,
            "broken promise: n-{at} loses local state that it has flushed"
        );
    }
}
