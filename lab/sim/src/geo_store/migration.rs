//! The migration to hash tags. In some runs the members allow it while the faults last, so
//! the usual checks cover the keys that move.

use quorate_geo_store_core::api::Command;
use quorate_geo_store_core::node::PartitionSet;

use super::machine::Disk;
use super::state::{GeoStore, World};

impl GeoStore {
    /// The partition of a command at the end of the run.
    pub(super) fn final_partition(&self, command: &Command) -> usize {
        let layout = self.parameters.layout;
        let moved = (0..layout.partitions()).filter(|_| self.parameters.migrates_at.is_some());
        layout.locate(command, moved.collect()).0.into()
    }

    /// The partition of the history's next operation, as far as that is certain.
    pub(super) fn note_operation(&mut self, command: &Command) -> usize {
        let layout = self.parameters.layout;
        let source = usize::from(layout.locate(command, PartitionSet::default()).0);
        let partition = self.final_partition(command);
        if partition == source || self.migration.is_complete && !self.has_unmigrated_disk() {
            return partition;
        }
        self.migration.early.push(self.history.len());
        source
    }

    /// Whether a member can return with an old disk, and serve a key from its source again.
    fn has_unmigrated_disk(&self) -> bool {
        let is_old =
            |disk: &Disk| !disk.is_migrated && disk.versions.iter().any(|it| !it.is_empty());
        self.machines.iter().any(|machine| {
            machine.backups.iter().any(is_old) || machine.may_be_outdated && is_old(&machine.disk)
        })
    }

    /// Whether the updates of an operation may be in another partition than it has noted.
    pub(super) fn has_moved(&self, index: usize) -> bool {
        self.migration.has_started && self.migration.early.binary_search(&index).is_ok()
    }

    /// Notes the sources that an fsync has moved. Runs before the disk's versions are updated.
    pub(super) fn record_moves(&mut self, at: usize, moved: PartitionSet) {
        let disk = &mut self.machines[at].disk;
        if disk.moved == moved {
            return;
        }
        let unmoved: Vec<_> = (0..self.updates.len())
            .filter(|it| !disk.has_moved(*it))
            .collect();
        disk.moved = moved;
        for source in unmoved {
            let updates = &mut self.updates[source];
            // An outdated disk leaves out the stable updates.
            if disk.has_moved(source) && disk.versions[source].dominates(&updates.stable) {
                updates.moved.join(&disk.versions[source]);
            }
        }
    }

    /// Whether a partition in which a command's key has been has lost updates.
    pub(super) fn may_have_lost_updates(&self, command: &Command) -> bool {
        let source = usize::from(
            self.parameters
                .layout
                .locate(command, PartitionSet::default())
                .0,
        );
        let destination = self.final_partition(command);
        self.updates[source].has_losses
            || self.updates[destination].has_losses
            || source != destination && !self.updates[source].lost_before_move.is_empty()
    }

    /// Exempts the operations that may have been lost on the way to their key's destination.
    pub(super) fn exempt_moved_operations(&mut self) {
        for &index in &self.migration.early {
            let operation = &mut self.history[index];
            let (source, dots) = &self.dots_of[index];
            let name = &self.keys[operation.key as usize].name;
            let destination = usize::from(self.parameters.layout.partition_of(name));
            let lost = &self.updates[*source].lost_before_move;
            // The move renames updates, so a loss in the destination may be of any operation.
            operation.may_be_lost |=
                self.updates[destination].has_losses || lost.iter().any(|it| dots.contains(it));
        }
    }
}

impl World {
    /// Notes the updates of lost disks that no member has moved or can still move. The version of a
    /// moved source may cover them, but says nothing about its tagged keys.
    pub(super) fn record_losses_before_move(&mut self) {
        for (source, updates) in self.kind.updates.iter_mut().enumerate() {
            let mut kept = updates.moved.clone();
            for (machine, node) in self.kind.machines.iter().zip(&self.nodes) {
                if node.is_wanted && !machine.disk.has_moved(source) {
                    kept.join(&machine.disk.versions[source]);
                }
            }
            for (position, &dot) in updates.dots.iter().enumerate() {
                if updates.on_lost_unmoved_disks.covers(dot) && !kept.covers(dot) {
                    updates.lost_before_move.insert(position);
                }
            }
        }
    }

    /// Runs before each tick of a process.
    pub(super) fn step_migration(&mut self, at: usize) {
        let is_due = (self.kind.parameters.migrates_at).is_some_and(|time| self.now() >= time);
        if let Some(process) = self.nodes[at].process.as_mut().filter(|_| is_due) {
            process.node.allow_migration();
        }
    }

    /// Runs before each commit of a process.
    pub(super) fn observe_migration(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        if self.kind.machines[at].disk.is_migrated
            || process.node.replica().moved() == PartitionSet::default()
        {
            return;
        }
        self.kind.migration.has_started = true;
        let is_migrated = self
            .status(at)
            .is_some_and(|it| it.unmigrated_partitions == 0);
        self.kind.machines[at].disk.is_migrated = is_migrated;
        if is_migrated && !self.kind.migration.is_complete {
            self.kind.migration.is_complete = true;
            self.counters.add("migrations to hash tags");
            let early = self.kind.migration.early.len();
            self.counters
                .add_if("migrations with tagged keys", early > 0);
        }
    }
}
