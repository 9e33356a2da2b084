//! The replica manager's part in a backup: it pauses compaction and describes the logs that it leads.

use quorate_kafka::ErrorCode;

use super::ReplicaManager;
use crate::Millis;
use crate::cluster::{LogEnd, PartitionId};
use crate::internal_apis::{DescribeLogsRequest, LogDescription, LogQuery, PauseRequest};

impl ReplicaManager {
    /// Begins or renews a pause. A compaction in progress continues: it knows no later record.
    pub fn pause_compaction(&mut self, request: &PauseRequest, now: Millis) {
        if request.begins || self.is_paused(request.pause) {
            self.compaction_pause = Some((request.pause, now + request.compaction_ms));
        }
    }

    /// Describes the requested logs, in order.
    pub fn describe_logs(&self, request: DescribeLogsRequest) -> Vec<LogDescription> {
        let described = request
            .logs
            .into_iter()
            .map(|query| self.describe_log(request.pause, query));
        described
            .map(|it| {
                it.unwrap_or_else(|error| LogDescription {
                    error,
                    ..Default::default()
                })
            })
            .collect()
    }

    fn describe_log(&self, pause: i64, mut query: LogQuery) -> Result<LogDescription, ErrorCode> {
        let id = PartitionId {
            topic: query.topic,
            index: query.index,
        };
        let partition = self
            .partitions
            .get(&id)
            .ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        partition.check_epoch(query.leader_epoch)?;
        let (log, end) = (partition.log()?, partition.high_watermark()?);
        query.ends.retain(|it| {
            it.end > log.start_offset() && log.epoch_at(it.end - 1) != Some(it.last_epoch)
        });
        Ok(LogDescription {
            error: ErrorCode::NONE,
            start: log.start_offset(),
            committed: LogEnd {
                last_epoch: log.epoch_at(end - 1).unwrap_or(-1),
                end,
            },
            bytes: log.bytes().cast_signed(),
            tombstone_horizon: log.tombstone_horizon(),
            is_compacted: partition.is_compacted(),
            is_paused: self.is_paused(pause),
            diverged: query.ends,
        })
    }

    fn is_paused(&self, pause: i64) -> bool {
        self.compaction_pause.is_some_and(|(id, _)| id == pause)
    }
}
