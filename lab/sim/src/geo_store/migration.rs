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
            machine.backups.iter().any(is_old) || self.has_old_disk && is_old(&machine.disk)
        })
    }

    /// Whether the updates of an operation may be in another partition than it has noted.
    pub(super) fn has_moved(&self, index: usize) -> bool {
        self.migration.has_started && self.migration.early.binary_search(&index).is_ok()
    }

    pub(super) fn note_lost_disk(&mut self) {
        let migration = &mut self.migration;
        migration.has_lost_disk |= migration.has_started && !migration.is_complete;
    }

    /// Whether updates may have been lost under another dot than the one that they were made with.
    pub(super) fn may_have_lost_moved_updates(&self) -> bool {
        let has_losses = self.updates.iter().any(|it| it.has_losses);
        self.migration.has_lost_disk || self.migration.has_started && has_losses
    }

    pub(super) fn exempt_moved_operations(&mut self) {
        if self.may_have_lost_moved_updates() {
            for &index in &self.migration.early {
                self.history[index].may_be_lost = true;
            }
        }
    }
}

impl World {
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
