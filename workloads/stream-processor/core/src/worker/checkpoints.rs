//! Schedules the writing of deltas and bases, and the cleanup of files.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Worker;
use crate::checkpoint::compaction;
use crate::checkpoint::files::Placement;
use crate::execution::Upload;
use crate::metadata::{Metadata, Segment};
use crate::planted::planted;
use crate::task::Work;

/// A worker writes one base at a time.
#[derive(Default)]
pub enum Base {
    #[default]
    Idle,
    /// The base of this epoch is being written.
    Writing(u64),
    /// It waits for the coordinator.
    Written(Segment),
    /// Writing has failed, and starts again at this time.
    Failed(Duration),
}

#[derive(Default)]
pub struct Checkpoints {
    pub base: Base,
    /// Why the latest delta could not be written.
    pub write_error: Option<String>,
    /// The names of the segments with a missing or corrupt copy.
    pub damaged: BTreeSet<String>,
    /// Number of segments so far.
    segments: u64,
    next_cleanup: Duration,
    /// The metadata at the previous cleanup. The delay lets running loads finish.
    cleaned: Option<Arc<Metadata>>,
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

    pub(super) fn on_cleaned(&mut self, missing: std::io::Result<Vec<String>>) {
        self.checkpoints.next_cleanup = self.now.monotonic + self.config.failure_timeout() * 2;
        match missing {
            Ok(missing) => self.checkpoints.damaged.extend(missing),
            Err(error) => self.warn(format!("cannot delete old checkpoint files: {error}")),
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

    /// Starts a base for the key groups that need repair or compaction.
    pub(super) fn plan_base(&mut self) {
        match &self.checkpoints.base {
            Base::Writing(_) => return,
            Base::Written(base)
                if self.metadata.accepts_base(base) && base.is_held_by(&self.directive.holders) =>
            {
                return;
            }
            Base::Failed(retry_at) if self.now.monotonic < *retry_at => return,
            _ => self.checkpoints.base = Base::Idle,
        }
        let Some(execution) = &self.execution else {
            return;
        };
        let groups = execution.owned & self.local.current;
        let mut order: Vec<_> = (groups & self.directive.repair).iter().collect();
        if order.is_empty() {
            let is_moving = self
                .job_status()
                .is_some_and(|job| job.moving_key_groups > 0);
            order = compaction::due(&self.metadata.segments, groups, is_moving, &self.config);
        }
        if !order.is_empty() {
            let (mut empty, placement) =
                self.new_segment(execution.id, self.metadata.checkpoint.epoch);
            empty.is_base = true;
            self.checkpoints.base = Base::Writing(empty.epoch);
            self.spawn(Work::WriteBase {
                empty,
                order,
                placement,
            });
        }
    }

    pub(super) fn on_base_written(&mut self, result: Result<Segment, String>) {
        self.checkpoints.base = result.map(Base::Written).unwrap_or_else(|error| {
            self.warn(error);
            Base::Failed(self.now.monotonic + self.config.failure_timeout())
        });
    }
}
