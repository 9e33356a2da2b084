//! Schedules log compaction, one partition at a time. The rewriting runs off the event loop.

use std::ops::Bound::{Excluded, Unbounded};

use quorate_store::LogError;

use super::{Broker, PartitionId};
use crate::Millis;
use crate::log::Clean;

impl Broker {
    /// Starts a compaction of the next partition that needs one. [`CleanJob::run`] does the work.
    pub fn begin_clean(&mut self, now: Millis) -> Option<(PartitionId, Clean)> {
        let after = self.cleaned.take().map_or(Unbounded, Excluded);
        let later = self.partitions.range_mut((after, Unbounded));
        // Earlier partitions get their turn in the next pass.
        let mut begun = later.filter_map(|(id, one)| Some((*id, one.begin_clean(now)?)));
        let begun = begun.next()?;
        self.cleaned = Some(begun.0);
        Some(begun)
    }

    /// Applies the result of a compaction step. Returns the job if more steps remain.
    pub fn end_clean(
        &mut self,
        id: PartitionId,
        clean: Clean,
        became: Result<(), LogError>,
        now: Millis,
    ) -> Option<Clean> {
        let next = self.partitions.get_mut(&id)?.end_clean(clean, became);
        // Fails the delayed operations if the step found corruption.
        self.look_after(id, now);
        next
    }
}
