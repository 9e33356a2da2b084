//! Keeps records from filling the volume. Retention, topic deletion and recovery must write small files before they can free any
//! space, and so must the metadata group.

use std::collections::BTreeSet;

use quorate_kafka::{Batch, ErrorCode};
use quorate_store::Disk;

use super::ReplicaManager;
use crate::cluster::{PartitionData, PartitionId, ReplicaAction};
use crate::partition::Partition;
use crate::{Millis, internal_topics};

/// The free bytes that an append must leave. Followers get more room than producers, so that they can copy what their leader has
/// accepted. Internal topics and transaction markers get the most, so that consumers can commit
/// offsets and transactions can end, also within the space of a released ballast.
pub const PRODUCER_RESERVE: u64 = 128 << 20;
const FOLLOWER_RESERVE: u64 = 112 << 20;
pub const INTERNAL_RESERVE: u64 = 40 << 20;
/// The free space is measured again after this many bytes, and after each tick.
const MEASURE_INTERVAL_BYTES: u64 = 1 << 20;

/// The least time between two handovers. If all volumes are full, leadership would otherwise move with every retry of a producer.
const HANDOVER_INTERVAL: Millis = 30_000;

/// An estimate of the volume's free space.
pub struct FreeSpace {
    disk: Disk,
    measured: Option<u64>,
    /// The bytes taken since the measurement.
    taken: u64,
    /// The partitions whose producers were refused since the last heartbeat.
    pub refused: BTreeSet<PartitionId>,
    next_handover: Millis,
}

impl FreeSpace {
    pub fn new(disk: Disk) -> Self {
        Self {
            disk,
            measured: None,
            taken: 0,
            refused: BTreeSet::new(),
            next_handover: Millis::MIN,
        }
    }

    pub fn invalidate(&mut self) {
        (self.measured, self.taken) = (None, 0);
    }

    /// Accounts for an append, if it leaves this reserve.
    pub fn take(&mut self, bytes: usize, reserve: u64) -> Result<(), ErrorCode> {
        if self.taken >= MEASURE_INTERVAL_BYTES {
            self.invalidate();
        }
        if self.available() < bytes as u64 + reserve {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        self.taken += bytes as u64;
        Ok(())
    }

    /// A file system that reports no free space figure is taken to have room.
    pub fn available(&mut self) -> u64 {
        *self
            .measured
            .get_or_insert_with(|| self.disk.available().unwrap_or(u64::MAX))
            - self.taken
    }
}

impl ReplicaManager {
    /// The partitions that should get another leader, because this one refuses producers for lack of space.
    pub(crate) fn take_handovers(&mut self, now: Millis) -> BTreeSet<PartitionId> {
        let mut refused = std::mem::take(&mut self.free_space.refused);
        let is_due = now >= self.free_space.next_handover;
        refused.retain(|id| {
            is_due
                && self
                    .partitions
                    .get(id)
                    .is_some_and(Partition::can_hand_over)
        });
        if !refused.is_empty() {
            self.free_space.next_handover = now + HANDOVER_INTERVAL;
        }
        refused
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
                self.free_space
                    .take(batches.len(), FOLLOWER_RESERVE)
                    .is_ok()
                    || (is_internal() || Batch::all(batches).all(|it| it.header.is_control()))
                        && self
                            .free_space
                            .take(batches.len(), INTERNAL_RESERVE)
                            .is_ok()
            }
            _ => true,
        }
    }
}
