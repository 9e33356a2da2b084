//! Keeps records from filling the volume. Retention, topic deletion and recovery must write small files before they can free any
//! space, and so must the metadata group.

use quorate_kafka::ErrorCode;
use quorate_store::Disk;

use super::ReplicaManager;
use crate::cluster::{PartitionData, ReplicaAction};
use crate::internal_topics;

/// Twice the metadata group's own reserve. A volume below 1 GiB reserves an eighth of its size.
const MAX_RESERVE_BYTES: u64 = 128 << 20;
/// The free space is measured again after this many bytes, and after each tick.
const MEASURE_INTERVAL_BYTES: u64 = 1 << 20;

/// An estimate of the volume's free space.
pub struct FreeSpace {
    disk: Disk,
    reserve: u64,
    measured: Option<u64>,
    /// The bytes taken since the measurement.
    taken: u64,
}

impl FreeSpace {
    pub fn new(disk: Disk) -> Self {
        Self {
            disk,
            reserve: 0,
            measured: None,
            taken: 0,
        }
    }

    pub fn invalidate(&mut self) {
        (self.measured, self.taken) = (None, 0);
    }

    /// Accounts for an append. Internal topics may use a quarter of the reserve, so that consumers can still commit offsets.
    pub fn take(
        &mut self,
        bytes: usize,
        is_internal: impl FnOnce() -> bool,
    ) -> Result<(), ErrorCode> {
        if self.taken >= MEASURE_INTERVAL_BYTES {
            self.invalidate();
        }
        let left = self.available().saturating_sub(bytes as u64);
        let fits = left > self.reserve || left > self.reserve / 4 * 3 && is_internal();
        if !fits {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        self.taken += bytes as u64;
        Ok(())
    }

    /// A file system that reports no free space figure is taken to have room.
    fn available(&mut self) -> u64 {
        *self
            .measured
            .get_or_insert_with(|| self.disk.available().unwrap_or(u64::MAX))
            - self.taken
    }
}

impl ReplicaManager {
    /// Adapts the reserve to the size of the volume, which can grow.
    pub(super) fn update_reserve(&mut self) {
        let logs = self
            .partitions
            .values()
            .filter_map(|partition| partition.log().ok());
        let size = self
            .free_space
            .available()
            .saturating_add(logs.map(|log| log.bytes()).sum());
        self.free_space.reserve = MAX_RESERVE_BYTES.min(size / 8);
    }

    /// Accounts for replicated batches, if they fit.
    pub(super) fn has_space_for(&mut self, data: &PartitionData) -> bool {
        let is_internal = || {
            self.metadata
                .topics
                .iter()
                .any(|(name, topic)| topic.id == data.topic && internal_topics::contains(name))
        };
        match &data.action {
            ReplicaAction::Append(batches) if !batches.is_empty() => {
                self.free_space.take(batches.len(), is_internal).is_ok()
            }
            _ => true,
        }
    }
}
