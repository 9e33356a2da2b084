//! When a partition replica is compacted, and how far.

use quorate_kafka::ErrorCode;
use quorate_store::LogError;

use super::Partition;
use crate::Millis;
use crate::error_log::Task;
use crate::log::CleanJob;
use crate::planted::planted;

impl Partition {
    /// Whether its topic has `cleanup.policy=compact`.
    pub fn is_compacted(&self) -> bool {
        self.compaction.is_some()
    }

    /// Closes the active segment, and makes all current records due for compaction.
    pub fn request_compaction(&mut self) -> Result<(), ErrorCode> {
        self.compaction.ok_or(ErrorCode::INVALID_CONFIG)?;
        let log = self
            .log
            .as_mut()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        self.compaction_target = log.end_offset();
        let rolled = log.roll_if_older(Millis::MAX);
        self.check_storage(rolled).map(drop)
    }

    /// Starts a compaction of the committed records only. Each replica compacts independently.
    ///
    /// Tombstones stay while a follower that has fetched within `max_lag` is behind. Removing one would restart its copy, so a
    /// copy that takes longer than the time between two compactions would never end.
    pub fn begin_clean(&mut self, max_lag: Millis, now: Millis) -> Option<CleanJob> {
        let mut policy = self.compaction?;
        let limit = self.high_watermark().unwrap_or(self.committed_end);
        let log = self.log.as_mut().ok()?;
        if log.cleaned() < self.compaction_target {
            policy.min_dirty_ratio = 0.0;
        }
        let started = log.begin_clean(log.last_stable(limit), policy, now);
        let mut job = self.check_storage(started).ok()??;
        job.keeps_tombstones = self.is_being_copied(max_lag, now);
        Some(job)
    }

    /// Whether a follower that has fetched within `max_lag` lacks committed records.
    fn is_being_copied(&self, max_lag: Millis, now: Millis) -> bool {
        if planted!(CompactionRestartsCopy) {
            return false;
        }
        let limit = self.high_watermark().unwrap_or(self.committed_end);
        self.leader_state()
            .is_ok_and(|lead| lead.has_follower_behind(limit, now - max_lag))
    }

    /// Applies the result of a compaction step.
    pub fn end_clean(
        &mut self,
        mut clean: CleanJob,
        result: Result<(), LogError>,
        max_lag: Millis,
        now: Millis,
    ) -> Option<CleanJob> {
        if let Some(error) = clean.sort_error.take() {
            let message = format!(
                "a compaction cannot sort its keys, and cleans only a part of the log: {error}"
            );
            self.errors.record(Task::Storage, message);
        }
        // Each further step would restart the copy of a follower that has returned meanwhile.
        clean.keeps_tombstones |= self.is_being_copied(max_lag, now);
        let ended = self.log.as_mut().ok()?.end_clean(clean, result);
        self.check_storage(ended).ok().flatten()
    }
}
