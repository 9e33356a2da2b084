//! Places the copies of checkpoint files, and finds the segments that have too few. The owners of
//! such a segment's key groups replace it with a new base.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Coordinator;
use super::placement::rotate_to;
use crate::group_set::GroupSet;
use crate::metadata::{Segment, ordinal};
use crate::planted::planted;

/// A member's files are replaced after this many failure timeouts, so a restart copies nothing.
const REPAIR_TIMEOUTS: u32 = 20;

/// The state of the checkpoint's copies.
#[derive(Default)]
pub(super) struct Replication {
    /// The key groups that need a new base.
    pub repair: GroupSet,
    /// The members that may have the only reachable copy of a segment.
    pub required: BTreeSet<String>,
    /// One more than the highest ordinal of a holder.
    pub needed: u32,
}

impl Coordinator {
    /// Number of copies of a new file. It survives as many failures as the metadata group does.
    pub(super) fn copies(&self) -> usize {
        let wanted = match self.job.replicas {
            _ if self.config.shared_checkpoints => 1,
            0..=1 => 1,
            2..=4 => 2,
            _ => 3,
        };
        // Members that a scale-out has not started yet must not block checkpoints.
        wanted.min(self.members.live().count().max(self.group_size / 2 + 1))
    }

    /// The members that can store the files of `writer`, best first.
    pub(super) fn holders(&self, writer: &str) -> Vec<String> {
        if self.config.shared_checkpoints {
            return vec![String::new()];
        }
        let mut members = self.eligible();
        rotate_to(&mut members, writer);
        let missing = self.copies().saturating_sub(members.len());
        members.extend(
            self.members
                .live()
                .filter(|it| !self.is_eligible(it))
                .take(missing),
        );
        members.iter().map(|member| member.name.clone()).collect()
    }

    pub(super) fn is_damaged(&self, segment: &Segment) -> bool {
        self.members
            .live()
            .any(|report| report.damaged.contains(&segment.name))
    }

    pub(super) fn replication(&self, now: Duration) -> Replication {
        let mut replication = Replication::default();
        let (copies, is_shared) = (self.copies(), self.config.shared_checkpoints);
        let can_improve = is_shared || self.eligible().len() >= copies;
        let max_silence = self.config.failure_timeout() * REPAIR_TIMEOUTS;
        let is_kept = |holder: &String| {
            if is_shared {
                holder.is_empty()
            } else {
                self.stays(holder) && self.members.silence(holder, now) < max_silence
            }
        };
        for segment in self
            .metadata
            .segments
            .iter()
            .filter(|segment| segment.files > 0)
        {
            let (holders, is_damaged) = (&segment.holders, self.is_damaged(segment));
            if is_damaged || can_improve && (holders.len() < copies || !holders.iter().all(is_kept))
            {
                replication.repair |= segment.groups;
            }
            let live = || {
                holders
                    .iter()
                    .filter(|holder| self.members.get(holder).is_some())
            };
            if copies > 1 && live().count() == 1 + usize::from(is_damaged) {
                replication.required.extend(live().cloned());
            }
            for ordinal in holders.iter().filter_map(|holder| ordinal(holder)) {
                replication.needed = replication.needed.max(ordinal + 1);
            }
        }
        if planted!(NoRepair) {
            replication.repair = GroupSet::EMPTY;
        }
        replication
    }
}
