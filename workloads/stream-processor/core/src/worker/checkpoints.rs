//! Schedules the writing of deltas, bases and merged deltas, and the cleanup of files.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Worker;
use crate::checkpoint::compaction::{self, Compaction};
use crate::checkpoint::files::Placement;
use crate::execution::Upload;
use crate::group_set::GroupSet;
use crate::metadata::{Merge, Metadata, Segment};
use crate::planted::planted;
use crate::task::{Cleanup, Work};

/// The number of cleanups in a row that must fail before the status reports it.
const MIN_CLEANUP_FAILURES: u32 = 3;

/// A worker writes one base or merged delta at a time.
#[derive(Default)]
pub enum Compactor {
    #[default]
    Idle,
    /// Files with this epoch in their names are being written.
    Writing(u64),
    /// The base waits for the coordinator.
    Written(Segment),
    /// So does the merge, whose files have this epoch in their names.
    Merged(u64, Merge),
    /// Writing has failed, and starts again at this time.
    Failed(Duration),
}

#[derive(Default)]
pub struct Checkpoints {
    pub compactor: Compactor,
    /// Why the latest delta could not be written.
    pub write_error: Option<String>,
    /// The names of the segments with a missing or corrupt copy.
    pub damaged: BTreeSet<String>,
    /// Number of segments so far.
    segments: u64,
    next_cleanup: Duration,
    /// The metadata at the previous cleanup. The delay lets running loads finish.
    cleaned: Option<Arc<Metadata>>,
    /// Set while the latest cleanup has failed.
    cleanup_failure: Option<CleanupFailure>,
}

struct CleanupFailure {
    /// Number of failed cleanups in a row.
    count: u32,
    message: String,
}

impl Checkpoints {
    /// Why old files stay in the store, once that has lasted.
    pub fn lasting_cleanup_error(&self) -> Option<String> {
        let failure = self.cleanup_failure.as_ref()?;
        (failure.count >= MIN_CLEANUP_FAILURES).then(|| failure.message.clone())
    }
}

impl Worker {
    /// A segment with a name that was never used, so that a delayed write replaces no file.
    fn new_segment(&mut self, worker_id: u64, epoch: u64) -> (Segment, Placement) {
        self.checkpoints.segments += 1;
        let writer = format!("{worker_id}n{}", self.checkpoints.segments);
        let placement = Placement {
            candidates: self.directive.holders.clone(),
            copies: self.directive.copies.max(1) as usize,
            file_bytes: self.config.file_bytes,
        };
        (
            Segment::new(
                self.metadata.cluster_id,
                self.metadata.attempt,
                epoch,
                &writer,
            ),
            placement,
        )
    }

    pub(super) fn poll_checkpoints(&mut self) {
        self.write_delta();
        // Before the first attempt, the files may be those of an import.
        if self.now.monotonic >= self.checkpoints.next_cleanup && self.metadata.attempt > 0 {
            self.checkpoints.next_cleanup = Duration::MAX;
            let holder = if self.config.shared_checkpoints {
                self.assigned().contains(0).then(String::new)
            } else {
                Some(self.config.name.clone())
            };
            let earlier = self.checkpoints.cleaned.replace(Arc::clone(&self.metadata));
            self.spawn(Work::Cleanup {
                holder,
                earlier: earlier
                    .filter(|_| !self.directive.pins_files || planted!(SavepointNotPinned)),
            });
        }
    }

    pub(super) fn on_cleaned(&mut self, result: std::io::Result<Cleanup>) {
        self.checkpoints.next_cleanup = self.now.monotonic + self.config.failure_timeout() * 2;
        let error = match result {
            Ok(cleanup) => {
                self.checkpoints.damaged.extend(cleanup.incomplete);
                cleanup.delete_error
            }
            Err(error) => Some(error),
        };
        let earlier = self.checkpoints.cleanup_failure.take();
        if let Some(error) = error {
            let message = format!("cannot delete old checkpoint files: {error}");
            self.warn(message.clone());
            let count = earlier.map_or(0, |it| it.count).saturating_add(1);
            self.checkpoints.cleanup_failure = Some(CleanupFailure { count, message });
        }
    }

    fn write_delta(&mut self) -> Option<()> {
        let execution = self.execution.as_ref()?;
        let sealed = execution
            .sealed
            .as_ref()
            .filter(|it| matches!(it.upload, Upload::Due(at) if at <= self.now.monotonic))?;
        let (groups, deltas) = (sealed.changed, execution.state.sealed(sealed.changed));
        let (mut empty, placement) = self.new_segment(execution.id, sealed.epoch);
        empty.groups = groups;
        self.execution.as_mut()?.sealed.as_mut()?.upload = Upload::Running(empty.name.clone());
        self.spawn(Work::WriteDelta {
            empty,
            deltas,
            placement,
        });
        Some(())
    }

    pub(super) fn on_delta_written(
        &mut self,
        name: &str,
        result: Result<(Segment, Bytes), String>,
    ) {
        let sealed = self
            .execution
            .as_mut()
            .and_then(|execution| execution.sealed.as_mut());
        let Some(sealed) =
            sealed.filter(|it| matches!(&it.upload, Upload::Running(running) if running == name))
        else {
            return;
        };
        match result {
            Ok((delta, records)) => {
                self.transfers.delta_bytes += delta.bytes;
                sealed.upload = Upload::Durable(delta);
                sealed.records.push(records);
                self.checkpoints.write_error = None;
            }
            Err(error) => {
                sealed.upload = Upload::Due(self.now.monotonic + self.config.retry_interval());
                if self
                    .checkpoints
                    .write_error
                    .replace(error.clone())
                    .is_none()
                {
                    self.warn(error);
                }
            }
        }
    }

    /// Starts a base or a merge for the key groups that need repair or compaction.
    pub(super) fn plan_compaction(&mut self) {
        let (metadata, holders) = (&self.metadata, &self.directive.holders);
        let is_busy = match &self.checkpoints.compactor {
            Compactor::Idle => false,
            Compactor::Writing(_) => true,
            Compactor::Written(base) => metadata.accepts_base(base) && base.is_held_by(holders),
            Compactor::Merged(_, merge) => {
                metadata.accepts_merge(merge) && merge.delta.is_held_by(holders)
            }
            Compactor::Failed(retry_at) => self.now.monotonic < *retry_at,
        };
        if is_busy {
            return;
        }
        self.checkpoints.compactor = Compactor::Idle;
        let Some(execution) = &self.execution else {
            return;
        };
        let Some(compaction) = self.due_compaction(execution.owned & self.local.current) else {
            return;
        };
        // A merged delta is named after the last checkpoint too, or cleanup would delete its files.
        let (mut empty, placement) = self.new_segment(execution.id, self.metadata.checkpoint.epoch);
        self.checkpoints.compactor = Compactor::Writing(empty.epoch);
        let work = match compaction {
            Compaction::Rewrite(order) => {
                empty.is_base = true;
                Work::WriteBase {
                    empty,
                    order,
                    placement,
                }
            }
            Compaction::Merge(inputs) => {
                empty.epoch = inputs.last().expect("a merge has inputs").epoch;
                empty.groups = inputs.iter().map(|input| input.groups).collect();
                Work::MergeDeltas {
                    empty: Merge {
                        delta: empty,
                        inputs,
                    },
                    placement,
                    preferred_holders: self.preferred_holders(),
                }
            }
        };
        self.spawn(work);
    }

    fn due_compaction(&self, groups: GroupSet) -> Option<Compaction> {
        if groups.intersects(self.directive.repair) {
            let order = (groups & self.directive.repair).iter().collect();
            return Some(Compaction::Rewrite(order));
        }
        let is_moving = (self.job_status()).is_some_and(|job| job.moving_key_groups > 0);
        compaction::due(&self.metadata, groups, is_moving, &self.config)
    }

    pub(super) fn on_base_written(&mut self, result: Result<Segment, String>) {
        self.transfers.base_bytes += result.as_ref().map_or(0, |base| base.bytes);
        self.on_compacted(result.map(Compactor::Written));
    }

    pub(super) fn on_deltas_merged(&mut self, result: Result<Merge, String>) {
        let Compactor::Writing(epoch) = self.checkpoints.compactor else {
            unreachable!("nothing else starts while a merge runs");
        };
        self.transfers.merged_bytes += result.as_ref().map_or(0, |merge| merge.delta.bytes);
        self.on_compacted(result.map(|merge| Compactor::Merged(epoch, merge)));
    }

    fn on_compacted(&mut self, result: Result<Compactor, String>) {
        self.checkpoints.compactor = result.unwrap_or_else(|error| {
            self.warn(error);
            Compactor::Failed(self.now.monotonic + self.config.failure_timeout())
        });
    }
}
