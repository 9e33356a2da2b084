//! Schedules log compaction on a broker, one partition at a time. The rewriting runs off the event loop.

use std::ops::Bound::{Excluded, Unbounded};

use quorate_kafka::ErrorCode;
use quorate_store::LogError;

use super::ReplicaManager;
use crate::Millis;
use crate::cluster::PartitionId;
use crate::log::CleanJob;

impl ReplicaManager {
    /// Starts a compaction of the next partition that needs one. [`CleanJob::run`] does the work.
    pub fn begin_clean(&mut self, now: Millis) -> Option<(PartitionId, CleanJob)> {
        self.compaction_pause.take_if(|(_, until)| *until <= now);
        if self.compaction_pause.is_some() {
            return None;
        }
        let after = self.last_cleaned.take().map_or(Unbounded, Excluded);
        let later = self.partitions.range_mut((after, Unbounded));
        // Earlier partitions get their turn in the next pass.
        let mut started = later.filter_map(|(id, one)| {
            Some((*id, one.begin_clean(self.settings.max_replica_lag, now)?))
        });
        let (id, mut job) = started.next()?;
        job.max_offset_map_bytes = self.tuning.max_offset_map_bytes;
        self.last_cleaned = Some(id);
        Some((id, job))
    }

    /// Makes the local replicas of a topic due for compaction.
    pub fn request_compaction(&mut self, topic: u128) -> ErrorCode {
        let mut result = Ok(());
        for (id, partition) in self.partitions.range_mut(PartitionId::all_of(topic)) {
            result = result.and(partition.request_compaction());
            self.dirty.insert(*id);
        }
        result.err().unwrap_or(ErrorCode::NONE)
    }

    /// Applies the result of a compaction step. Returns the job if more steps remain.
    pub fn end_clean(
        &mut self,
        id: PartitionId,
        clean: CleanJob,
        result: Result<(), LogError>,
        now: Millis,
    ) -> Option<CleanJob> {
        let next = self.partitions.get_mut(&id)?.end_clean(
            clean,
            result,
            self.settings.max_replica_lag,
            now,
        );
        // Fails the delayed operations if the step found corruption.
        self.complete_delayed(id, now);
        next
    }
}
