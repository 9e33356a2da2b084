//! Scrubbing (background checksum verification) of a partition: finds corruption in data that no consumer reads.

use super::Partition;
use crate::log::Scrub;
use crate::{Millis, Offset};

impl Partition {
    /// Whether no full scrub has finished since that time.
    pub fn needs_scrub(&self, since: Millis) -> bool {
        self.scrubbed.is_none_or(|last| last < since)
    }

    /// See [`Log::begin_scrub`](crate::log::Log::begin_scrub). `None` marks the scrub as finished, also for an offline log.
    pub fn begin_scrub(&mut self, from: Offset, now: Millis) -> Option<Scrub> {
        let log = self.log.as_ref().ok();
        let scrub = log.and_then(|log| log.begin_scrub(from));
        if scrub.is_none() {
            self.scrubbed = Some(now);
        }
        scrub
    }

    /// See [`Log::end_scrub`](crate::log::Log::end_scrub). Corruption takes the replica offline.
    pub fn end_scrub(&mut self, scrub: &Scrub, now: Millis) -> Option<Offset> {
        let ended = self.log.as_mut().ok()?.end_scrub(scrub, now);
        let next = self.check_storage(ended).ok();
        // An error that leaves the replica online ends this scrub. It would otherwise start again at once, forever.
        if next.is_none() && self.log.is_ok() {
            self.scrubbed = Some(now);
        }
        next
    }
}
