//! Brings a partition back whose only complete log is corrupt, by truncating it at the damage.
//!
//! The truncated offsets are used again, so the partition needs a new leader epoch first. Otherwise
//! a follower or a consumer could not detect that its records differ. The broker gets one by asking
//! to be fenced once; its next heartbeat unfences it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_kafka::ErrorCode;
use quorate_store::{Disk, LogError};

use super::ReplicaManager;
use crate::cluster::PartitionId;
use crate::error_log::Task;
use crate::internal_apis::SalvageRequest;
use crate::log::Log;
use crate::log_dirs::log_dir;
use crate::partition::Partition;
use crate::{Millis, Offset};

/// A truncation that an administrator has requested.
pub enum Salvage {
    /// It waits for a leader epoch above this one.
    AwaitingEpoch(i32),
    /// Its job runs, and has verified this many bytes.
    Running(Arc<AtomicU64>),
}

/// The job that truncates a corrupt log, off the event loop.
pub struct SalvageJob {
    id: PartitionId,
    disk: Disk,
    dir: PathBuf,
    epoch: i32,
    now: Millis,
    verified_bytes: Arc<AtomicU64>,
    result: Result<Log, LogError>,
}

impl SalvageJob {
    /// Verifies the log up to the damage, and truncates it there. Blocks.
    pub fn run(&mut self) {
        let disk = Disk::clone(&self.disk);
        let dir = self.dir.clone();
        self.result = Log::salvage(disk, dir, self.epoch, &self.verified_bytes, self.now);
    }

    /// The log's partition.
    pub fn partition(&self) -> PartitionId {
        self.id
    }

    /// The log's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

impl ReplicaManager {
    /// Schedules the truncation of a corrupt log that no other replica can replace.
    pub fn request_salvage(&mut self, request: &SalvageRequest) -> Result<(), ErrorCode> {
        let id = PartitionId {
            topic: request.topic,
            index: request.index,
        };
        let partition = self.partitions.get(&id);
        let partition = partition.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let epoch = partition.epoch()?;
        if !partition.fault().is_some_and(LogError::is_damage) || self.has_other_candidate(id) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        self.salvages
            .entry(id)
            .or_insert(Salvage::AwaitingEpoch(epoch));
        Ok(())
    }

    /// Whether a requested truncation needs this broker to be fenced.
    pub fn needs_new_epoch(&self) -> bool {
        self.salvages.iter().any(|(id, salvage)| {
            let current = self.partitions.get(id).and_then(|it| it.epoch().ok());
            matches!(salvage, Salvage::AwaitingEpoch(epoch) if Some(*epoch) == current)
        })
    }

    /// Starts a truncation whose partition has its new leader epoch.
    pub fn begin_salvage(&mut self, now: Millis) -> Option<SalvageJob> {
        self.salvages.iter_mut().find_map(|(id, salvage)| {
            let epoch = self.partitions.get(id)?.epoch().ok()?;
            if !matches!(salvage, Salvage::AwaitingEpoch(old) if *old < epoch) {
                return None;
            }
            let verified_bytes = Arc::<AtomicU64>::default();
            *salvage = Salvage::Running(Arc::clone(&verified_bytes));
            Some(SalvageJob {
                id: *id,
                disk: Disk::clone(&self.disk),
                dir: log_dir(*id),
                epoch,
                now,
                verified_bytes,
                result: Err(LogError::Poisoned),
            })
        })
    }

    /// Installs the truncated log and returns its end offset. The metadata must then be applied again.
    pub fn end_salvage(&mut self, job: SalvageJob) -> Option<Offset> {
        // The topic may have been deleted in the meantime.
        self.salvages.remove(&job.id)?;
        let log = job.result.inspect_err(|error| {
            let message = format!("cannot truncate a log at its damage: {error}");
            self.errors.record(Task::Storage, message);
        });
        let log = log.ok()?;
        let end = log.end_offset();
        self.repairing.remove(&job.id);
        self.awaiting_leader.remove(&job.id);
        // A new replica, because the old one remembers a high watermark beyond the new end.
        self.partitions.insert(job.id, Partition::new(Ok(log)));
        Some(end)
    }

    /// The bytes that the running truncations have verified; `None` if none runs.
    pub fn salvaged_bytes(&self) -> Option<u64> {
        let running = self.salvages.values().filter_map(|salvage| match salvage {
            Salvage::AwaitingEpoch(_) => None,
            Salvage::Running(bytes) => Some(bytes.load(Relaxed)),
        });
        running.reduce(|sum, bytes| sum + bytes)
    }
}
