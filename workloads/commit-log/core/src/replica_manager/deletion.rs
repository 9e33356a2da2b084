//! Deletes the logs of replicas that are no longer assigned to this broker. Unlinking takes time for
//! each file and each byte, so a step deletes only a part, and the broker keeps sending heartbeats.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::{MANIFEST_FILE, ReplicaManager};
use crate::cluster::PartitionId;
use crate::error_log::Task;
use crate::log::MAX_DELETED_BYTES;
use crate::log_dirs::topic_dir;

/// What a directory, or the update of a manifest, counts against [`MAX_DELETED_BYTES`].
const MIN_COST_BYTES: u64 = MAX_DELETED_BYTES / 32;

impl ReplicaManager {
    /// Runs one step. The metadata must have been applied to the replicas.
    pub(super) fn delete_unassigned_logs(&mut self) {
        let mut budget = MAX_DELETED_BYTES;
        while budget > 0
            && let Some(topic) = self.to_delete.pop_first()
        {
            match self.delete_in_topic(topic, &mut budget) {
                Ok(true) => budget = budget.saturating_sub(MIN_COST_BYTES),
                Ok(false) => drop(self.to_delete.insert(topic)),
                // The next start removes whatever cannot be removed now.
                Err(error) => {
                    let folder = topic_dir(topic);
                    let message = format!("cannot delete in {}: {error}", folder.display());
                    self.errors.record(Task::Retention, message);
                }
            }
        }
    }

    /// Returns whether the topic has no unassigned log left. If not, the budget is used up.
    fn delete_in_topic(&self, topic: u128, budget: &mut u64) -> io::Result<bool> {
        let folder = topic_dir(topic);
        let assigned = self.partitions.range(PartitionId::all_of(topic));
        let assigned: BTreeSet<_> = assigned.map(|(id, _)| id.index.to_string()).collect();
        if assigned.is_empty() {
            self.disk.remove(&folder.join(MANIFEST_FILE))?;
            self.disk.sync_dir(&folder)?;
        } else {
            self.write_manifest(topic).map_err(io::Error::other)?;
        }
        for name in self.disk.list(&folder)? {
            let is_log = name.parse::<i32>().is_ok();
            if is_log
                && !assigned.contains(&name)
                && !self.delete_log(&folder.join(name), budget)?
            {
                return Ok(false);
            }
        }
        if assigned.is_empty() {
            self.disk.remove_dir_all(&folder)?;
        }
        Ok(true)
    }

    fn delete_log(&self, dir: &Path, budget: &mut u64) -> io::Result<bool> {
        for name in self.disk.list(dir)? {
            if *budget == 0 {
                return Ok(false);
            }
            let file = dir.join(name);
            *budget = budget.saturating_sub(self.disk.size(&file)?);
            self.disk.remove(&file)?;
        }
        *budget = budget.saturating_sub(MIN_COST_BYTES);
        self.disk.remove_dir_all(dir).map(|()| true)
    }
}
