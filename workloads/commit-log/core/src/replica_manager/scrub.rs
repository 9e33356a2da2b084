//! Schedules a broker's periodic scrubs (checksum verification of its logs), which find corruption while other replicas still
//! have the data. Such corruption is handled like corruption found by a read. The reading runs off the event loop.

use std::ops::Bound::{Excluded, Included, Unbounded};

use super::{Effect, ReplicaManager};
use crate::cluster::PartitionId;
use crate::log::{Log, Scrub};
use crate::{Millis, Offset};

/// The scrub rate limit, which leaves the disk to clients.
const BYTES_PER_SECOND: u64 = 8 << 20;

/// The progress of the scrubber.
#[derive(Debug)]
pub struct ScrubProgress {
    /// The current partition and the next offset to verify.
    current: Option<(PartitionId, Offset)>,
    /// The current partition's end offset when its scrub began. A scrub that followed new records
    /// would never leave a busy partition.
    until: Offset,
    /// The partition that was started last.
    last: PartitionId,
    /// The earliest time of the next step.
    due: Millis,
}

impl ScrubProgress {
    /// Starts at a partition chosen by `seed`, the random ID of this broker process. With a fixed start, frequent restarts
    /// would starve the last partitions.
    pub fn new(seed: i64) -> Self {
        let topic = u128::from(seed.unsigned_abs()) << 64;
        Self {
            current: None,
            until: 0,
            last: PartitionId { topic, index: 0 },
            due: 0,
        }
    }
}

impl ReplicaManager {
    /// Starts the next scrub step if one is due. [`Scrub::run`] does the work.
    pub fn begin_scrub(&mut self, now: Millis) -> Option<(PartitionId, Scrub)> {
        if now < self.scrubbing.due {
            return None;
        }
        loop {
            let in_flight = self.scrubbing.current.take();
            let (id, from) = in_flight.or_else(|| Some((self.next_to_scrub(now)?, 0)))?;
            if in_flight.is_none() {
                self.scrubbing.until = self.log(id).map_or(0, Log::end_offset);
            }
            let from = if from < self.scrubbing.until {
                from
            } else {
                Offset::MAX
            };
            self.scrubbing.last = id;
            let partition = self.partitions.get_mut(&id);
            if let Some(scrub) = partition.and_then(|one| one.begin_scrub(from, now)) {
                return Some((id, scrub));
            }
        }
    }

    /// Applies the result of a scrub step.
    pub fn end_scrub(&mut self, id: PartitionId, scrub: &Scrub, now: Millis) {
        self.scrubbing.due = now + (scrub.bytes() * 1000 / BYTES_PER_SECOND) as Millis;
        let Some(partition) = self.partitions.get_mut(&id) else {
            return;
        };
        let next = partition.end_scrub(scrub, now);
        self.scrubbing.current = next.map(|next| (id, next));
        if next.is_none() {
            // Fail the delayed operations and report the replica to the controller.
            self.complete_delayed(id, now);
            self.effects.push_back(Effect::Heartbeat);
        }
    }

    /// The next partition that is due.
    fn next_to_scrub(&self, now: Millis) -> Option<PartitionId> {
        let last = self.scrubbing.last;
        let later = self.partitions.range((Excluded(last), Unbounded));
        let earlier = self.partitions.range((Unbounded, Included(last)));
        let since = now - self.settings.scrub_interval;
        let mut due = later
            .chain(earlier)
            .filter(|(_, partition)| partition.needs_scrub(since));
        due.next().map(|(id, _)| *id)
    }
}
