//! Keeps the local copies of key groups at the last checkpoint. Recovery, standbys and copying ahead
//! of a move are all this one operation.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_store::StateError;
use quorate_wire::RecoveryProgress;

use super::Worker;
use crate::checkpoint::files::ReadProgress;
use crate::execution::Upload;
use crate::group_set::{GroupSet, KEY_GROUPS};
use crate::planted::planted;
use crate::state::keys;
use crate::state::load::Unreadable;
use crate::task::Work;

/// An unused copy is kept for at least this many failure timeouts, in case its key group returns.
const RETENTION_TIMEOUTS: u32 = 20;

/// A running task that loads key groups.
struct Load {
    groups: GroupSet,
    since: Duration,
    progress: Arc<ReadProgress>,
}

pub struct LocalState {
    /// The checkpoint that each copy has reached.
    epochs: [Option<u64>; KEY_GROUPS],
    /// The copies that are at the last checkpoint.
    pub current: GroupSet,
    /// The copies that a load has brought to a checkpoint, and that were wanted ever since.
    pub loaded: GroupSet,
    /// The copies that a task is changing.
    busy: GroupSet,
    loads: Vec<Load>,
    /// The copies that were wanted since the last discard.
    used: GroupSet,
    next_discard: Duration,
    pub failures: Vec<Unreadable>,
    retry_at: Duration,
}

impl Default for LocalState {
    fn default() -> Self {
        Self {
            epochs: [None; KEY_GROUPS],
            current: GroupSet::EMPTY,
            loaded: GroupSet::EMPTY,
            busy: GroupSet::EMPTY,
            loads: Vec::new(),
            used: GroupSet::ALL,
            next_discard: Duration::ZERO,
            failures: Vec::new(),
            retry_at: Duration::ZERO,
        }
    }
}

impl LocalState {
    pub fn unreadable(&self) -> GroupSet {
        self.failures.iter().map(|failure| failure.groups).collect()
    }

    /// The progress of the loads that began before `time`.
    pub fn load_progress(&self, time: Duration) -> Option<RecoveryProgress> {
        let (mut done, mut total) = (0, 0);
        for load in self.loads.iter().filter(|load| load.since < time) {
            done += load.progress.bytes.load(Relaxed);
            total += load.progress.total_bytes.load(Relaxed);
        }
        let unit = RecoveryProgress::BYTES;
        (total > 0).then(|| RecoveryProgress::new("loading a checkpoint", unit, done, Some(total)))
    }

    fn lock(&mut self, groups: GroupSet) {
        assert!(
            !self.busy.intersects(groups),
            "one task changes a key group at a time"
        );
        self.busy |= groups;
        self.current -= groups;
    }
}

impl Worker {
    /// The key groups that this member owns on either side of the barrier.
    pub(super) fn assigned(&self) -> GroupSet {
        self.metadata
            .participants()
            .filter(|it| it.name == self.config.name)
            .map(|it| it.groups)
            .collect()
    }

    /// The holders to read from: this member, then the other live ones.
    pub(super) fn preferred_holders(&self) -> Vec<String> {
        [&self.config.name]
            .into_iter()
            .chain(&self.directive.holders)
            .cloned()
            .collect()
    }

    /// Applies the sealed epoch to the store, if its checkpoint has completed.
    pub(super) fn apply_sealed_epoch(&mut self) {
        let checkpoint = self.metadata.checkpoint;
        let Some(execution) = &mut self.execution else {
            return;
        };
        let Some(sealed) = execution
            .sealed
            .as_mut()
            .filter(|it| matches!(it.upload, Upload::Durable(_)))
        else {
            return;
        };
        let mut is_complete =
            (checkpoint.attempt, checkpoint.epoch) == (execution.attempt, sealed.epoch);
        if planted!(AppliesAbortedCheckpoint) {
            is_complete |= self.metadata.attempt > execution.attempt && sealed.received.is_empty();
        }
        if is_complete {
            sealed.upload = Upload::Applying;
            let (groups, records) = (sealed.groups, std::mem::take(&mut sealed.records));
            assert!(
                (groups - self.local.current).is_empty(),
                "a delta follows the previous checkpoint"
            );
            self.local.lock(groups);
            self.spawn(Work::Apply { groups, records });
        }
    }

    /// Compares the copies with new metadata. The first one names the cluster whose markers count.
    pub(super) fn refresh_local_state(&mut self, is_first: bool) -> Result<(), StateError> {
        self.read_markers(if is_first {
            GroupSet::ALL
        } else {
            GroupSet::EMPTY
        })
    }

    fn read_markers(&mut self, groups: GroupSet) -> Result<(), StateError> {
        let (local, metadata) = (&mut self.local, &self.metadata);
        for group in groups.iter() {
            local.epochs[group] = keys::read_marker(&*self.store, metadata.cluster_id, group)?;
        }
        local.current = (GroupSet::ALL - local.busy)
            .filter(|group| local.epochs[group] == Some(metadata.checkpoint.epoch));
        // A new base may have replaced what could not be read.
        local.failures.retain_mut(|failure| {
            let segment = metadata
                .segments
                .iter()
                .filter(|it| it.name == failure.segment);
            failure.groups = failure.groups & segment.map(|it| it.groups).collect();
            !failure.groups.is_empty()
        });
        Ok(())
    }

    pub(super) fn on_local_state_updated(
        &mut self,
        groups: GroupSet,
        failures: Vec<Unreadable>,
    ) -> Result<(), StateError> {
        // A long load can outlast files that a merge or a base has replaced. It continues at once
        // with the new ones.
        let is_listed = |name: &String| self.metadata.segments.iter().any(|it| it.name == *name);
        if let Some(failure) = failures.iter().find(|it| is_listed(&it.segment)) {
            self.local.retry_at = self.now.monotonic + self.config.retry_interval();
            if self.local.failures.is_empty() {
                self.warn(failure.error.message.clone());
            }
        }
        self.local.busy -= groups;
        for load in self.local.loads.extract_if(.., |it| it.groups == groups) {
            self.local.loaded |= groups;
            self.transfers.loaded_bytes += load.progress.bytes.load(Relaxed);
            self.transfers.loaded_key_groups += load.progress.whole_groups.load(Relaxed);
        }
        for failure in &mut self.local.failures {
            failure.groups -= groups;
        }
        self.local.failures.extend(failures);
        self.read_markers(groups)?;
        if let Some(execution) = &mut self.execution
            && execution
                .sealed
                .take_if(|it| matches!(it.upload, Upload::Applying) && it.groups == groups)
                .is_some()
        {
            let deltas = execution.state.release();
            if !deltas.is_empty() {
                self.spawn(Work::Free(deltas));
            }
        }
        self.plan_compaction();
        Ok(())
    }

    pub(super) fn poll_local_state(&mut self) {
        if self.metadata.segments.is_empty() {
            return;
        }
        let (now, assigned) = (self.now.monotonic, self.assigned());
        let wanted = assigned | self.directive.follow;
        self.local.loaded = (self.local.loaded & wanted) - self.local.unreadable();
        let mut stale = wanted - self.local.current - self.local.busy;
        if now < self.local.retry_at {
            stale -= self.local.unreadable();
        }
        // The job waits for assigned key groups, so they do not queue behind the others.
        let groups = if stale.intersects(assigned) {
            stale & assigned
        } else {
            stale
        };
        if groups.intersects(assigned) || !groups.is_empty() && self.local.loads.is_empty() {
            self.local.lock(groups);
            let progress = Arc::<ReadProgress>::default();
            self.local.loads.push(Load {
                groups,
                since: now,
                progress: Arc::clone(&progress),
            });
            self.spawn(Work::Load {
                groups,
                preferred_holders: self.preferred_holders(),
                progress,
            });
        }
        // A current copy may be the last one if files are lost.
        self.local.used |= wanted | self.local.current | self.local.busy;
        if now >= self.local.next_discard {
            self.local.next_discard = now + self.config.failure_timeout() * RETENTION_TIMEOUTS;
            let unused = GroupSet::ALL - std::mem::take(&mut self.local.used);
            if !unused.is_empty() {
                self.local.lock(unused);
                self.spawn(Work::Discard(unused));
            }
        }
    }
}
