//! Checks after every event that a replica still has what it has reported, acknowledged or
//! returned. Only a handoff, or the loss of its disk, releases it from that.

use quorate_check::geo_store::{Outcome, Tag, Update};
use quorate_geo_store_core::api::Command;
use quorate_geo_store_core::causal::Partition;

use super::oracle::read;
use super::state::{GeoStore, World};

impl GeoStore {
    /// Schedules a check of a node's version vectors, and of the keys with these names.
    pub(super) fn note_changes(&mut self, at: usize, has_changed: impl Fn(&[u8]) -> bool) {
        let keys = self.keys.iter().enumerate();
        let keys = keys.filter(|(_, key)| key.only_grows() && has_changed(&key.name));
        self.changed
            .entry(at)
            .or_default()
            .extend(keys.map(|(number, _)| number));
    }

    /// Forgets the promises of a partition that a node has handed off.
    pub(super) fn release_promises(&mut self, at: usize, partition: Partition) {
        let promised = &mut self.machines[at].disk.promised;
        promised.versions.remove(&partition);
        promised.tags.retain(|_, (of, _)| *of != partition);
    }

    /// Whether a client has learnt of an addition that the migration has not moved.
    fn is_promised(&self, key: usize, tag: Tag) -> bool {
        let operations = || {
            self.history
                .iter()
                .enumerate()
                .filter(|(_, it)| it.key == key as u64)
        };
        let is_read =
            operations().any(|(_, it)| it.read.as_ref().is_some_and(|it| it.contains(&tag)));
        operations().any(|(index, it)| {
            matches!(it.update, Some(Update::Add(_, added)) if added == tag)
                && (is_read || matches!(it.outcome, Outcome::Ok(_)))
                && !self.has_moved(index)
        })
    }
}

impl World {
    pub(super) fn check_promises(&mut self) {
        // Changes that are not committed yet promise nothing.
        let is_committed = |at: &usize, _: &mut _| {
            let process = self.nodes[*at].process.as_ref();
            process.is_some_and(|it| !it.is_commit_scheduled)
        };
        for (at, keys) in Vec::from_iter(self.kind.changed.extract_if(.., is_committed)) {
            self.check_promised_versions(at);
            keys.into_iter()
                .for_each(|key| self.check_promised_tags(at, key));
        }
    }

    fn check_promised_versions(&mut self, at: usize) {
        let replica = self.nodes[at]
            .process
            .as_mut()
            .expect("it runs")
            .node
            .replica();
        let promised = &mut self.kind.machines[at].disk.promised.versions;
        for partition in 0..self.kind.parameters.layout.partitions() {
            let old = promised.entry(partition).or_default();
            let new = replica.version(partition);
            assert!(
                new.dominates(old),
                "promise: n-{at} has reported {old:?} of partition {partition}, and now has {new:?}"
            );
            old.clone_from(new);
        }
    }

    fn check_promised_tags(&mut self, at: usize, key: usize) {
        let name = self.kind.keys[key].name.clone();
        let command = Command::Key {
            key: name.clone(),
            steps: Vec::new(),
        };
        let moved = self.replica(at).moved();
        let (partition, _) = self.kind.parameters.layout.locate(&command, moved);
        let item = read(self.replica(at), name, 0);
        let new = self.kind.keys[key].tags(item.as_ref());
        let promised = &mut self.kind.machines[at].disk.promised.tags;
        let Some((_, old)) = promised.insert(key, (partition, new.clone())) else {
            return;
        };
        self.counters
            .add_if("promised additions checked", !old.is_empty());
        for &tag in old.difference(&new) {
            assert!(
                !self.kind.is_promised(key, tag),
                "promise: n-{at} has stored {tag} of key {key}, and now has {new:?}"
            );
        }
    }
}
