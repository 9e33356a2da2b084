//! Replays a partition for a coordinator that loads it, in steps between which the broker serves
//! clients and sends heartbeats.

use quorate_kafka::{Batch, ErrorCode};

use super::ReplicaManager;
use crate::cluster::PartitionId;
use crate::log::LogSnapshot;
use crate::{Millis, Offset};

/// A coordinator's position in a partition that this broker leads.
pub struct Replay {
    id: PartitionId,
    next: Offset,
    log: LogSnapshot,
}

impl ReplicaManager {
    /// Starts a replay at the log start offset.
    pub fn begin_replay(&self, id: PartitionId) -> Option<Replay> {
        let log = self.log(id)?;
        Some(Replay {
            id,
            next: log.start_offset(),
            log: log.snapshot(),
        })
    }

    /// Whether a replay can continue. A compaction may have removed the tombstone or the marker of a
    /// record that it has visited.
    pub fn can_continue(&self, replay: &Replay) -> bool {
        self.log(replay.id)
            .is_some_and(|log| log.is_current(&replay.log))
    }

    /// Visits the next committed batches, and returns whether they were the last. If not, the
    /// coordinator gets [`super::Effect::PartitionChanged`] at the next tick.
    pub fn replay(
        &mut self,
        replay: &mut Replay,
        now: Millis,
        mut visit: impl FnMut(&Batch<'_>),
    ) -> Result<bool, ErrorCode> {
        let partition = self.partitions.get_mut(&replay.id);
        let partition = partition.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let mut budget = self.tuning.replay_chunk_bytes;
        while replay.next < partition.high_watermark()? {
            if budget == 0 {
                self.replays_due.entry(replay.id).or_insert(now + 1);
                return Ok(false);
            }
            let bytes = partition.read(replay.next, budget, true)?;
            if bytes.is_empty() {
                break;
            }
            budget = budget.saturating_sub(bytes.len());
            self.counters.replayed_bytes += bytes.len() as u64;
            for batch in Batch::all(&bytes) {
                visit(&batch);
                replay.next = batch.header.last_offset() + 1;
            }
        }
        Ok(true)
    }
}
