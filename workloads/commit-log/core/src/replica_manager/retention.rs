//! The broker's periodic log retention check, which also applies `segment.ms`.

use super::ReplicaManager;
use crate::Millis;
use crate::cluster::PartitionId;
use crate::error_log::Task;
use crate::log::{Log, MAX_DELETED_BYTES, Retention, delete_discarded};

/// A check reads the first batch header of the active segment, which may have to come from the disk.
const MAX_CHECKS_PER_TICK: usize = 128;
/// Restored records count their age from the restore, and stay at least this long. The user needs
/// time to read or keep the records of an old backup.
const MIN_RESTORE_GRACE: Millis = 3_600_000;

impl ReplicaManager {
    /// Makes all local partitions due for retention.
    pub(super) fn begin_retention_check(&mut self) {
        self.may_have_discarded = true;
        for (name, topic) in &self.metadata.topics {
            if self.settings.topic.with_overrides(&topic.settings).is_err() {
                let message =
                    format!("the topic {name} has a config that this broker does not support");
                self.errors.record(Task::Retention, message);
                continue;
            }
            let of_topic = self.partitions.range(PartitionId::all_of(topic.id));
            self.to_retain.extend(of_topic.map(|(id, _)| *id));
        }
    }

    /// Applies retention and `segment.ms` to some of the partitions that are due. Each change needs
    /// fsyncs on the event loop, which must keep sending heartbeats.
    pub(super) fn apply_retention(&mut self, now: Millis) {
        if self.may_have_discarded && self.delete_discarded_logs() {
            return;
        }
        self.may_have_discarded = false;
        let mut changed = 0;
        let mut freed = 0;
        for _ in 0..MAX_CHECKS_PER_TICK {
            if changed >= self.tuning.max_logs_created_per_tick || freed >= MAX_DELETED_BYTES {
                return;
            }
            let Some(id) = self.to_retain.pop_first() else {
                return;
            };
            let retention = self.retention_of(id, now);
            let (Some(retention), Some(partition)) = (retention, self.partitions.get_mut(&id))
            else {
                continue;
            };
            let size_before = partition.log().map_or(0, Log::bytes);
            partition.delete_old_segments(retention, now);
            let has_rolled = partition.roll(now);
            if has_rolled || partition.needs_flush() {
                self.dirty.insert(id);
            }
            let Ok(log) = partition.log() else { continue };
            freed += size_before - log.bytes();
            changed += usize::from(log.has_unsealed_segments() || log.bytes() < size_before);
            if log.has_segment_to_delete() && partition.retention_error().is_none() {
                self.to_retain.insert(id);
            }
        }
    }

    /// Runs one step. Returns whether more may remain.
    fn delete_discarded_logs(&mut self) -> bool {
        delete_discarded(&self.disk, MAX_DELETED_BYTES).unwrap_or_else(|error| {
            let message = format!("cannot delete the files of an emptied log: {error}");
            self.errors.record(Task::Retention, message);
            false
        })
    }

    fn retention_of(&self, id: PartitionId, now: Millis) -> Option<Retention> {
        let (_, topic) = self.metadata.topic(id.topic)?;
        let settings = self.settings.topic.with_overrides(&topic.settings).ok()?;
        let mut retention = settings.effective_retention();
        if topic.restored_at > 0 {
            retention.age = retention
                .age
                .filter(|&age| now >= topic.restored_at.saturating_add(age.max(MIN_RESTORE_GRACE)));
        }
        Some(retention)
    }
}
