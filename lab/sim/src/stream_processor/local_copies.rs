//! Compares a member's local copies of key groups with the checkpoint, after each task.

use quorate_store::Read;
use quorate_stream_processor_core::{GroupSet, KEY_GROUPS, state_keys};

use super::checkpoint::is_in_use;
use super::state::{Process, World};

/// The checkpoint that the copy of each key group claims to have reached.
pub(super) type Markers = [Option<u64>; KEY_GROUPS];

impl World {
    pub(super) fn markers(&self, store: &dyn Read) -> Markers {
        let cluster_id = self.kind.metadata.cluster_id;
        std::array::from_fn(|group| {
            state_keys::read_marker(store, cluster_id, group).expect("the store is in memory")
        })
    }

    /// The key groups whose marker has not reached the volume.
    pub(super) fn held_back_groups(&self, at: usize, process: &Process) -> GroupSet {
        let written = self.markers(&self.kind.volumes.state[at]);
        let markers = self.markers(&*process.store);
        GroupSet::ALL.filter(|group| markers[group] != written[group])
    }

    /// Each copy that claims to be at the last checkpoint must have exactly its state: as the
    /// process reads it, and on the volume alone, as the next process would.
    pub(super) fn audit_copies(&mut self, at: usize) {
        let epoch = Some(self.kind.metadata.checkpoint.epoch);
        let markers = self.markers(&*self.process(at).store);
        let written = self.markers(&self.kind.volumes.state[at]);
        assert!(
            markers.iter().chain(&written).all(|it| *it <= epoch),
            "n-{at} has applied an incomplete checkpoint"
        );
        let on_volume = GroupSet::ALL.filter(|group| written[group] == epoch);
        let held_back = GroupSet::ALL.filter(|group| markers[group] == epoch) - on_volume;
        if !on_volume.is_empty() {
            self.counters.add("copies compared with the checkpoint");
            self.compare_volume(at, on_volume);
        }
        if !held_back.is_empty() {
            self.counters
                .add("writes held back compared with the checkpoint");
            self.compare_by_key(at, held_back);
        }
    }

    fn compare_volume(&self, at: usize, groups: GroupSet) {
        let entries = self.kind.state.0.iter();
        let mut expected = entries.filter(|(key, _)| groups.contains(key[0].into()));
        self.scan_volume(at, groups, |key, value| {
            let entry = expected.next().map(|(key, value)| (&key[..], &value[..]));
            assert_eq!(
                Some((key, value)),
                entry,
                "the state of n-{at} differs from the checkpoint"
            );
        });
        assert_eq!(
            expected.next(),
            None,
            "n-{at} lacks state of the checkpoint"
        );
    }

    /// Uses point reads, because a scan of the process's store would write everything back.
    fn compare_by_key(&self, at: usize, groups: GroupSet) {
        let state = &self.kind.state.0;
        let store = &self.process(at).store;
        let get = |key: &[u8]| store.get(key).expect("the store is in memory");
        for (key, value) in state {
            assert!(
                !groups.contains(key[0].into()) || get(key).as_ref() == Some(value),
                "the state of n-{at} differs from the checkpoint at {key:?}"
            );
        }
        self.scan_volume(at, groups, |key, _| {
            assert!(
                state.contains_key(key) || get(key).is_none(),
                "n-{at} has {key:?}, which the checkpoint lacks"
            );
        });
    }

    /// Visits the entries of `groups` that belong to the current script.
    fn scan_volume(&self, at: usize, groups: GroupSet, mut visit: impl FnMut(&[u8], &[u8])) {
        let visit = &mut |key: &[u8], value: &[u8]| {
            if groups.contains(key[0].into()) && is_in_use(key, &self.kind.metadata) {
                visit(key, value);
            }
            true
        };
        self.kind.volumes.state[at]
            .scan(&[0], &[KEY_GROUPS as u8], visit)
            .expect("the store is in memory");
    }
}
