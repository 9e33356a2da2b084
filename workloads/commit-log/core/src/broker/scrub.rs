//! Schedules periodic scrubs, which find corruption while other replicas still have the data. It is handled like corruption found
//! by a read. The reading runs off the event loop.

use std::ops::Bound::{Excluded, Included, Unbounded};

use quorate_store::LogError;

use super::{Broker, PartitionId};
use crate::log::Scrub;
use crate::{Millis, Offset};

/// The scrub rate limit, which leaves the disk to clients.
const BYTES_PER_SECOND: u64 = 8 << 20;

/// The progress of the scrubber.
#[derive(Debug, Default)]
pub struct ScrubProgress {
    /// The current partition and the next offset to verify.
    current: Option<(PartitionId, Offset)>,
    /// The partition that was started last.
    last: Option<PartitionId>,
    /// The earliest time of the next step.
    due: Millis,
}

impl Broker {
    /// Starts the next scrub step if one is due. [`Scrub::run`] does the work.
    pub fn begin_scrub(&mut self, now: Millis) -> Option<(PartitionId, Scrub)> {
        if now < self.scrubbing.due {
            return None;
        }
        loop {
            let in_flight = self.scrubbing.current.take();
            let (id, from) = in_flight.or_else(|| Some((self.next_to_scrub(now)?, 0)))?;
            self.scrubbing.last = Some(id);
            let partition = self.partitions.get_mut(&id);
            if let Some(scrub) = partition.and_then(|one| one.begin_scrub(from, now)) {
                return Some((id, scrub));
            }
        }
    }

    /// Applies the result of a scrub step. Returns the error if the replica is offline.
    pub fn end_scrub(&mut self, id: PartitionId, scrub: &Scrub, now: Millis) -> Option<&LogError> {
        self.scrubbing.due = now + (scrub.bytes() * 1000 / BYTES_PER_SECOND) as Millis;
        let next = self.partitions.get_mut(&id)?.end_scrub(scrub, now);
        self.scrubbing.current = next.map(|next| (id, next));
        if next.is_none() {
            // Fail the delayed operations and report the replica to the controller.
            self.complete_delayed(id, now);
            self.lifecycle.heartbeat_now(now);
        }
        self.partitions.get(&id)?.fault()
    }

    /// The next partition that is due. Each process starts at a random one, or frequent restarts would starve the last ones.
    fn next_to_scrub(&self, now: Millis) -> Option<PartitionId> {
        let anywhere = PartitionId {
            topic: u128::from(self.lifecycle.session.unsigned_abs()) << 64,
            index: 0,
        };
        let last = self.scrubbing.last.unwrap_or(anywhere);
        let later = self.partitions.range((Excluded(last), Unbounded));
        let earlier = self.partitions.range((Unbounded, Included(last)));
        let since = now - self.settings.scrub_interval;
        let mut due = later
            .chain(earlier)
            .filter(|(_, partition)| partition.needs_scrub(since));
        due.next().map(|(id, _)| *id)
    }
}
